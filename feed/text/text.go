// Package text reads text files in the forms in which editors and other programs save them. It accepts UTF-8 with or without a byte-order mark, and UTF-16
// with that mark. Lines may end with LF or CR LF.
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

// These errors say why a text is refused.
var (
	ErrEncoding = errors.New("the text is not UTF-8 (save it with the encoding UTF-8)")
	ErrUnmarked = errors.New("the text seems to be UTF-16 without a byte-order mark (save it with the encoding UTF-8)")
	ErrLineEnds = errors.New("its lines end with CR alone (save it with the line ends LF or CR LF)")
)

// NewReader returns a reader for the text of r without its byte-order mark. If the mark shows that the text is UTF-16, the reader converts it to UTF-8.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// CheckBeginning examines the beginning of a text. It returns ErrUnmarked for UTF-16 without a byte-order mark, and ErrLineEnds if lines end with CR alone.
// Without this check, a parser could read such a text as one long comment, and conclude that the file has no leases.
func CheckBeginning(text []byte) error {
	if len(text) >= 2 && (text[0] == 0) != (text[1] == 0) { // in UTF-16, exactly one of the two octets of an ASCII character is zero
		return ErrUnmarked
	}
	// Examine only the first control character other than a tab. A compressed file may contain a CR anywhere, and must not be reported as text with wrong
	// line ends.
	end := bytes.IndexFunc(text, func(r rune) bool { return r < ' ' && r != '\t' })
	if end < 0 {
		return nil
	}
	if rest := bytes.TrimLeft(text[end:], "\r"); text[end] == '\r' && len(rest) > 0 && rest[0] != '\n' {
		return ErrLineEnds
	}
	return nil
}

// ReadAll reads all of r, converts the text as NewReader does, and replaces CR LF with LF. It returns an error if r has more octets than the limit, or if
// CheckBeginning refuses the text.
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

// ReadFile is like ReadAll, but reads the file or named pipe with the given name. Errors include the name.
func ReadFile(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // the error of Close does not matter, because the file is only read
	text, err := ReadAll(f, limit)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// ReadUTF8 is like ReadFile, but also checks that the text is valid UTF-8. If it is not, the error wraps ErrEncoding and gives the line number.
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
