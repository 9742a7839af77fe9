package transport

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestRaftConnectionKnowsItsProgress: the kernel tells how long a real socket has been idle, and a peer that never answers is still given up.
func TestRaftConnectionKnowsItsProgress(t *testing.T) {
	from, to := newTestLayer(t, "c", "a"), newTestTransport(t, "c", "b")
	c, err := from.Dial(target("b", to.LocalAddr()), timeout)
	errtest.Must(t, err)
	defer c.Close()
	s, ok := c.(*dialed).socket.(*patientSocket)
	if !ok {
		t.Fatal("the connection has fixed deadlines")
	}
	errtest.Must(t, c.SetDeadline(time.Now().Add(50*time.Millisecond)))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("got %v, want a timeout", err)
	}
	if idle, known := s.idle(); !known || idle == 0 {
		t.Errorf("idle for %v, known: %v", idle, known)
	}
}
