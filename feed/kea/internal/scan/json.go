package scan

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"unicode/utf8"
	"unsafe"
)

// maxDepth bounds the nesting of JSON values.
const maxDepth = 100

// ErrJSON is wrapped by every syntax error.
var ErrJSON = errors.New("bad JSON")

// SyntaxError says where JSON is invalid, or is not what was expected.
type SyntaxError struct {
	Offset int
	Err    error
}

// Error returns the offset, followed by the cause.
func (e *SyntaxError) Error() string { return fmt.Sprintf("at octet %d: %v", e.Offset, e.Err) }

// Unwrap returns the cause.
func (e *SyntaxError) Unwrap() error { return e.Err }

// Reader reads JSON (RFC 8259) without building a tree: the caller says what it expects next. Each method reads the next value, and leaves Pos after it.
type Reader struct {
	Src       []byte
	Pos       int
	Trailing  bool // any number of commas may follow a member or element, as in Kea's configuration
	Octets    bool // \u0000 to \u00ff stand for one octet each, as Kea's commands write what is not ASCII
	Depth     int
	unescaped []byte // the decoded text of the last string that had escapes
}

func (r *Reader) fail(format string, args ...any) error {
	return &SyntaxError{r.Pos, fmt.Errorf("%w: "+format, append([]any{ErrJSON}, args...)...)}
}

// Next skips white space, and returns the next octet without reading it; 0 at the end.
func (r *Reader) Next() byte {
	for r.Pos < len(r.Src) {
		switch c := r.Src[r.Pos]; c {
		case ' ', '\t', '\n', '\r':
			r.Pos++
		default:
			return c
		}
	}
	return 0
}

func (r *Reader) expect(c byte, what string) error {
	if r.Next() != c || r.Pos >= len(r.Src) {
		return r.fail("%s, want %s", r.describeNext(), what)
	}
	r.Pos++
	return nil
}

// describeNext describes the next character, for an error.
func (r *Reader) describeNext() string {
	if r.Pos >= len(r.Src) {
		return "the end"
	}
	c, _ := utf8.DecodeRune(r.Src[r.Pos:])
	return strconv.QuoteRune(c)
}

// readList calls f for each member of an object, or element of an array.
func (r *Reader) readList(opening, closing byte, what string, f func() error) error {
	if err := r.expect(opening, what); err != nil {
		return err
	}
	if r.Depth++; r.Depth > maxDepth {
		return r.fail("nested deeper than %d", maxDepth)
	}
	defer func() { r.Depth-- }()
	for first := true; ; first = false {
		if r.Next() == closing && (first || r.Trailing) {
			r.Pos++
			return nil
		}
		if err := f(); err != nil {
			return err
		}
		switch r.Next() {
		case closing:
			r.Pos++
			return nil
		case ',':
			for r.Pos++; r.Trailing && r.Next() == ','; {
				r.Pos++
			}
		default:
			return r.fail("%s, want ',' or '%c'", r.describeNext(), closing)
		}
	}
}

// Object calls f for each member of an object. f must read the value. key is valid until the next string is read.
func (r *Reader) Object(f func(key []byte) error) error {
	return r.readList('{', '}', "an object", func() error {
		key, err := r.String()
		if err != nil {
			return err
		}
		if err := r.expect(':', "':'"); err != nil {
			return err
		}
		return f(key)
	})
}

// Members has, for some keys of an object, the function that reads the value.
type Members map[string]func() error

// Members reads an object, and skips the keys that m lacks.
func (r *Reader) Members(m Members) error {
	return r.Object(func(key []byte) error {
		if read := m[string(key)]; read != nil {
			return read()
		}
		return r.Skip()
	})
}

// Offset skips white space, and returns the offset of the next value.
func (r *Reader) Offset() int {
	r.Next()
	return r.Pos
}

// Array calls f for each element of an array. f must read the element.
func (r *Reader) Array(f func() error) error { return r.readList('[', ']', "an array", f) }

// String reads a string, which is valid until the next one is read. It accepts control characters, except a newline: that shows a missing quote.
func (r *Reader) String() ([]byte, error) {
	if err := r.expect('"', "a string"); err != nil {
		return nil, err
	}
	start := r.Pos
	n := bytes.IndexByte(r.Src[start:], '"')
	if n < 0 {
		return nil, r.fail("string without end")
	}
	s := r.Src[start : start+n]
	if plain := bytes.IndexByte(s, '\\'); plain >= 0 {
		r.Pos += plain
		return r.escapedString(start)
	}
	if bytes.IndexByte(s, '\n') >= 0 {
		return nil, r.fail("string without end")
	}
	r.Pos += n + 1
	return s, nil
}

// escapedString reads the rest of a string that has an escape at r.Pos. start is where the string's text begins.
func (r *Reader) escapedString(start int) ([]byte, error) {
	r.unescaped = append(r.unescaped[:0], r.Src[start:r.Pos]...)
	for r.Pos < len(r.Src) {
		c := r.Src[r.Pos]
		switch {
		case c == '"':
			r.Pos++
			return r.unescaped, nil
		case c == '\n':
			return nil, r.fail("string without end")
		case c == '\\':
			if err := r.escape(); err != nil {
				return nil, err
			}
		default:
			r.unescaped = append(r.unescaped, c)
			r.Pos++
		}
	}
	return nil, r.fail("string without end")
}

// escape reads one escape. A surrogate becomes the replacement character, which does no harm: such text is never compared.
func (r *Reader) escape() error {
	if r.Pos+1 >= len(r.Src) {
		return r.fail("string without end")
	}
	c := r.Src[r.Pos+1]
	if plain := bytes.IndexByte([]byte(`"\/bfnrt`), c); plain >= 0 {
		r.unescaped = append(r.unescaped, "\"\\/\b\f\n\r\t"[plain])
		r.Pos += 2
		return nil
	}
	if c != 'u' || r.Pos+6 > len(r.Src) {
		return r.fail("unknown escape")
	}
	v, err := strconv.ParseUint(string(r.Src[r.Pos+2:r.Pos+6]), 16, 16)
	if err != nil {
		return r.fail("unknown escape")
	}
	if r.Octets && v < 256 {
		r.unescaped = append(r.unescaped, byte(v))
	} else {
		r.unescaped = utf8.AppendRune(r.unescaped, rune(v))
	}
	r.Pos += 6
	return nil
}

// Unsigned reads a whole number from 0 to most.
func (r *Reader) Unsigned(most uint64) (uint64, error) {
	c := r.Next()
	start := r.Pos
	if c < '0' || c > '9' {
		return 0, r.fail("%s, want a number", r.describeNext())
	}
	r.skipNumber()
	v, ok := ParseUint(r.Src[start:r.Pos], most)
	if !ok {
		r.Pos = start
		return 0, r.fail("want a whole number from 0 to %d", most)
	}
	return v, nil
}

func (r *Reader) skipNumber() {
	for r.Pos < len(r.Src) && bytes.IndexByte([]byte("+-.0123456789Ee"), r.Src[r.Pos]) >= 0 {
		r.Pos++
	}
}

// Boolean reads true or false.
func (r *Reader) Boolean() (bool, error) {
	r.Next()
	for _, word := range []string{"true", "false"} {
		if bytes.HasPrefix(r.Src[r.Pos:], []byte(word)) {
			r.Pos += len(word)
			return word == "true", nil
		}
	}
	return false, r.fail("%s, want true or false", r.describeNext())
}

// Skip skips a value of any type.
func (r *Reader) Skip() error {
	switch c := r.Next(); {
	case c == '{':
		return r.Object(func([]byte) error { return r.Skip() })
	case c == '[':
		return r.Array(r.Skip)
	case c == '"':
		_, err := r.String()
		return err
	case c == '+' || c == '-' || c == '.' || (c >= '0' && c <= '9'): // Kea takes .45, +1 and 1. as well
		start := r.Pos
		r.skipNumber()
		if _, err := strconv.ParseFloat(string(r.Src[start:r.Pos]), 64); err != nil && !errors.Is(err, strconv.ErrRange) {
			r.Pos = start
			return r.fail("bad number")
		}
		return nil
	}
	for _, word := range []string{"true", "false", "null"} {
		if bytes.HasPrefix(r.Src[r.Pos:], []byte(word)) {
			r.Pos += len(word)
			return nil
		}
	}
	return r.fail("%s, want a value", r.describeNext())
}

// End checks that nothing follows the value.
func (r *Reader) End() error {
	if r.Next() != 0 || r.Pos < len(r.Src) {
		return r.fail("%s behind the end of the value", r.describeNext())
	}
	return nil
}

// ParseUint parses a decimal number from 0 to most, without a sign.
func ParseUint(text []byte, most uint64) (v uint64, ok bool) {
	if len(text) == 0 || len(text) > 20 {
		return 0, false
	}
	for _, c := range text {
		d := uint64(c - '0')
		if d > 9 || v > (math.MaxUint64-d)/10 {
			return 0, false
		}
		v = v*10 + d
	}
	return v, v <= most
}

// ParseAddr parses an IPv6 address without a zone.
func ParseAddr(text []byte) (netip.Addr, bool) {
	if len(text) > len("ffff:ffff:ffff:ffff:ffff:ffff:255.255.255.255") {
		return netip.Addr{}, false
	}
	a, ok := parseAnyAddr(text)
	return a, ok && a.Is6()
}

// parseAnyAddr parses an address without a copy of its text. Only the error would keep the text, and that is dropped.
func parseAnyAddr(text []byte) (netip.Addr, bool) {
	if bytes.IndexByte(text, '%') >= 0 { // a zone would keep it too
		return netip.Addr{}, false
	}
	a, err := netip.ParseAddr(unsafe.String(unsafe.SliceData(text), len(text)))
	return a, err == nil
}
