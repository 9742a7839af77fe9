package cli

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Text returns what others have written, such as the name of a link, as it is printed for people. If it has anything that a terminal would
// not simply show, such as a newline or an escape sequence, it is quoted as in Go.
func Text(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsGraphic(r) }) {
		return s
	}
	return strconv.QuoteToGraphic(s)
}

// Fprintf is fmt.Fprintf for lines with others' text: each argument that is a string or an error goes through Text.
func Fprintf(w io.Writer, format string, args ...any) (int, error) {
	args = slices.Clone(args)
	for i, arg := range args {
		switch arg := arg.(type) {
		case string:
			args[i] = Text(arg)
		case error:
			args[i] = Text(arg.Error())
		}
	}
	return fmt.Fprintf(w, format, args...)
}

// Lines is Text for a message of several lines, in which others' text may be anywhere. It keeps newlines and tabs, and escapes in place.
func Lines(s string) string {
	var b strings.Builder
	for _, r := range s {
		if r == '\n' || r == '\t' || strconv.IsGraphic(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRuneToGraphic(r), "'"))
		}
	}
	return b.String()
}

// Lifetime formats the remaining seconds of a lease, which are 0 if it is overdue.
func Lifetime(seconds uint32, overdue bool) string {
	if overdue {
		return Seconds(seconds) + " (overdue)"
	}
	return Seconds(seconds)
}
