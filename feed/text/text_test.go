package text

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestMarks(t *testing.T) {
	for in, want := range map[string]string{
		"": "", "a": "a", "\n": "\n", "plain \xe9\n": "plain \xe9\n", Mark: "", Mark + "é\n": "é\n",
		"a\r\nb\rc\r\n": "a\nb\rc\n", "a\r": "a\r", "\x1f\x8b\rx": "\x1f\x8b\rx", "\xff\xfea\x00\xe9\x00\r\x00\n\x00": "aé\n", "\xfe\xff\x00a\x00\xe9\x00\n": "aé\n",
	} {
		for _, r := range []io.Reader{strings.NewReader(in), iotest.OneByteReader(strings.NewReader(in)), iotest.DataErrReader(strings.NewReader(in))} {
			if got, err := ReadAll(r, 100); string(got) != want || err != nil {
				t.Errorf("%q: %q, %v, want %q", in, got, err, want)
			}
		}
	}
}

// TestLiveInput: a line is there as soon as it was written, while the writer goes on.
func TestLiveInput(t *testing.T) {
	in, out := io.Pipe()
	defer out.Close()
	go out.Write([]byte("{}\n"))
	b := make([]byte, 100)
	if n, err := NewReader(in).Read(b); string(b[:n]) != "{}\n" || err != nil {
		t.Errorf("%q, %v", b[:n], err)
	}
}

func TestReadUTF8(t *testing.T) {
	path := filepath.Join(t.TempDir(), "text")
	for in, want := range map[string]string{"a\r\né\n": "", "a\r\n# \xe9\r\n": path + ": line 2: " + ErrEncoding.Error()} {
		errtest.Must(t, os.WriteFile(path, []byte(in), 0o600))
		got, err := ReadUTF8(path, 100)
		if want == "" && (err != nil || string(got) != "a\né\n") || want != "" && (err == nil || err.Error() != want) {
			t.Errorf("%q: %q, %v", in, got, err)
		}
	}
}
