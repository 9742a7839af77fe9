// Package text reads text as people and programs save it: Windows puts a byte-order mark before it, writes UTF-16, and ends lines with two
// octets; old programs of the Mac end them with CR.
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

// Mark is the byte-order mark of UTF-8. It may stand inside a text, too, where files were joined.
const Mark = "\ufeff"

// ErrEncoding says that a text is neither UTF-8 nor UTF-16.
var ErrEncoding = errors.New("the text is not UTF-8 (save it with the encoding UTF-8)")

// NewReader returns the text of r as UTF-8, with LF at the ends of lines, and without a byte-order mark at its beginning. The mark says
// whether the text is UTF-8 or UTF-16, and in which byte order. Text without a mark is UTF-16 if one of its first two octets is 0, as
// programs on Windows write it. Otherwise the octets stay as they are.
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
		if order, is := wide(src); is {
			u.Transformer = unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder()
		}
	}
	return u.Transformer.Transform(dst, src, atEOF)
}

// wide reports whether a text that begins like this is UTF-16 without a byte-order mark. That can be seen because all texts that feeds read
// begin with ASCII.
func wide(beginning []byte) (order unicode.Endianness, is bool) {
	switch {
	case len(beginning) < 2 || (beginning[0] == 0) == (beginning[1] == 0):
		return unicode.LittleEndian, false
	case beginning[0] == 0:
		return unicode.BigEndian, true
	}
	return unicode.LittleEndian, true
}

// ReadFile is the whole text of a file. The error wraps ErrEncoding when the text is not UTF-8 then, and names the line.
func ReadFile(name string) ([]byte, error) { return ReadFileAtMost(name, math.MaxInt64-1) }

// ReadFileAtMost is ReadFile for a file or pipe of at most limit octets; a longer one is an error.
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

// UTF8 converts a name from a server's configuration to UTF-8. DHCP servers accept any octets in names; what is not UTF-8 is mostly ISO 8859-1.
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

// lineEnds makes LF of CR LF and of CR alone.
type lineEnds struct{ cr bool } // the octet before was CR

func (l *lineEnds) Reset() { l.cr = false }

// Transform is that of transform.Transformer: it makes each end of a line LF. What ends with CR is not held back until more
// comes: it may be a line of live input.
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
