package ui

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestTokenFile(t *testing.T) {
	expand := strings.NewReplacer("T", strings.Repeat("a", minToken)).Replace
	file := filepath.Join(t.TempDir(), "token")
	for text, want := range map[string]string{
		"T \r\n": "T", "\n# the page\n\tT\n\n": "T", "#T\n": "#T", "a few short words": "a few short words", "T\nT\n": "", "T T": "", "T # the page": "",
	} {
		errtest.Must(t, os.WriteFile(file, []byte(expand(text)), 0o600))
		if got, err := readToken(file); got != expand(want) || (err != nil) != (want == "") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}
