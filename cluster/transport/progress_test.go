package transport

import (
	"bufio"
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

// TestMessageGoesOnWhileItMakesProgress sends a message over a line that needs an hour for it. If the sender's kernel buffers the whole message, the
// sender waits in Read. Otherwise it waits in Write.
func TestMessageGoesOnWhileItMakesProgress(t *testing.T) {
	const packets, packetTime, allowed = 360, 10 * time.Second, time.Minute
	for name, tc := range map[string]struct {
		isBuffered bool
		arrive     int           // how many packets arrive
		answer     time.Duration // how long the receiver then takes
		want       error
	}{
		"slow line":              {false, packets, 0, nil},
		"slow line, buffered":    {true, packets, 0, nil},
		"slow line and receiver": {true, packets, allowed - time.Second, nil},
		"cut line":               {false, packets / 2, allowed + time.Second, os.ErrDeadlineExceeded},
		"frozen receiver":        {true, packets, allowed + time.Second, os.ErrDeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				near, far := net.Pipe()
				var progress atomic.Pointer[time.Time]
				progress.Store(new(time.Now()))
				s := &patientSocket{Conn: near, idle: func() (time.Duration, bool) { return time.Since(*progress.Load()), true }}
				errtest.Must(t, s.SetDeadline(time.Now().Add(allowed)))
				message := make([]byte, packets)
				for i := range message {
					message[i] = byte(i)
				}
				answered := make(chan error, 1)
				go func() {
					_, err := s.Write(message)
					if err == nil {
						_, err = io.ReadAll(s)
					}
					answered <- errors.Join(err, s.Close())
				}()
				var line io.Reader = far
				if tc.isBuffered {
					line = bufio.NewReader(far)
				}
				for i := range tc.arrive {
					synctest.Sleep(packetTime)
					var packet [1]byte
					if _, err := line.Read(packet[:]); err != nil || packet[0] != byte(i) {
						t.Fatalf("packet %d: got %d, %v", i, packet[0], err)
					}
					progress.Store(new(time.Now()))
				}
				synctest.Sleep(tc.answer)
				errtest.Must(t, far.Close())
				if err := <-answered; !errors.Is(err, tc.want) {
					t.Errorf("got %v, want %v", err, tc.want)
				}
			})
		})
	}
}
