package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

// formed returns a problem for each unknown key and each value of the wrong type, in the configuration's own terms. said has the YAML library's
// problems; they are kept for lines that get no better message.
func formed(root *yaml.Node, t reflect.Type, said []Problem) []Problem {
	if len(said) == 0 {
		return nil
	}
	f := former{top: t}
	f.look("", root, t)
	told := map[int]bool{}
	for _, p := range f.problems {
		told[p.Line] = true
	}
	for _, p := range said {
		if !told[p.Line] {
			f.problems = append(f.problems, p)
		}
	}
	return f.problems
}

// former collects unknown keys and values of the wrong type.
type former struct {
	top      reflect.Type // of the whole configuration
	problems []Problem
}

func (f *former) errorf(n *yaml.Node, key, format string, args ...any) {
	f.problems = append(f.problems, Problem{Line: n.Line, Key: key, Text: fmt.Sprintf(format, args...)})
}

// look compares a value of the configuration file, and what is in it, with the type that it is read into.
func (f *former) look(key string, n *yaml.Node, t reflect.Type) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case n.Kind == yaml.MappingNode && hasKeys(t):
		for i := 0; i+1 < len(n.Content); i += 2 {
			f.field(key, n.Content[i], n.Content[i+1], t)
		}
	case n.Kind == yaml.SequenceNode && t.Kind() == reflect.Slice:
		for i, e := range n.Content {
			f.look(fmt.Sprintf("%s[%d]", key, i), e, t.Elem())
		}
	case n.Kind == yaml.ScalarNode && withSpace(n.Value, t) != "":
		f.errorf(n, key, "%s: write  %s", afterColon, withSpace(n.Value, t))
	case n.Kind != yaml.AliasNode && n.Load(reflect.New(t).Interface()) != nil:
		f.errorf(n, key, "want %s; have %s", wanted(t), had(n))
	}
}

// field looks at one key of a mapping in the configuration file.
func (f *former) field(path string, name, value *yaml.Node, t reflect.Type) {
	for i := range t.NumField() {
		if t.Field(i).Tag.Get("yaml") == name.Value {
			f.look(join(path, name.Value), value, t.Field(i).Type)
			return
		}
	}
	if name.Tag == "!!merge" {
		return
	}
	if right := withSpace(name.Value, t); right != "" { // {listen:x} is a key without a value
		f.errorf(name, path, "%s: write  %s", afterColon, right)
		return
	}
	f.errorf(name, "", "key %q is not known%s", name.Value, f.instead(path, name.Value, t))
}

// instead returns a hint for an unknown key: a key of the same mapping with a similar spelling, or a key with this name in another mapping.
func (f *former) instead(path, name string, t reflect.Type) string {
	if hint := elsewhere[name]; hint != "" && path == "" {
		return hint
	}
	var here []string
	best, distance := "", 1+max(2, len(name)/3)
	for i := range t.NumField() {
		key := t.Field(i).Tag.Get("yaml")
		here = append(here, key)
		if d := editDistance(name, key); d < distance {
			best, distance = join(path, key), d
		}
	}
	if best == "" {
		best = find("", f.top, name)
	}
	if best != "" {
		return ": did you mean " + best + "?"
	}
	slices.Sort(here)
	return ": " + cmp.Or(path, "the file") + " has " + strings.Join(here, ", ")
}

// find returns the dotted path of the first key below t that has the name.
func find(path string, t reflect.Type, name string) string {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		if t.Kind() == reflect.Slice {
			path += "[]"
		}
		t = t.Elem()
	}
	if !hasKeys(t) {
		return ""
	}
	for i := range t.NumField() {
		key := join(path, t.Field(i).Tag.Get("yaml"))
		if t.Field(i).Tag.Get("yaml") == name {
			return key
		}
		if below := find(key, t.Field(i).Type, name); below != "" {
			return below
		}
	}
	return ""
}

func join(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// hasKeys reports whether a type is written as a mapping of keys.
func hasKeys(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() > 0 && t.Field(0).Tag.Get("yaml") != ""
}

// wanted describes the values of a type, for an error message.
func wanted(t reflect.Type) string {
	switch t {
	case reflect.TypeFor[time.Duration]():
		return "a duration, such as 30s or 5m"
	case reflect.TypeFor[netip.AddrPort]():
		return "ADDRESS:PORT, as [::]:547"
	case reflect.TypeFor[netip.Addr]():
		return "an address, as 2001:db8::1"
	case reflect.TypeFor[netip.Prefix]():
		return "ADDRESS/LENGTH, as 2001:db8::/48"
	case reflect.TypeFor[RelayData]():
		return fmt.Sprintf("%s, %s, or a mapping of mode and place", OnRequest, Always)
	}
	switch t.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.Uint16:
		return "a whole number from 0 to 65535"
	case reflect.Uint32:
		return "a whole number from 0 to 4294967295"
	case reflect.Uint64:
		return "a whole number, not below 0"
	case reflect.Int, reflect.Int64:
		return "a whole number"
	case reflect.Float64:
		return "a number"
	case reflect.Slice:
		return "a list, as [" + example(t.Elem()) + "]"
	case reflect.Struct:
		return "a mapping of keys: " + keysOf(t)
	}
	return "a text"
}

// example is an element of a list in the configuration, to show how it is written.
func example(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[netip.Prefix]():
		return `"2001:db8::/48"`
	case t == reflect.TypeFor[netip.Addr]():
		return `"2001:db8::1"`
	case t.Kind() == reflect.Uint16:
		return "39, 79"
	case hasKeys(t):
		return "{" + t.Field(0).Tag.Get("yaml") + ": …}"
	}
	return "a, b"
}

func keysOf(t reflect.Type) string {
	var keys []string
	for i := range t.NumField() {
		keys = append(keys, t.Field(i).Tag.Get("yaml"))
	}
	return strings.Join(keys, ", ")
}

// had describes a value of the wrong type, for an error message.
func had(n *yaml.Node) string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a mapping of keys"
	case yaml.SequenceNode:
		return "a list"
	}
	const most = 80
	if len(n.Value) > most {
		return fmt.Sprintf("%q…", n.Value[:most])
	}
	return fmt.Sprintf("%q", n.Value)
}

// editDistance returns how many letters must be inserted, deleted, replaced or swapped with their neighbour to turn a into b.
func editDistance(a, b string) int {
	before, last := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := range len(a) {
		row := make([]int, len(b)+1)
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			row[j+1] = min(last[j]+cost, last[j+1]+1, row[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
		before, last = last, row
	}
	return last[len(b)]
}

// concerns reports whether two dotted keys are equal, or one is below the other.
func concerns(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	return a != "" && strings.HasPrefix(b, a) && (len(a) == len(b) || b[len(a)] == '.' || b[len(a)] == '[')
}
