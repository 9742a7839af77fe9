package terminal

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/wording"
)

// Text returns untrusted text, such as the name of a link, in a form that is safe to print. If the text has a character that is not
// graphic, such as a newline or an escape, it is quoted as in Go.
func Text(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsGraphic(r) }) {
		return s
	}
	return strconv.QuoteToGraphic(s)
}

// Fprintf is fmt.Fprintf for lines with untrusted text: each argument that is a string or an error goes through Text.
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

// Lines is Text for a message of several lines that may have untrusted text anywhere. It keeps newlines and tabs, and escapes other control
// characters without adding quotes.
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

// WithoutAddress removes the address from the start of the error message why, for a line that already begins with the address. address may have
// a host name before it, as in "node1:547 at 192.0.2.1:547".
func WithoutAddress(address, why string) string {
	address = address[strings.LastIndexByte(address, ' ')+1:]
	for _, again := range []string{wording.ConnectTo, wording.SubscriptionAt, "dial tcp ", wording.HandshakeWithNode} { // "dial tcp" is from package net
		why = strings.TrimPrefix(why, again+address+": ")
	}
	return strings.TrimPrefix(why, "connect: ")
}

// Seconds formats a lifetime in seconds for people.
func Seconds(s uint32) string {
	if s == binding.Infinity {
		return "infinite"
	}
	return (time.Duration(s) * time.Second).String()
}
