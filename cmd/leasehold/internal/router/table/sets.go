package table

// sets maps each key to a set of values. A key is deleted when its set becomes empty.
type sets[K, V comparable] map[K]map[V]struct{}

// update adds a value to the set of a key, or removes it.
func (s sets[K, V]) update(key K, value V, add bool) {
	switch {
	case !add:
		if delete(s[key], value); len(s[key]) == 0 {
			delete(s, key)
		}
	case s[key] == nil:
		s[key] = map[V]struct{}{value: {}}
	default:
		s[key][value] = struct{}{}
	}
}
