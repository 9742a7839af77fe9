package text

import (
	"io"
	"math"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestFileThatGrows: whatever a file was saved as, what is appended comes at the offset where its text ended.
func TestFileThatGrows(t *testing.T) {
	utf16 := func(order unicode.Endianness, mark unicode.BOMPolicy) func(string) string {
		return func(text string) string {
			out, err := unicode.UTF16(order, mark).NewEncoder().String(text)
			errtest.Must(t, err)
			return out
		}
	}
	same := func(text string) string { return text }
	for name, tc := range map[string]struct {
		mark, end string
		encode    func(string) string
	}{
		"as it is":              {"", "\n", same},
		"UTF-8 with a mark":     {Mark, "\r\n", same},
		"UTF-16, little-endian": {"\xff\xfe", "\r\n", utf16(unicode.LittleEndian, unicode.IgnoreBOM)},
		"UTF-16, big-endian":    {"\xfe\xff", "\n", utf16(unicode.BigEndian, unicode.IgnoreBOM)},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "text")
			out, err := os.Create(path)
			errtest.Must(t, err)
			defer out.Close()
			f, err := Open(path) // before anything is in it
			errtest.Must(t, err)
			defer f.Close()
			read := func(offset int64) string {
				text, err := io.ReadAll(io.NewSectionReader(f, offset, math.MaxInt64-offset))
				errtest.Must(t, err)
				return string(text)
			}
			if got := read(0); got != "" {
				t.Errorf("an empty file has %q", got)
			}
			for _, piece := range []string{tc.mark + tc.encode("one é"+tc.end), tc.encode("two" + tc.end)} {
				if _, err := out.WriteString(piece); err != nil {
					t.Fatal(err)
				}
				read(0)
			}
			want := "one é\ntwo\n"
			if got := read(0); got != want {
				t.Errorf("%q, want %q", got, want)
			}
			if got := read(7); got != "two\n" {
				t.Errorf("behind the first line is %q", got)
			}
		})
	}
}
