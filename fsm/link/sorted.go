package link

// sorted is a sorted set, as an AVL tree; nil is the empty set. It never changes, so snapshots share it, and a change copies only one path.
// A sorted slice would be copied whole, and one relay may have tens of thousands of links. All calls on one set must pass the same order.
type sorted[T any] struct {
	left, right *sorted[T]
	item        T
	levels      int8
}

func (s *sorted[T]) height() int8 {
	if s == nil {
		return 0
	}
	return s.levels
}

// with returns the set with x added, in place of an equal item.
func (s *sorted[T]) with(x T, order func(a, b T) int) *sorted[T] {
	if s == nil {
		return join(nil, x, nil)
	}
	switch c := order(x, s.item); {
	case c < 0:
		return balance(s.left.with(x, order), s.item, s.right)
	case c > 0:
		return balance(s.left, s.item, s.right.with(x, order))
	}
	return join(s.left, x, s.right)
}

// without returns the set without the item that equals x.
func (s *sorted[T]) without(x T, order func(a, b T) int) *sorted[T] {
	if s == nil {
		return nil
	}
	switch c := order(x, s.item); {
	case c < 0:
		return balance(s.left.without(x, order), s.item, s.right)
	case c > 0:
		return balance(s.left, s.item, s.right.without(x, order))
	case s.right == nil:
		return s.left
	}
	next := s.right.first()
	return balance(s.left, next, s.right.without(next, order))
}

func join[T any](left *sorted[T], x T, right *sorted[T]) *sorted[T] {
	return &sorted[T]{left, right, x, 1 + max(left.height(), right.height())}
}

// balance is join for sets whose heights may differ by two.
func balance[T any](l *sorted[T], x T, r *sorted[T]) *sorted[T] {
	switch d := l.height() - r.height(); {
	case d > 1 && l.left.height() >= l.right.height():
		return join(l.left, l.item, join(l.right, x, r))
	case d > 1:
		return join(join(l.left, l.item, l.right.left), l.right.item, join(l.right.right, x, r))
	case d < -1 && r.right.height() >= r.left.height():
		return join(join(l, x, r.left), r.item, r.right)
	case d < -1:
		return join(join(l, x, r.left.left), r.left.item, join(r.left.right, r.item, r.right))
	}
	return join(l, x, r)
}

// first returns the lowest item, or the zero value if the set is empty.
func (s *sorted[T]) first() (x T) {
	for ; s != nil; s = s.left {
		x = s.item
	}
	return x
}

// from returns the lowest item that is not below x, or the zero value if there is none.
func (s *sorted[T]) from(x T, order func(a, b T) int) (found T) {
	for s != nil {
		switch c := order(x, s.item); {
		case c < 0:
			found, s = s.item, s.left
		case c > 0:
			s = s.right
		default:
			return s.item
		}
	}
	return found
}

// all iterates over the items in order.
func (s *sorted[T]) all(yield func(T) bool) { s.each(yield) }

func (s *sorted[T]) each(yield func(T) bool) bool {
	return s == nil || s.left.each(yield) && yield(s.item) && s.right.each(yield)
}

// appendTo appends the items in order.
func (s *sorted[T]) appendTo(dst []T) []T {
	for ; s != nil; s = s.right {
		dst = append(s.left.appendTo(dst), s.item)
	}
	return dst
}
