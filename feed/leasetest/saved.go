package leasetest

import (
	"iter"
	"strings"

	"golang.org/x/text/encoding/unicode"

	"github.com/leasehold/leasehold/feed/text"
)

// SavedAgain yields variants of a lease file's text, as editors and Windows may save it. Each variant comes as a pair: its description and its text. The
// input must end with a newline. The variants differ in the encoding (UTF-8 with or without a byte-order mark, or UTF-16), in the line ends (LF or CR LF),
// and in trailing spaces. They end with a newline, without one, or with blank lines.
func SavedAgain(text string) iter.Seq2[string, string] {
	encodings := []struct {
		name   string
		encode func(string) (string, error)
	}{
		{"UTF-8", func(s string) (string, error) { return s, nil }},
		{"UTF-8 with a mark", func(s string) (string, error) { return "\ufeff" + s, nil }},
		{"UTF-16 little-endian", unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String},
		{"UTF-16 big-endian", unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().String},
	}
	ends := []struct{ name, end string }{{"LF", "\n"}, {"CR LF", "\r\n"}}
	lasts := []struct{ name, end string }{{"", "\n"}, {NoLastEnd, ""}, {", blank lines at the end", "\n\n \n"}}
	spaces := []struct{ name, space string }{{"", ""}, {", spaces behind lines", "  "}}
	return func(yield func(string, string) bool) {
		for i := range len(encodings) * len(ends) {
			encoding, end := encodings[i/len(ends)], ends[i%len(ends)]
			last, space := lasts[i%len(lasts)], spaces[(i/len(ends)+i%len(ends))%len(spaces)]
			saved := strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", space.space+"\n") + last.end
			saved, err := encoding.encode(strings.ReplaceAll(saved, "\n", end.end))
			if err != nil {
				panic(err) // text that is no UTF-8
			}
			if !yield(encoding.name+", "+end.name+last.name+space.name, saved) {
				return
			}
		}
	}
}

// NoLastEnd appears in the description that SavedAgain yields for a variant, if the variant's last line has no newline.
const NoLastEnd = ", no last line end"

// Refused yields variants of a text that every reader of lease files must refuse. Each variant comes as a pair: the expected error and the text.
func Refused(plain string) iter.Seq2[error, string] {
	return func(yield func(error, string) bool) {
		cr := strings.ReplaceAll(plain, "\n", "\r")
		little, _ := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String(plain) // the encoder cannot fail: it replaces invalid UTF-8
		big, _ := unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewEncoder().String(plain)
		_ = yield(text.ErrLineEnds, cr) && yield(text.ErrLineEnds, text.Mark+cr) && yield(text.ErrUnmarked, little) && yield(text.ErrUnmarked, big)
	}
}
