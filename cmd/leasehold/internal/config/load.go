package config

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/feed/text"
)

// maxFileSize bounds how much of a configuration file is read, in octets.
const maxFileSize = 4 << 20

// maxProblems is the maximum number of errors that are reported, and also of warnings. With YAML aliases, a small file can have millions of problems.
const maxProblems = 100

// Problem is one error or warning about a configuration.
type Problem struct {
	Line int    // 1-based; 0 when the key is not in the file
	Key  string // dotted path; empty for a syntax error
	Text string
}

// urlPassword matches the password of a URL. A message may repeat a value that stands at the wrong key.
var urlPassword = regexp.MustCompile(`(://[^:/@\s]*:)\S*@`)

// String formats the problem as "line 12: bulk.max_connections: …". It hides the passwords of URLs.
func (p Problem) String() string {
	var b strings.Builder
	if p.Line > 0 {
		fmt.Fprintf(&b, "line %d: ", p.Line)
	}
	if p.Key != "" {
		b.WriteString(p.Key + ": ")
	}
	b.WriteString(urlPassword.ReplaceAllString(p.Text, "${1}xxxxx@"))
	return b.String()
}

// Error lists all errors of one configuration.
type Error struct {
	File     string
	Problems []Problem // sorted by line
	more     bool      // there are more problems than Problems lists
	denied   bool      // one of the problems is that a file could not be read for lack of permission
}

// newError returns an Error with at most maxProblems of the problems.
func newError(file string, problems []Problem) *Error {
	return &Error{File: file, Problems: problems[:min(len(problems), maxProblems)], more: len(problems) > maxProblems}
}

// Error returns one line for each problem.
func (e *Error) Error() string {
	lines := make([]string, 0, len(e.Problems))
	for _, p := range e.Problems {
		lines = append(lines, e.File+": "+p.String())
	}
	if e.more {
		lines = append(lines, e.File+": there are more errors; correct these first")
	}
	return strings.Join(lines, "\n")
}

// Denied reports whether loading failed because the user may not read the configuration file, or a file that the configuration names.
func Denied(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.denied || errors.Is(err, fs.ErrPermission)
}

// Load reads and validates a node's configuration file. Each element of the argument sets has the form "key=value", and overrides that key of
// the file. Load also returns warnings about settings that work but may be mistakes. The error is an *Error unless the file could not be read.
func Load(file string, sets []string) (Config, []Problem, error) {
	data, err := readFile(file)
	if err != nil {
		return Config{}, nil, err
	}
	return Parse(file, data, sets)
}

// Parse is like Load, but takes the file's content. The argument file is only a path, which is used in messages and for relative paths.
func Parse(file string, data []byte, sets []string) (Config, []Problem, error) {
	return parse(file, data, sets, Default(), (*checker).checkNode)
}

// LoadInto reads a YAML file into a value of any type T. The argument c has the defaults; the result is a copy of c with the values of the
// file. Unknown keys and wrong types are reported as in Load.
func LoadInto[T any](file string, c T) (T, error) {
	data, err := readFile(file)
	if err != nil {
		return c, err
	}
	c, _, err = parse(file, data, nil, c, func(*checker, *T) {})
	return c, err
}

func readFile(file string) ([]byte, error) {
	data, err := text.ReadUTF8(file, maxFileSize)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	return data, nil
}

// parse reads a configuration. It starts with the defaults in c, applies the file's content (data), and then applies the "key=value" overrides
// in sets. It validates the result with the function check.
func parse[T any](file string, data []byte, sets []string, c T, check func(*checker, *T)) (T, []Problem, error) {
	var none T
	root, problems := parseDocument(data)
	if len(problems) == 0 {
		problems = findOversized(root)
	}
	if len(problems) == 0 {
		for _, s := range sets {
			if p := applySet(root, s); p != nil {
				problems = append(problems, *p)
			}
		}
	}
	if len(problems) > 0 {
		return none, nil, newError(file, problems)
	}
	ck := checker{lines: map[string]int{}, folder: filepath.Dir(file)}
	ck.normalize(root, reflect.TypeFor[T]())
	var unreadable error
	if root.Kind != 0 {
		unreadable = root.Load(&c, yaml.WithKnownFields())
		problems = explainDecodeProblems(root, reflect.TypeFor[T](), loadProblems(unreadable))
	}
	if len(problems) > maxProblems || hasDuplicateKey(unreadable) { // the library reads nothing from a mapping with a duplicate key
		return none, nil, newError(file, problems)
	}
	ck.recordLines("", root)
	check(&ck, &c)
	unread := map[int]bool{} // lines whose value could not be read; they already have an error
	for _, p := range problems {
		unread[p.Line] = true
	}
	for _, p := range ck.errors {
		if !unread[p.Line] && !slices.ContainsFunc(problems, func(o Problem) bool { return keysOverlap(o.Key, p.Key) }) {
			problems = append(problems, p)
		}
	}
	if len(problems) > 0 {
		problems = append(findTypography(data), problems...)
		slices.SortStableFunc(problems, func(a, b Problem) int { return a.Line - b.Line })
		err := newError(file, problems)
		err.denied = ck.denied
		return none, nil, err
	}
	return c, slices.Concat(ck.unclear, ck.warnings, findTypography(data)), nil
}

// parseDocument parses the configuration file as one YAML mapping; an empty file is an empty mapping.
func parseDocument(data []byte) (*yaml.Node, []Problem) {
	empty := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
	if isBlank(data) {
		return empty, nil
	}
	var doc yaml.Node
	if err := yaml.Load(data, &doc); err != nil {
		problems := slices.Concat(findTypography(data), findUnquotedAddress(data))
		if p := syntaxProblem(err); !slices.ContainsFunc(problems, func(o Problem) bool { return o.Line == p.Line }) {
			problems = append(problems, p)
		}
		return nil, problems
	}
	if doc.Kind != yaml.DocumentNode || len(doc.Content) != 1 {
		return empty, nil
	}
	root := doc.Content[0]
	if root.Kind != yaml.MappingNode {
		return nil, []Problem{{Line: root.Line, Text: "a configuration is a mapping of keys: lines such as  name: node1"}}
	}
	return root, nil
}

// Limits on the size of a YAML document. maxKeys limits the keys of one mapping, because the YAML library compares each key with all others. No
// valid mapping comes near that limit.
const (
	maxKeys   = 200
	maxValues = 4 << 20 // the most values in a document after aliases are expanded; a file without aliases cannot have so many
)

// findOversized returns a problem if the document is so large that decoding it would take long.
func findOversized(root *yaml.Node) (problems []Problem) {
	sizes := map[*yaml.Node]int{} // the number of values in each node that has an anchor
	var size func(n *yaml.Node) int
	size = func(n *yaml.Node) int {
		if n.Kind == yaml.AliasNode {
			return sizes[n.Alias]
		}
		sum := 1
		for _, part := range n.Content {
			sum = min(sum+size(part), maxValues+1)
		}
		switch {
		case len(problems) > 0:
		case n.Kind == yaml.MappingNode && len(n.Content) > 2*maxKeys:
			problems = []Problem{{Line: n.Line, Text: fmt.Sprintf("there are more than %d keys in this mapping; does each entry of a list begin with a dash?", maxKeys)}}
		case sum > maxValues:
			problems = []Problem{{Line: n.Line, Text: fmt.Sprintf("there are more than %d values here when aliases are replaced", maxValues)}}
		}
		if n.Anchor != "" {
			sizes[n] = sum
		}
		return sum
	}
	size(root)
	return problems
}

// findTypography returns a problem for the first typographic quote or no-break space. Word processors and web pages write these characters,
// and YAML makes them a part of the value.
func findTypography(data []byte) []Problem {
	line := 0
	for text := range strings.Lines(string(data)) {
		line++
		text, _, _ = strings.Cut(text, " #")
		if i := strings.IndexAny(text, "“”„‘’\u00a0\u202f"); i >= 0 && !strings.HasPrefix(strings.TrimSpace(text), "#") {
			r, _ := utf8.DecodeRuneInString(text[i:])
			return []Problem{{Line: line, Text: fmt.Sprintf("has the character %+q, as word processors write it: use plain quotes and spaces", r)}}
		}
	}
	return nil
}

func isBlank(data []byte) bool {
	for line := range strings.Lines(string(data)) {
		if t := strings.TrimSpace(line); t != "" && !strings.HasPrefix(t, "#") {
			return false
		}
	}
	return true
}

// loadProblems converts an error of the YAML library to a list of problems.
func loadProblems(err error) []Problem {
	if err == nil {
		return nil
	}
	if many, ok := errors.AsType[*yaml.LoadErrors](err); ok {
		var ps []Problem
		for _, e := range many.Errors {
			ps = append(ps, Problem{Line: e.Mark.Line, Text: plainYAMLError(e.Message)})
		}
		return ps
	}
	if one, ok := errors.AsType[*yaml.LoadError](err); ok {
		return []Problem{{Line: one.Mark.Line, Text: plainYAMLError(one.Message)}}
	}
	return []Problem{{Text: err.Error()}}
}

// plainYAMLError rewrites a message of the YAML library without the names of Go's types. The library's errors differ only in their texts.
func plainYAMLError(message string) string {
	if rest, ok := strings.CutPrefix(message, "field "); ok {
		if key, _, ok := strings.Cut(rest, " not found in type "); ok {
			return fmt.Sprintf("key %q is not known", key) + wrongFileHints[key]
		}
	}
	if m := duplicateKeyMessage.FindStringSubmatch(message); m != nil {
		return fmt.Sprintf("key %s is there twice: the first is in line %s", m[1], m[2])
	}
	message = strings.NewReplacer("into time.Duration", "into a duration, such as 30s", "cannot construct", "cannot turn", "!!", "").Replace(message)
	return goTypeInMessage.ReplaceAllStringFunc(message, func(s string) string {
		if strings.Contains(s, "[]") {
			return "into a list"
		}
		return "into a mapping of keys"
	})
}

// duplicateKeyMessage matches the YAML library's message about a duplicate key. The library has no type or code for this error.
var duplicateKeyMessage = regexp.MustCompile(`^mapping key (".*") already defined at line (\d+)$`)

// hasDuplicateKey reports whether the YAML library has found the same key twice in one mapping.
func hasDuplicateKey(err error) bool {
	many, ok := errors.AsType[*yaml.LoadErrors](err)
	return ok && slices.ContainsFunc(many.Errors, func(e *yaml.LoadError) bool { return duplicateKeyMessage.MatchString(e.Message) })
}

// goTypeInMessage matches Go's names of list and mapping types in a message of the YAML library.
var goTypeInMessage = regexp.MustCompile(`into (\*?config\.\w+|\[\][\w.]+)$`)

// wrongFileHints has hints for unknown keys that belong in another kind of file.
var wrongFileHints = map[string]string{
	"sources":  ": is this an agent's file (leasehold feed --config, config check --feed)?",
	"data_dir": ": is this a node's file (leasehold server --config, config check without --feed)?",
}
