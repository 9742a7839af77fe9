package config

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

const (
	maxMended   = 100 << 10 // octets of a configuration file in which a mistake is searched for: each guess reads the file once more
	maxLinesAgo = 30        // how many lines before the place that the YAML library names the mistake is searched for
)

// syntax says what is wrong with a configuration file that is not YAML. The YAML library speaks of its own grammar, and often names the line
// after the mistake. So the common mistakes are mended here, one after the other: what lets the library read on was the mistake.
func syntax(data []byte, err error) Problem {
	var e *yaml.LoadError
	lines := strings.Split(string(data), "\n")
	if !errors.As(err, &e) || e.Mark.Line == 0 {
		return unreadable(lines, err)
	}
	last := min(e.Mark.Line, len(lines))
	if e.Mark.Line >= len(lines) && e.ContextMark.Line > 0 {
		last = min(e.ContextMark.Line, len(lines)) // of a quote or bracket that nothing closes
	}
	first := last
	if len(data) <= maxMended {
		for first > 1 && last-first < maxLinesAgo && stuck(lines[:first-1]) > 0 {
			first--
		}
		if p := mistake(lines, first, e.Mark.Line); p != nil {
			return *p
		}
	}
	upTo := ""
	if first < last {
		upTo = fmt.Sprintf(", up to line %d,", last)
	}
	return Problem{Line: first, Text: fmt.Sprintf("this%s is not YAML: look at its spaces, quotes and brackets (%s)", upTo, e.Message)}
}

// unreadable says what is wrong with a configuration file for which the YAML library names no line.
func unreadable(lines []string, err error) Problem {
	begun := false
	for i, line := range lines {
		if begun && strings.HasPrefix(line, "---") {
			return Problem{Line: i + 1, Text: "a second document begins here: remove this line"}
		}
		begun = begun || !isBlank([]byte(line))
		for _, r := range line {
			if r < ' ' && r != '\t' && r != '\r' || r == '\uFFFD' {
				return Problem{Line: i + 1, Text: fmt.Sprintf("has the character %+q, which no text has: save the file again as UTF-8 text", r)}
			}
		}
	}
	return Problem{Text: err.Error()}
}

// stuck returns the line at which the YAML library fails to read the lines of a configuration, or 0.
func stuck(lines []string) int {
	data := []byte(strings.Join(lines, "\n"))
	if isBlank(data) {
		return 0
	}
	var doc yaml.Node
	var e *yaml.LoadError
	switch err := yaml.Load(data, &doc); {
	case errors.As(err, &e):
		return max(1, e.Mark.Line)
	case err != nil || len(doc.Content) > 0 && doc.Content[0].Kind != yaml.MappingNode:
		return 1
	}
	return 0
}

// mistake finds what is wrong in a configuration's line, or in the one before it, if the YAML library fails at line failed.
func mistake(lines []string, at, failed int) *Problem {
	mends := func(i int, line string) bool {
		mended := slices.Clone(lines)
		mended[i] = line
		next := stuck(mended)
		return next == 0 || next > failed || i == at-1 && failed >= len(lines) && next > i+2 // the latter: nothing closes what begins here
	}
	before := at - 2 // as an index
	for before > 0 && isBlank([]byte(lines[before])) {
		before--
	}
	for _, i := range []int{before, at - 1} {
		if i < 0 {
			continue
		}
		if indent := lines[i][:len(lines[i])-len(strings.TrimLeft(lines[i], " \t"))]; i == at-1 && strings.Contains(indent, "\t") {
			return &Problem{Line: i + 1, Text: "begins with a tab: use spaces"}
		}
		text, quote, brackets := open(lines[i])
		for _, g := range guesses(text, quote, brackets) {
			if g.line != text && mends(i, g.line) {
				return &Problem{Line: i + 1, Text: fmt.Sprintf("%s: write  %s%s", g.text, shortened(strings.TrimSpace(g.line)), g.or)}
			}
		}
	}
	return indentation(lines, at-1, mends)
}

// indentation finds a configuration's line that begins too far left or right.
func indentation(lines []string, i int, mends func(int, string) bool) *Problem {
	const together = "keys that belong together begin with the same number of spaces"
	begin := func(s string) int { return len(s) - len(strings.TrimLeft(s, " ")) }
	line, tried := lines[i], map[int]bool{begin(lines[i]): true}
	key := slices.IndexFunc(lines, func(s string) bool { return !isBlank([]byte(s)) })
	if key < i && begin(lines[key]) > begin(line) {
		return &Problem{Line: key + 1, Text: fmt.Sprintf("begins with %s, want %d: %s", spaces(begin(lines[key])), begin(line), together)}
	}
	var want []int
	item := ""
	for _, above := range lines[max(0, i-maxLinesAgo):i] {
		places := []int{begin(above)}
		if strings.HasPrefix(strings.TrimLeft(above, " "), "- ") && !strings.HasPrefix(strings.TrimLeft(line, " "), "-") {
			places = append(places, begin(strings.Replace(above, "-", " ", 1)))
			if begin(above) == begin(line) {
				item = ". If a new item begins here, write  - " + shortened(strings.TrimSpace(line))
			}
		}
		for _, n := range places {
			if !tried[n] && !isBlank([]byte(above)) && mends(i, strings.Repeat(" ", n)+strings.TrimLeft(line, " ")) {
				want = append(want, n)
			}
			tried[n] = true
		}
	}
	if len(want) == 0 {
		return nil
	}
	slices.Sort(want)
	return &Problem{Line: i + 1, Text: fmt.Sprintf("begins with %s, want %s: %s%s",
		spaces(begin(line)), strings.Trim(strings.ReplaceAll(fmt.Sprint(want), " ", " or "), "[]"), together, item)}
}

func spaces(n int) string {
	if n == 1 {
		return "1 space"
	}
	return fmt.Sprintf("%d spaces", n)
}

// unquoted matches an IPv6 address with a port and without quotes. To YAML, its bracket begins a list.
var unquoted = regexp.MustCompile(`(?:^|[:,\[{-]\s*)(\[[0-9a-fA-F:.]*:[0-9a-fA-F:.]*(?:%\w+)?\]:\d+)`)

// bareAddress finds such an address, if YAML cannot read the configuration file.
func bareAddress(data []byte) []Problem {
	line := 0
	for text := range strings.Lines(string(data)) {
		line++
		text, _, _ = strings.Cut(text, " #")
		if m := unquoted.FindStringSubmatch(text); m != nil && !strings.HasPrefix(strings.TrimSpace(text), "#") {
			return []Problem{{Line: line, Text: fmt.Sprintf("an address in brackets needs quotes: %q", m[1])}}
		}
	}
	return nil
}

// withSpace returns a text of the configuration with the space that it lacks after a key of t; empty if it has no such key.
func withSpace(text string, t reflect.Type) string {
	key, _, _ := strings.Cut(text, ":")
	for i := 0; hasKeys(t) && i < t.NumField(); i++ {
		if t.Field(i).Tag.Get("yaml") == key && noSpace.MatchString(text) {
			return noSpace.ReplaceAllString(text, "$1 $2")
		}
	}
	return ""
}

const afterColon = "a space is missing after the colon"

// guess is a common mistake in a line of a configuration, and the line without it.
type guess struct {
	text, line string
	or         string // what else may be meant
}

var (
	noSpace  = regexp.MustCompile(`^(\s*(?:- +)?["']?[A-Za-z_]\w*["']?:)([^\s:].*)$`)
	noDash   = regexp.MustCompile(`^(\s*-)([^\s-].*)$`)
	noColon  = regexp.MustCompile(`^(\s*(?:- +)?[A-Za-z_]\w*)(?:\s*=\s*|\s+|$)(.*)$`)
	bare     = regexp.MustCompile("^(\\s*(?:- +)?[A-Za-z_]\\w*: +)([@%`*&!|>,].*|[^\"'\\[{].*: .*)$")
	closings = regexp.MustCompile(`[\]},\s]*$`)

	// plainItem matches an item of a list that is a name or an address, perhaps with a port: it lacks nothing.
	plainItem = regexp.MustCompile(`^\s*- +\w+(:\d+|:[[:xdigit:]]*:\S*)?$`)
)

// guesses are the mistakes that a line of a configuration may have, from what open says of it.
func guesses(text, quote, brackets string) []guess {
	if plainItem.MatchString(text) {
		return nil
	}
	gs := []guess{
		{text: afterColon, line: noSpace.ReplaceAllString(text, "$1 $2")},
		{text: "a space is missing after the dash", line: noDash.ReplaceAllString(text, "$1 $2")},
	}
	if quote != "" {
		end := closings.FindStringIndex(text)[0]
		gs = append(gs, guess{text: "a quote " + quote + " is missing at the end of the value", line: text[:end] + quote + text[end:]})
	}
	if brackets != "" {
		gs = append(gs, guess{text: "a closing bracket " + brackets + " is missing", line: text + brackets})
	}
	if end := len(text) - 1; end > 0 && strings.ContainsAny(text[end:], "]}") {
		gs = append(gs, guess{text: "has one closing bracket too many", line: text[:end]})
	}
	gs = append(gs, guess{text: "a colon is missing after the key", line: strings.TrimRight(noColon.ReplaceAllString(text, "$1: $2"), " ")})
	if m := bare.FindStringSubmatch(text); m != nil {
		g := guess{text: "the value needs quotes", line: m[1] + "'" + strings.ReplaceAll(m[2], "'", "''") + "'"}
		if strings.Contains(m[2], ": ") {
			g.or = "  or, if this is a key or a list of its own, write it on the next line, further right"
		}
		gs = append(gs, g)
	}
	return gs
}

// open returns a line of a configuration without its comment, the quote that it does not close, and what closes its brackets.
func open(line string) (text, quote, brackets string) {
	before, end := ' ', -1 // the last that is no space: only after some characters a quote begins a text; where a comment may begin
	for i, r := range line {
		if end < 0 && r == '#' && (i == 0 || line[i-1] == ' ') {
			end = i
		}
		switch {
		case quote != "":
			if string(r) == quote && before != '\\' {
				quote, end = "", -1 // what looked like a comment was in the quotes
			}
		case end >= 0:
			return strings.TrimRight(line[:end], " "), "", brackets
		case strings.ContainsRune(`"'`, r) && strings.ContainsRune(" :-[{,", before), r == '\'' && i > 0 && line[i-1] == '\'': // the latter: '' in a text
			quote = string(r)
		case r == '[':
			brackets = "]" + brackets
		case r == '{':
			brackets = "}" + brackets
		case brackets != "" && string(r) == brackets[:1]:
			brackets = brackets[1:]
		}
		if r != ' ' {
			before = r
		}
	}
	if end < 0 {
		end = len(line)
	}
	return strings.TrimRight(line[:end], " \r"), quote, brackets
}

// shortened cuts a line of a configuration short for a message.
func shortened(s string) string {
	const most = 80
	if r := []rune(s); len(r) > most {
		return string(r[:most]) + "…"
	}
	return s
}
