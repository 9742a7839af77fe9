package history

import (
	"encoding/csv"
	"regexp"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/internal/typed"
)

// list is a file for --pairs: a table, or lines of words as in a log.
type list struct {
	separator rune     // 0: the lines are words
	heading   []string // nil: there is none
	lines     []line   // without the titles, the heading and the comments
	notes     []line   // the titles and the comments
}

// line is a row of a list.
type line struct {
	number int // in the file, from 1
	text   string
	cells  []string
	// otherHeading is the number of an earlier line at which a list with other columns begins; else 0.
	otherHeading int
}

func (l *line) isComment() bool { return strings.HasPrefix(l.text, "#") }

// hasValues matches a line with an address or a time, also a damaged one.
var hasValues = regexp.MustCompile(`\d\W?[.:]\W?\d|::|\d{9}`)

// asHeading returns the names of the columns, or nil if the line can be no heading. Some lists write their heading as a comment.
func (l *line) asHeading() []string {
	if len(l.cells) < 2 || hasValues.MatchString(l.text) || countFilled(l.cells) < 2 {
		return nil
	}
	return append([]string{typed.Trim(strings.Trim(l.cells[0], `#"`+" "))}, l.cells[1:]...)
}

func countFilled(cells []string) (n int) {
	for _, c := range cells {
		if c != "" {
			n++
		}
	}
	return n
}

// readList splits a text into lines and cells. The separator is the one with which most of the first lines have an address and a time in cells of
// their own.
func readList(text string) *list {
	const sample = 200
	l, texts, best := new(list), strings.Split(text, "\n"), 0
	for _, separator := range []rune{'\t', ';', '|', ','} {
		if score := scoreSeparator(splitLines(texts[:min(len(texts), sample)], separator)); score > best {
			l.separator, best = separator, score
		}
	}
	l.lines = splitLines(texts, l.separator)
	l.takeHeading()
	return l
}

// scoreSeparator says how much lines look like a table. It is 0 for a log in which a few lines have an address between commas.
func scoreSeparator(lines []line) (score int) {
	headings, rows, others := map[int]bool{}, 0, 0 // headings are by their number of cells
	for _, x := range lines {
		switch {
		case x.asHeading() != nil:
			headings[len(x.cells)] = true
		case len(findAddresses(x.cells)) > 0 && len(x.cells) > 1:
			score, rows = score+1+min(1, len(findTimes(x.cells, nil))), rows+1
		case x.isComment() || scanAddresses(x.text) == nil:
		case headings[len(x.cells)] && findTimes(x.cells, nil) != nil:
			score, rows = score+1, rows+1
		case rows > 0 || clock.MatchString(x.text): // else it is a title
			others++
		}
	}
	if others > 3*rows && len(headings) == 0 {
		return 0
	}
	return score
}

// takeHeading finds the heading, and removes it, the titles above it and all comments.
func (l *list) takeHeading() {
	first := slices.IndexFunc(l.lines, func(x line) bool {
		return !x.isComment() && len(findAddresses(x.cells)) > 0 && len(findTimes(x.cells, nil)) > 0
	})
	if first < 0 {
		first = slices.IndexFunc(l.lines, func(x line) bool {
			return !x.isComment() && scanAddresses(x.text) != nil && findTimes(x.cells, nil) != nil
		})
	}
	if first < 0 {
		first = slices.IndexFunc(l.lines, func(x line) bool { return !x.isComment() && hasValues.MatchString(x.text) })
	}
	for i := first - 1; i >= 0 && l.separator != 0; i-- {
		if names := l.lines[i].asHeading(); len(names) >= countFilled(l.lines[first].cells) && names != nil {
			l.notes, l.heading, l.lines = l.lines[:i:i], names, l.lines[i+1:]
			break
		}
	}
	all, other := l.lines, 0
	l.lines = nil
	for _, x := range all {
		names := x.asHeading()
		switch {
		case names != nil && slices.Equal(names, l.heading): // files were joined
			other = 0
		case l.heading != nil && slices.ContainsFunc(names, isAddressName):
			other = x.number
		case x.isComment(), len(l.lines) == 0 && !hasValues.MatchString(x.text) && scanAddresses(x.text) == nil:
			l.notes = append(l.notes, x)
		default:
			x.otherHeading = other
			l.lines = append(l.lines, x)
		}
	}
}

// splitLines returns the lines that are not empty. A cell in quotes may go on in the next lines.
func splitLines(texts []string, separator rune) (lines []line) {
	const longest = 100 // lines of one row
	for i := 0; i < len(texts); i++ {
		x := line{number: i + 1, text: typed.Trim(texts[i])}
		if strings.Trim(x.text, ",;|\t -=+\"") == "" { // also a rule below the heading
			continue
		}
		if x.cells = splitWords(x.text); separator != 0 {
			x.cells, _ = splitCells(texts[i], separator, true)
		}
		for n := 2; separator != 0 && !x.isComment() && strings.Count(x.text, `"`)%2 == 1 && n <= longest && i+n <= len(texts); n++ {
			joined := strings.Join(texts[i:i+n], "\n")
			if strings.Count(joined, `"`)%2 == 1 {
				continue
			}
			if cells, ok := splitCells(joined, separator, false); ok && len(findAddresses(splitWords(texts[i+1]))) == 0 { // else a quote is damaged
				x.text, x.cells, i = joined, cells, i+n-1
			}
			break
		}
		lines = append(lines, x)
	}
	return lines
}

func splitCells(text string, separator rune, lazy bool) (cells []string, ok bool) {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma, r.LazyQuotes, r.TrimLeadingSpace = separator, lazy, separator != '\t'
	cells, err := r.Read()
	for i := range cells {
		cells[i] = typed.Trim(cells[i])
	}
	return cells, err == nil
}

func splitWords(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",;| \t\"\u00a0", r) })
}

// listColumns returns the line's own columns, for the output.
func (l *list) listColumns(x *line) []string {
	if l.separator == 0 {
		return []string{x.text}
	}
	return x.cells
}
