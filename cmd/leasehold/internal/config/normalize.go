package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/internal/typed"
)

// unclearf records a configuration value that may not do what its author expects. Such a value is an error in a policy that is being applied. In other
// files it is only a warning, because a node must still start with its old file after an upgrade. Do not use unclearf for a value that removes a
// restriction. Such a value is always an error, and the struct tags "empty" and "null" declare it.
func (c *checker) unclearf(line int, key, format string, args ...any) {
	if len(c.unclear) < maxProblems {
		c.unclear = append(c.unclear, Problem{Line: line, Key: key, Text: fmt.Sprintf(format, args...)})
	}
}

// normalize rewrites the numbers and addresses of a document, so that the YAML library reads them as package typed does. t is the type that
// the document is read into. normalize also records the values that the library would silently ignore.
func (c *checker) normalize(root *yaml.Node, t reflect.Type) {
	(&rewriter{c, map[anchorUse]bool{}}).rewriteValue("", root, t)
}

type rewriter struct {
	*checker
	seen map[anchorUse]bool // the anchors already visited; this ends the recursion if a mapping is merged into itself
}

type anchorUse struct {
	node *yaml.Node
	into reflect.Type
}

// rewriteValue returns the YAML node that the library should decode instead of the node in the argument written. A scalar is changed only in a
// copy, because an alias may use the same scalar as text.
func (r *rewriter) rewriteValue(key string, written *yaml.Node, t reflect.Type) *yaml.Node {
	n := cmp.Or(written.Alias, written)
	section := hasKeys(t) || t.Kind() == reflect.Slice && hasKeys(t.Elem()) // a section may be empty, if all its lines are comments
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if n.Anchor != "" && n.Kind != yaml.ScalarNode {
		if r.seen[anchorUse{n, t}] {
			return written
		}
		r.seen[anchorUse{n, t}] = true
	}
	if n.Style&yaml.TaggedStyle != 0 && !strings.HasPrefix(n.ShortTag(), "!!") {
		r.unclearf(written.Line, key, "%.40q is a tag to YAML, and has no effect: remove it, or put the value in quotes", n.Tag)
	}
	switch {
	case n.Kind == yaml.MappingNode && hasKeys(t):
		r.rewriteMapping(key, n, t)
	case n.Kind == yaml.SequenceNode && t.Kind() == reflect.Slice:
		r.rewriteList(key, n, t.Elem())
	case n.Kind != yaml.ScalarNode || section:
	case n.Tag == "!!null":
		r.unclearf(written.Line, key, "has no value, and so no effect: give it one, or remove it")
	case isNumber(t) && strings.HasSuffix(n.Value, ".000"):
		r.unclearf(written.Line, key, "%.40s is read as %.40s: write the number without a dot", n.Value, strings.TrimSuffix(n.Value, ".000"))
	default:
		if plain := plainForm(n.Value, t); plain != n.Value {
			return &yaml.Node{Kind: n.Kind, Style: n.Style, Tag: n.Tag, Value: plain, Line: written.Line}
		}
	}
	return written
}

func (r *rewriter) rewriteMapping(path string, n *yaml.Node, t reflect.Type) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		if name.Tag == "!!merge" && value.Kind == yaml.SequenceNode {
			r.rewriteList(path, value, t)
		} else if name.Tag == "!!merge" {
			r.rewriteValue(path, value, t)
		}
		for field := range t.Fields() {
			if own, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); own != name.Value {
				continue
			}
			key, v := joinKey(path, name.Value), cmp.Or(value.Alias, value)
			if cure := field.Tag.Get("null"); cure != "" && v.Tag == "!!null" {
				r.errorAt(name.Line, key, "has no value: "+cure)
			} else if effect := field.Tag.Get("empty"); effect != "" && (v.Tag == "!!null" || v.Value == "" && len(v.Content) == 0) {
				r.errorAt(name.Line, key, "is empty, which "+effect+": give it a value, or remove the key if you mean that")
			} else {
				n.Content[i+1] = r.rewriteValue(key, value, field.Type)
			}
		}
	}
}

func (r *rewriter) rewriteList(path string, n *yaml.Node, element reflect.Type) {
	has := map[string]bool{}
	for _, e := range n.Content {
		has[e.Value] = true
	}
	for i, e := range n.Content {
		plain := r.rewriteValue(path+"["+strconv.Itoa(i)+"]", e, element)
		if element != reflect.TypeFor[netip.Prefix]() || !has[plain.Value] { // a prefix beside its IPv4-mapped form is no duplicate
			n.Content[i] = plain
		}
	}
}

func isNumber(t reflect.Type) bool { return t.Kind() >= reflect.Int && t.Kind() <= reflect.Float64 }

// plainForm returns a number, an address or a prefix in the form that the YAML library needs. It returns invalid text unchanged, so that
// the error message shows it.
func plainForm(text string, t reflect.Type) string {
	switch {
	case isNumber(t):
		return typed.Decimal(text)
	case t == reflect.TypeFor[netip.Prefix]():
		if p, err := typed.Prefix(text); err == nil {
			return p.String()
		}
	case t == reflect.TypeFor[netip.Addr]():
		if a, err := typed.Address(text); err == nil && a.Is6() { // in DHCPv6 messages, an IPv4-mapped address stays mapped
			return a.String()
		}
	}
	return text
}
