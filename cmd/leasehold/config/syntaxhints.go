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
	maxSearchedSize = 100 << 10 // the largest file, in octets, that is searched for a mistake: each guess parses the file again
	maxLinesBack    = 30        // how many lines the search goes back from the line that the YAML library names
)

// explainSyntaxError describes what is wrong with a configuration file that is not valid YAML. The YAML library's own message is hard to
// understand, and often names the line after the mistake. So this function tries the fix for each common mistake in turn. If a fix lets the
// library read further, the function reports the mistake that this fix corrects.
func explainSyntaxError(data []byte, err error) Problem {
	var e *yaml.LoadError
	lines := strings.Split(string(data), "\n")
	if !errors.As(err, &e) || e.Mark.Line == 0 {
		return explainErrorWithoutLine(lines, err)
	}
	last := min(e.Mark.Line, len(lines))
	if e.Mark.Line >= len(lines) && e.ContextMark.Line > 0 {
		last = min(e.ContextMark.Line, len(lines)) // the line of a quote or bracket that is never closed
	}
	first := last
	if len(data) <= maxSearchedSize {
		for first > 1 && last-first < maxLinesBack && failingLine(lines[:first-1]) > 0 {
			first--
		}
		if p := findMistake(lines, first, e.Mark.Line); p != nil {
			return *p
		}
	}
	upTo := ""
	if first < last {
		upTo = fmt.Sprintf(", up to line %d,", last)
	}
	return Problem{Line: first, Text: fmt.Sprintf("this%s is not YAML: look at its spaces, quotes and brackets (%s)", upTo, e.Message)}
}

// explainErrorWithoutLine describes what is wrong with a configuration file if the YAML library's error has no line number.
func explainErrorWithoutLine(lines []string, err error) Problem {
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

// failingLine returns the number of the line at which the YAML library fails, or 0 if it reads all lines.
func failingLine(lines []string) int {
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

// findMistake looks for a common YAML mistake in one line, whose number is the argument at, and in the line before it. The argument failed is
// the number of the line at which the YAML library fails. The result is nil if no fix helps.
func findMistake(lines []string, at, failed int) *Problem {
	fixes := func(i int, line string) bool {
		fixed := slices.Clone(lines)
		fixed[i] = line
		next := failingLine(fixed)
		return next == 0 || next > failed || i == at-1 && failed >= len(lines) && next > i+2 // last case: a quote or bracket of this line is never closed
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
		text, quote, brackets := scanLine(lines[i])
		for _, g := range guessMistakes(text, quote, brackets) {
			if g.line != text && fixes(i, g.line) {
				return &Problem{Line: i + 1, Text: fmt.Sprintf("%s: write  %s%s", g.text, shortenLine(strings.TrimSpace(g.line)), g.or)}
			}
		}
	}
	return findWrongIndent(lines, at-1, fixes)
}

// findWrongIndent returns a problem if a line is indented too much or too little.
func findWrongIndent(lines []string, i int, fixes func(int, string) bool) *Problem {
	const together = "keys that belong together begin with the same number of spaces"
	begin := func(s string) int { return len(s) - len(strings.TrimLeft(s, " ")) }
	line, tried := lines[i], map[int]bool{begin(lines[i]): true}
	key := slices.IndexFunc(lines, func(s string) bool { return !isBlank([]byte(s)) })
	if key < i && begin(lines[key]) > begin(line) {
		return &Problem{Line: key + 1, Text: fmt.Sprintf("begins with %s, want %d: %s", formatSpaces(begin(lines[key])), begin(line), together)}
	}
	var want []int
	item := ""
	for _, above := range lines[max(0, i-maxLinesBack):i] {
		places := []int{begin(above)}
		if strings.HasPrefix(strings.TrimLeft(above, " "), "- ") && !strings.HasPrefix(strings.TrimLeft(line, " "), "-") {
			places = append(places, begin(strings.Replace(above, "-", " ", 1)))
			if begin(above) == begin(line) {
				item = ". If a new item begins here, write  - " + shortenLine(strings.TrimSpace(line))
			}
		}
		for _, n := range places {
			if !tried[n] && !isBlank([]byte(above)) && fixes(i, strings.Repeat(" ", n)+strings.TrimLeft(line, " ")) {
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
		formatSpaces(begin(line)), strings.Trim(strings.ReplaceAll(fmt.Sprint(want), " ", " or "), "[]"), together, item)}
}

func formatSpaces(n int) string {
	if n == 1 {
		return "1 space"
	}
	return fmt.Sprintf("%d spaces", n)
}

// unquotedAddress matches an IPv6 address with a port and without quotes, such as [::1]:547. YAML reads the opening bracket as the start of a list.
var unquotedAddress = regexp.MustCompile(`(?:^|[:,\[{-]\s*)(\[[0-9a-fA-F:.]*:[0-9a-fA-F:.]*(?:%\w+)?\]:\d+)`)

// findUnquotedAddress returns a problem for the first match of unquotedAddress. It is used when the file is not valid YAML.
func findUnquotedAddress(data []byte) []Problem {
	line := 0
	for text := range strings.Lines(string(data)) {
		line++
		text, _, _ = strings.Cut(text, " #")
		if m := unquotedAddress.FindStringSubmatch(text); m != nil && !strings.HasPrefix(strings.TrimSpace(text), "#") {
			return []Problem{{Line: line, Text: fmt.Sprintf("an address in brackets needs quotes: %q", m[1])}}
		}
	}
	return nil
}

// addSpaceAfterKey turns "key:value" into "key: value". It returns "" if text does not have this mistake, or if the struct type t has no such key.
func addSpaceAfterKey(text string, t reflect.Type) string {
	key, _, _ := strings.Cut(text, ":")
	for i := 0; hasKeys(t) && i < t.NumField(); i++ {
		if t.Field(i).Tag.Get("yaml") == key && noSpaceAfterColon.MatchString(text) {
			return noSpaceAfterColon.ReplaceAllString(text, "$1 $2")
		}
	}
	return ""
}

const missingSpaceMessage = "a space is missing after the colon"

// guess is a mistake that a YAML line may have. The field text describes the mistake, and the field line is the corrected line.
type guess struct {
	text, line string
	or         string // a second suggestion, if there is one
}

var (
	noSpaceAfterColon = regexp.MustCompile(`^(\s*(?:- +)?["']?[A-Za-z_]\w*["']?:)([^\s:].*)$`)
	noSpaceAfterDash  = regexp.MustCompile(`^(\s*-)([^\s-].*)$`)
	noColon           = regexp.MustCompile(`^(\s*(?:- +)?[A-Za-z_]\w*)(?:\s*=\s*|\s+|$)(.*)$`)
	needsQuotes       = regexp.MustCompile("^(\\s*(?:- +)?[A-Za-z_]\\w*: +)([@%`*&!|>,].*|[^\"'\\[{].*: .*)$")
	trailingClosers   = regexp.MustCompile(`[\]},\s]*$`)

	// plainItem matches a list item that is a name or an address, perhaps with a port. Such a line needs no fix.
	plainItem = regexp.MustCompile(`^\s*- +\w+(:\d+|:[[:xdigit:]]*:\S*)?$`)
)

// guessMistakes returns the mistakes that a line may have. Its arguments are the results of scanLine.
func guessMistakes(text, quote, brackets string) []guess {
	if plainItem.MatchString(text) {
		return nil
	}
	gs := []guess{
		{text: missingSpaceMessage, line: noSpaceAfterColon.ReplaceAllString(text, "$1 $2")},
		{text: "a space is missing after the dash", line: noSpaceAfterDash.ReplaceAllString(text, "$1 $2")},
	}
	if quote != "" {
		end := trailingClosers.FindStringIndex(text)[0]
		gs = append(gs, guess{text: "a quote " + quote + " is missing at the end of the value", line: text[:end] + quote + text[end:]})
	}
	if brackets != "" {
		gs = append(gs, guess{text: "a closing bracket " + brackets + " is missing", line: text + brackets})
	}
	if end := len(text) - 1; end > 0 && strings.ContainsAny(text[end:], "]}") {
		gs = append(gs, guess{text: "has one closing bracket too many", line: text[:end]})
	}
	gs = append(gs, guess{text: "a colon is missing after the key", line: strings.TrimRight(noColon.ReplaceAllString(text, "$1: $2"), " ")})
	if m := needsQuotes.FindStringSubmatch(text); m != nil {
		g := guess{text: "the value needs quotes", line: m[1] + "'" + strings.ReplaceAll(m[2], "'", "''") + "'"}
		if strings.Contains(m[2], ": ") {
			g.or = "  or, if this is a key or a list of its own, write it on the next line, further right"
		}
		gs = append(gs, g)
	}
	return gs
}

// scanLine examines one YAML line. It returns the line without its comment, the quote character that is still open, and the closing brackets
// that are missing.
func scanLine(line string) (text, quote, brackets string) {
	before := ' ' // the last character other than a space: a quote begins a string only after certain characters
	end := -1     // where a comment may begin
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
		case strings.ContainsRune(`"'`, r) && strings.ContainsRune(" :-[{,", before), r == '\'' && i > 0 && line[i-1] == '\'': // last case: '' inside a string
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

// shortenLine cuts a long line of a configuration, for an error message.
func shortenLine(s string) string {
	const most = 80
	if r := []rune(s); len(r) > most {
		return string(r[:most]) + "…"
	}
	return s
}
