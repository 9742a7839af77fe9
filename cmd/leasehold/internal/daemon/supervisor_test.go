package daemon

import (
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestStatusIsOneLine: systemd reads each line as a state of its own, and would lose the rest of a reason.
func TestStatusIsOneLine(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	errtest.Must(t, err)
	defer l.Close()
	errtest.Must(t, l.SetReadDeadline(time.Now().Add(time.Minute)))
	t.Setenv("NOTIFY_SOCKET", socket)
	SystemdNotifier{Log: slog.New(slog.DiscardHandler)}.Status([]string{"a: no answer\nb: no answer", "c"})
	b := make([]byte, 4096)
	n, err := l.Read(b)
	if want := "STATUS=not ready: a: no answer; b: no answer; c"; err != nil || string(b[:n]) != want {
		t.Errorf("systemd was told %q, %v; want %q", b[:n], err, want)
	}
}
