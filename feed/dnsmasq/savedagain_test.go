package dnsmasq

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestLeaseFileSavedAgain: however people and Windows save a lease file, it says the same. One whose last line has no end may have been cut in
// the middle of a DUID, so it is refused.
func TestLeaseFileSavedAgain(t *testing.T) {
	text, err := os.ReadFile("testdata/dnsmasq.leases")
	errtest.Must(t, err)
	want := parseLeases(text)
	if len(want.leases) < 4 || len(want.problems) > 0 || want.server == "" {
		t.Fatalf("%+v", want)
	}
	path := filepath.Join(t.TempDir(), "dnsmasq.leases")
	for how, saved := range leasetest.SavedAgain(string(text)) {
		errtest.Must(t, os.WriteFile(path, []byte(saved), 0o600))
		c, err := readFile(path)
		errtest.Must(t, err)
		if strings.Contains(how, leasetest.NoLastEnd) {
			if err := c.checkComplete(); !errors.Is(err, ErrTorn) {
				t.Errorf("%s: %v", how, err)
			}
			continue
		}
		if got := parseLeases(c.text); c.checkComplete() != nil || !maps.Equal(got.leases, want.leases) || len(got.problems) > 0 || got.server != want.server {
			t.Errorf("%s: %v, %+v, want %+v", how, c.checkComplete(), got, want)
		}
	}
}

// TestNoTextInAFile: people are told at once what to do with a compressed file, and with a pipe, which can be read only once.
func TestNoTextInAFile(t *testing.T) {
	in, out, err := os.Pipe()
	errtest.Must(t, err)
	defer in.Close()
	defer out.Close()
	compressed := filepath.Join(t.TempDir(), "dnsmasq.leases.gz")
	errtest.Must(t, os.WriteFile(compressed, []byte("\x1f\x8b\x08\x08more\n"), 0o600))
	for path, want := range map[string]string{compressed: "compressed by gzip", fmt.Sprintf("/dev/fd/%d", in.Fd()): "from a pipe", filepath.Join(t.TempDir(), "-"): "from standard input"} {
		source, err := New(Config{Leases: path})
		errtest.Must(t, err)
		if err := feed.Once(source).Run(t.Context(), leasetest.NewSink(time.Time{})); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}
