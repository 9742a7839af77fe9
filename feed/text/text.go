// Package text reads text files as editors and other programs save them: in UTF-8, or with a byte-order mark in UTF-8 or UTF-16, and with lines
// that end with LF or CR LF.
package text

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Mark is the byte-order mark of UTF-8. It may also occur inside a text, if files were concatenated.
const Mark = "\ufeff"

// Why a text is refused.
var (
	ErrEncoding = errors.New("the text is not UTF-8 (save it with the encoding UTF-8)")
	ErrUnmarked = errors.New("the text seems to be UTF-16 without a byte-order mark (save it with the encoding UTF-8)")
	ErrLineEnds = errors.New("its lines end with CR alone (save it with the line ends LF or CR LF)")
)

// NewReader returns the text of r without its byte-order mark. If that mark is of UTF-16, the text is converted to UTF-8.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// CheckBeginning returns ErrUnmarked or ErrLineEnds if the beginning of a text shows that fault. Such a text could look like one long comment, and
// so like a file without leases.
func CheckBeginning(text []byte) error {
	if len(text) >= 2 && (text[0] == 0) != (text[1] == 0) { // an ASCII character in UTF-16
		return ErrUnmarked
	}
	// Any other control character ends the search, so that a compressed file is not taken for text.
	end := bytes.IndexFunc(text, func(r rune) bool { return r < ' ' && r != '\t' })
	if end < 0 {
		return nil
	}
	if rest := bytes.TrimLeft(text[end:], "\r"); text[end] == '\r' && len(rest) > 0 && rest[0] != '\n' {
		return ErrLineEnds
	}
	return nil
}

// ReadAll returns the text of r as NewReader does, with LF line ends. It refuses more than limit octets, and what CheckBeginning refuses.
func ReadAll(r io.Reader, limit int64) ([]byte, error) {
	limited := &io.LimitedReader{R: r, N: limit + 1}
	text, err := io.ReadAll(NewReader(limited))
	if err != nil {
		return nil, err
	}
	if limited.N == 0 {
		return nil, fmt.Errorf("it is longer than %d octets", limit)
	}
	if err := CheckBeginning(text); err != nil {
		return nil, err
	}
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), nil
}

// ReadFile is ReadAll for a file or a named pipe. Errors name it.
func ReadFile(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // it was only read
	text, err := ReadAll(f, limit)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// ReadUTF8 is ReadFile for a text that must be valid UTF-8. If it is not, the error wraps ErrEncoding and names the line.
func ReadUTF8(name string, limit int64) ([]byte, error) {
	text, err := ReadFile(name, limit)
	line := 1
	for rest := range bytes.Lines(text) {
		if !utf8.Valid(rest) {
			return nil, fmt.Errorf("%s: line %d: %w", name, line, ErrEncoding)
		}
		line++
	}
	return text, err
}
