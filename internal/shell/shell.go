// Package shell makes the commands that we print for people to paste. Others choose the names and paths in them, so all of these are quoted here.
package shell

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Command returns a command in which each %s of the pattern is replaced by a value, as one Word. No other % has a meaning.
// Write a command's arguments before its flags: if one begins with a hyphen, they move behind "--", so that it is not taken for a flag.
func Command(pattern string, values ...string) string {
	var words, moved []string
	inFlags := false
	for word := range strings.SplitSeq(pattern, " ") {
		inFlags = inFlags || strings.HasPrefix(word, "-")
		move := !inFlags && (moved != nil || strings.HasPrefix(word, "%s") && strings.HasPrefix(values[0], "-"))
		parts := strings.Split(word, "%s")
		word = parts[0]
		for _, part := range parts[1:] {
			word, values = word+Word(values[0])+part, values[1:]
		}
		if move {
			moved = append(moved, word)
		} else {
			words = append(words, word)
		}
	}
	if moved != nil {
		words = append(append(words, "--"), moved...)
	}
	return strings.Join(words, " ")
}

// Word returns a text as one word of a POSIX shell, in quotes if it needs them. The result is printable, and one line.
func Word(text string) string {
	special := func(r rune) bool {
		return r >= utf8.RuneSelf || !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.:/@,+", r)
	}
	if text != "" && !strings.ContainsFunc(text, special) {
		return text
	}
	if utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return "'" + strings.ReplaceAll(text, "'", `'"'"'`) + "'"
	}
	word := []byte("$'")
	for _, c := range []byte(text) {
		if special(rune(c)) {
			word = fmt.Appendf(word, `\%03o`, c)
		} else {
			word = append(word, c)
		}
	}
	return string(word) + "'"
}
