// Package safejson writes JSON that a terminal only shows. encoding/json lets through characters such as U+009B and U+202E, which terminals
// obey, and a customer can put them into a host name.
package safejson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// Escape returns the same JSON with \u escapes for all that is not graphic. It allocates only if there is such a character.
func Escape(text []byte) []byte {
	var out []byte
	for {
		i := bytes.IndexFunc(text, func(r rune) bool { return r > '~' && !strconv.IsGraphic(r) }) // these can only be in strings
		if i < 0 && out == nil {
			return text
		} else if i < 0 {
			return append(out, text...)
		}
		r, size := utf8.DecodeRune(text[i:])
		out, text = append(out, text[:i]...), text[i+size:]
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
}

// Writer escapes the JSON that is written to it. Each write must have whole characters.
type Writer struct{ To io.Writer }

// Write passes the text on in one write.
func (w Writer) Write(text []byte) (int, error) {
	if _, err := w.To.Write(Escape(text)); err != nil {
		return 0, err
	}
	return len(text), nil
}

// NewEncoder is json.NewEncoder for output that people may look at.
func NewEncoder(w io.Writer) *json.Encoder { return json.NewEncoder(Writer{w}) }
