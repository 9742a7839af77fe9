package iscdhcp

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestLeaseFileThroughAPipe: people read a compressed lease file with `zcat FILE |` and /dev/stdin. Otherwise they are told to do that.
func TestLeaseFileThroughAPipe(t *testing.T) {
	in, out, err := os.Pipe()
	errtest.Must(t, err)
	defer in.Close()
	go func() {
		_, _ = out.WriteString(head + na('a', "a", "active", 1)) // what is missing is missed below
		out.Close()
	}()
	compressed := filepath.Join(t.TempDir(), "dhcpd6.leases.1.gz")
	errtest.Must(t, os.WriteFile(compressed, []byte("\x1f\x8b\x08\x08\x00\x00;\x00{\n\x00"), 0o600))
	for path, want := range map[string]string{
		fmt.Sprintf("/dev/fd/%d", in.Fd()): "",
		compressed:                         "compressed by gzip",
		filepath.Join(t.TempDir(), "-"):    "use --once --leases /dev/stdin",
	} {
		source, err := New(Config{Leases: path, Report: func(e *RecordError) { t.Error(e) }})
		errtest.Must(t, err)
		sink := leasetest.NewSink(followNow)
		err = feed.Once(source).Run(t.Context(), sink)
		if want == "" && (err != nil || len(sink.Seen().Leases) != 1) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, %d leases", path, err, len(sink.Seen().Leases))
		}
	}
}
