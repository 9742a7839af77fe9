package transport

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestProgressOfASnapshotEndsWithIt(t *testing.T) {
	for name, rest := range map[string]io.Reader{"whole": strings.NewReader("defghij"), "cut off": iotest.ErrReader(io.ErrUnexpectedEOF)} {
		var tr Transport
		s := &arrivingSnapshot{data: io.MultiReader(strings.NewReader("abc"), rest), size: 10, shown: &tr.arriving}
		want := func(wantRead, wantSize int64) {
			t.Helper()
			if read, size := tr.Arriving(); read != wantRead || size != wantSize {
				t.Errorf("%s: %d of %d octets, want %d of %d", name, read, size, wantRead, wantSize)
			}
		}
		want(0, 0)
		_, _ = s.Read(make([]byte, 5)) // the next line checks how much was read
		want(3, 10)
		_, _ = io.Copy(io.Discard, s)
		want(0, 0)
	}
}
