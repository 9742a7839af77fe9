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

// explainDecodeProblems returns a problem for each unknown key and each value of the wrong type, with a clearer message than the YAML library's.
// The argument fromLibrary has the library's own problems. A library problem is also returned if its line gets no clearer message.
func explainDecodeProblems(root *yaml.Node, t reflect.Type, fromLibrary []Problem) []Problem {
	if len(fromLibrary) == 0 {
		return nil
	}
	f := typeChecker{top: t}
	f.checkValue("", root, t)
	explained := map[int]bool{}
	for _, p := range f.problems {
		explained[p.Line] = true
	}
	for _, p := range fromLibrary {
		if !explained[p.Line] {
			f.problems = append(f.problems, p)
		}
	}
	return f.problems
}

// typeChecker collects unknown keys and values of the wrong type.
type typeChecker struct {
	top      reflect.Type // the type of the whole configuration
	problems []Problem
}

func (f *typeChecker) errorf(n *yaml.Node, key, format string, args ...any) {
	f.problems = append(f.problems, Problem{Line: n.Line, Key: key, Text: fmt.Sprintf(format, args...)})
}

// checkValue checks a value of the configuration file, and all values inside it, against the type that it is read into.
func (f *typeChecker) checkValue(key string, n *yaml.Node, t reflect.Type) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case n.Kind == yaml.MappingNode && hasKeys(t):
		for i := 0; i+1 < len(n.Content); i += 2 {
			f.checkField(key, n.Content[i], n.Content[i+1], t)
		}
	case n.Kind == yaml.SequenceNode && t.Kind() == reflect.Slice:
		for i, e := range n.Content {
			f.checkValue(fmt.Sprintf("%s[%d]", key, i), e, t.Elem())
		}
	case n.Kind == yaml.ScalarNode && addSpaceAfterKey(n.Value, t) != "":
		f.errorf(n, key, "%s: write  %s", missingSpaceMessage, addSpaceAfterKey(n.Value, t))
	case n.Kind != yaml.AliasNode && n.Load(reflect.New(t).Interface()) != nil:
		f.errorf(n, key, "want %s; have %s", describeType(t), describeValue(n))
	}
}

// checkField checks one key of a mapping, and its value.
func (f *typeChecker) checkField(path string, name, value *yaml.Node, t reflect.Type) {
	for field := range t.Fields() {
		if field.Tag.Get("yaml") == name.Value {
			f.checkValue(joinKey(path, name.Value), value, field.Type)
			return
		}
	}
	if name.Tag == "!!merge" {
		return
	}
	if right := addSpaceAfterKey(name.Value, t); right != "" { // {listen:x} is a key without a value
		f.errorf(name, path, "%s: write  %s", missingSpaceMessage, right)
		return
	}
	f.errorf(name, "", "key %q is not known%s", name.Value, f.suggestKey(path, name.Value, t))
}

// suggestKey returns a hint for an unknown key: a key of the same mapping with a similar spelling, or a key with this name in another mapping.
func (f *typeChecker) suggestKey(path, name string, t reflect.Type) string {
	if hint := wrongFileHints[name]; hint != "" && path == "" {
		return hint
	}
	var here []string
	best, distance := "", 1+max(2, len(name)/3)
	for field := range t.Fields() {
		key := field.Tag.Get("yaml")
		here = append(here, key)
		if d := editDistance(name, key); d < distance {
			best, distance = joinKey(path, key), d
		}
	}
	if best == "" {
		best = findKey("", f.top, name)
	}
	if best == name {
		return " here: it belongs to the top level"
	} else if best != "" {
		return ": did you mean " + best + "?"
	}
	slices.Sort(here)
	return ": " + cmp.Or(path, "the file") + " has " + strings.Join(here, ", ")
}

// findKey searches the type t and its nested types for a key with the given name. It returns the dotted path of the first match, or "".
func findKey(path string, t reflect.Type, name string) string {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		if t.Kind() == reflect.Slice {
			path += "[]"
		}
		t = t.Elem()
	}
	if !hasKeys(t) {
		return ""
	}
	for field := range t.Fields() {
		key := joinKey(path, field.Tag.Get("yaml"))
		if field.Tag.Get("yaml") == name {
			return key
		}
		if below := findKey(key, field.Type, name); below != "" {
			return below
		}
	}
	return ""
}

func joinKey(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// hasKeys reports whether a type is written as a mapping of keys.
func hasKeys(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() > 0 && t.Field(0).Tag.Get("yaml") != ""
}

// describeType describes the values of a type, for an error message.
func describeType(t reflect.Type) string {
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
		return "a list, as [" + exampleElement(t.Elem()) + "]"
	case reflect.Struct:
		return "a mapping of keys: " + keysOf(t)
	}
	return "a text"
}

// exampleElement returns an example of a list element of type t, for an error message.
func exampleElement(t reflect.Type) string {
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
	for field := range t.Fields() {
		keys = append(keys, field.Tag.Get("yaml"))
	}
	return strings.Join(keys, ", ")
}

// describeValue describes a value of the wrong type, for an error message.
func describeValue(n *yaml.Node) string {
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

// keysOverlap reports whether two dotted keys are equal, or one is below the other.
func keysOverlap(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	return a != "" && strings.HasPrefix(b, a) && (len(a) == len(b) || b[len(a)] == '.' || b[len(a)] == '[')
}
