package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestSnapshotGoesOnWhileItMakesProgress has a line that needs an hour. The sender's kernel has taken the whole snapshot at once.
func TestSnapshotGoesOnWhileItMakesProgress(t *testing.T) {
	const packets, packetTime, allowed = 360, 10 * time.Second, time.Minute
	for name, tc := range map[string]struct {
		arrive  int
		install time.Duration
		want    error
	}{
		"slow line":              {packets, 0, nil},
		"slow line and receiver": {packets, allowed, nil},
		"cut line":               {packets / 2, time.Hour, os.ErrDeadlineExceeded},
		"frozen receiver":        {packets, time.Hour, os.ErrDeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				near, far := net.Pipe()
				var arrived atomic.Uint64
				s := newLeavingSnapshot(near, arrived.Load, func(f func()) bool { go f(); return true })
				errtest.Must(t, s.SetDeadline(time.Now().Add(allowed)))
				answered := make(chan error, 1)
				go func() {
					_, err := io.ReadAll(s)
					answered <- errors.Join(err, s.Close())
				}()
				for range tc.arrive {
					synctest.Sleep(packetTime)
					arrived.Add(1)
				}
				if len(answered) > 0 {
					t.Errorf("the sender gave up while octets arrived")
				}
				synctest.Sleep(tc.install)
				errtest.Must(t, far.Close())
				if err := <-answered; !errors.Is(err, tc.want) {
					t.Errorf("got %v, want %v", err, tc.want)
				}
			})
		})
	}
}
