// Package text reads text files in the forms in which editors and other programs save them. Windows adds a byte-order mark, writes UTF-16, and
// ends lines with CR LF. Old Mac programs end lines with CR.
package text

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Mark is the byte-order mark of UTF-8. It may also occur inside a text, if files were concatenated.
const Mark = "\ufeff"

// ErrEncoding means that a text is neither UTF-8 nor UTF-16.
var ErrEncoding = errors.New("the text is not UTF-8 (save it with the encoding UTF-8)")

// NewReader returns the text of r as UTF-8, with LF line ends, and without a byte-order mark at its beginning. The mark determines whether the
// text is UTF-8 or UTF-16, and the byte order. Some Windows programs write UTF-16 without a mark, so text without a mark is read as UTF-16 if
// one of its first two octets is 0. Other text keeps its encoding.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, transform.Chain(unicode.BOMOverride(&unmarked{}), &lineEnds{}))
}

// unmarked decodes text without a byte-order mark.
type unmarked struct{ transform.Transformer } // nil until its first octets have come

func (u *unmarked) Reset() { u.Transformer = nil }

// Transform implements transform.Transformer.
func (u *unmarked) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	if u.Transformer == nil {
		if len(src) < 2 && !atEOF {
			return 0, 0, transform.ErrShortSrc
		}
		u.Transformer = transform.Nop
		if order, is := isUnmarkedUTF16(src); is {
			u.Transformer = unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder()
		}
	}
	return u.Transformer.Transform(dst, src, atEOF)
}

// isUnmarkedUTF16 reports whether a text that begins like this is UTF-16 without a byte-order mark. The first two octets show that, because
// all texts that feeds read begin with ASCII.
func isUnmarkedUTF16(beginning []byte) (order unicode.Endianness, is bool) {
	switch {
	case len(beginning) < 2 || (beginning[0] == 0) == (beginning[1] == 0):
		return unicode.LittleEndian, false
	case beginning[0] == 0:
		return unicode.BigEndian, true
	}
	return unicode.LittleEndian, true
}

// ReadFile returns the whole text of a file, with the conversions of NewReader. If the result is not valid UTF-8, the error wraps ErrEncoding
// and names the line.
func ReadFile(name string) ([]byte, error) { return ReadFileAtMost(name, math.MaxInt64-1) }

// ReadFileAtMost is like ReadFile, but returns an error if the file or pipe is larger than the given limit, in octets.
func ReadFileAtMost(name string, limit int64) (_ []byte, err error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	limited := &io.LimitedReader{R: f, N: limit + 1}
	text, err := io.ReadAll(NewReader(limited))
	if limited.N == 0 {
		return nil, fmt.Errorf("%s is longer than %d octets", name, limit)
	}
	if err != nil {
		return nil, err
	}
	line := 1
	for rest := range bytes.Lines(text) {
		if !utf8.Valid(rest) {
			return nil, fmt.Errorf("%s: line %d: %w", name, line, ErrEncoding)
		}
		line++
	}
	return text, nil
}

// UTF8 converts a name from a server's configuration to UTF-8. DHCP servers accept any octets in names. A name that is not valid UTF-8 is
// decoded as ISO 8859-1, the most likely encoding.
func UTF8(name []byte) string {
	if utf8.Valid(name) {
		return string(name)
	}
	runes := make([]rune, len(name))
	for i, c := range name {
		runes[i] = rune(c)
	}
	return string(runes)
}

// lineEnds converts CR LF, and CR alone, to LF.
type lineEnds struct{ cr bool } // whether the previous octet was CR

func (l *lineEnds) Reset() { l.cr = false }

// Transform implements transform.Transformer. It converts a final CR at once, without waiting for an LF, because the CR may end a line of live
// input.
func (l *lineEnds) Transform(dst, src []byte, _ bool) (written, read int, err error) {
	for _, c := range src {
		if c != '\n' || !l.cr {
			if written == len(dst) {
				return written, read, transform.ErrShortDst
			}
			dst[written] = c
			if c == '\r' {
				dst[written] = '\n'
			}
			written++
		}
		l.cr = c == '\r'
		read++
	}
	return written, read, nil
}
