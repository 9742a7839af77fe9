package config

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// ofGo are words that only who reads the program knows.
var ofGo = regexp.MustCompile(`!!|unmarshal|construct|strconv|netip|time:|missing port|too many colons|invalid (syntax|duration|character)|unable to|parse |\b(u?int\d*|float\d*|string|bool|struct|slice|interface|nil)\b|\[\]\w|config\.`)

// free are texts, of which any is of the right form.
var free = []string{"name", "data_dir", "user", "instance", "server_name", "password_file", "ca", "client_ca", "certificate", "key", "requestor_ca", "leases", "config",
	"socket", "state", "names", "multicast", "file", "sources", "crl", "first_policy", "silence", "publication"}

// TestWrongForms gives each key of the references a value that it cannot have: the error names the key, where it is, and what is wanted.
func TestWrongForms(t *testing.T) {
	slowtest.Skip(t)
	for name, tc := range map[string]struct {
		reference []byte
		parse     func([]byte) error
	}{
		"node":  {Reference(), func(b []byte) error { _, _, err := Parse("/etc/f.yaml", b, nil); return err }},
		"agent": {FeederReference(), func(b []byte) error { _, _, err := ParseFeeder("/etc/f.yaml", b, nil); return err }},
	} {
		t.Run(name, func(t *testing.T) {
			var doc yaml.Node
			errtest.Must(t, yaml.Load(tc.reference, &doc))
			tried := 0
			each("", doc.Content[0], func(key string, at *yaml.Node) {
				was := *at
				defer func() { *at = was }()
				last := key[strings.LastIndex(key, ".")+1:]
				last, _, _ = strings.Cut(last, "[")
				for _, wrong := range []string{"{wrong: form}", "[[wrong]]", "wrong form"} {
					if wrong == "wrong form" && slices.Contains(free, last) {
						continue
					}
					var value yaml.Node
					errtest.Must(t, yaml.Load([]byte(wrong), &value))
					*at = *value.Content[0]
					text, err := yaml.Dump(&doc)
					errtest.Must(t, err)
					tried++
					requireTold(t, key, wrong, text, tc.parse(text))
				}
			})
			if tried < 100 {
				t.Errorf("only %d values were tried", tried)
			}
		})
	}
}

// each calls f for every value below n.
func each(path string, n *yaml.Node, f func(key string, at *yaml.Node)) {
	switch n.Kind {
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			key := joinKey(path, n.Content[i].Value)
			f(key, n.Content[i+1])
			each(key, n.Content[i+1], f)
		}
	case yaml.SequenceNode:
		for i, e := range n.Content {
			f(fmt.Sprintf("%s[%d]", path, i), e)
			each(fmt.Sprintf("%s[%d]", path, i), e, f)
		}
	}
}

func requireTold(t *testing.T, key, wrong string, text []byte, err error) {
	t.Helper()
	var told *Error
	if !errors.As(err, &told) {
		t.Errorf("%s: %s is taken: %v", key, wrong, err)
		return
	}
	var root yaml.Node
	errtest.Must(t, yaml.Load(text, &root))
	c := checker{lines: map[string]int{}}
	c.recordLines("", root.Content[0])
	if !slices.ContainsFunc(told.Problems, func(p Problem) bool { return strings.Contains(p.String(), key) && p.Line == c.line(key) }) {
		t.Errorf("%s: %s on line %d is told as\n%v", key, wrong, c.line(key), err)
	}
	if word := ofGo.FindString(err.Error()); word != "" {
		t.Errorf("%s: %s is told with %q:\n%v", key, wrong, word, err)
	}
	if len(told.Problems) > 1 {
		t.Errorf("%s: %s is told as %d things:\n%v", key, wrong, len(told.Problems), err)
	}
}

func TestUnknownKeysNameTheNearest(t *testing.T) {
	for text, want := range map[string]string{
		"bulk: {max_conections: 5}":        `line 3: key "max_conections" is not known: did you mean bulk.max_connections?`,
		"requestros: []":                   `did you mean requestors?`,
		"max_connections: 5":               `did you mean bulk.max_connections?`,
		"requestors: [{prefix: \"::/0\"}]": `did you mean requestors[0].prefixes?`,
		"udp: {port: 547}":                 `key "port" is not known: udp has burst, enabled, hold,`,
		"relay_data: {plaice: message}":    `did you mean relay_data.place?`,
		"sources: []":                      `is this an agent's file`,
		"bulk: {rate: {}, burst: 1.5}":     `bulk.burst: want a whole number; have "1.5"`,
		"http: {listen: 5473}":             `http.listen: want ADDRESS:PORT; have "5473"`,
		"leasequery: {listen: 547}":        `leasequery.listen: want ADDRESS:PORT, as [::]:547; have "547"`,
	} {
		if _, _, err := Parse("f.yaml", []byte(minimal+text), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\nis told as %v\nwant       %s", text, err, want)
		}
	}
}

func TestHasKeys(t *testing.T) {
	if !hasKeys(reflect.TypeFor[Bulk]()) || hasKeys(reflect.TypeFor[struct{ a int }]()) {
		t.Error("which types are mappings is not known")
	}
}
