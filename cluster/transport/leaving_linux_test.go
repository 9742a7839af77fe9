package transport

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// dialRecorder passes on the connections that Raft's library dials.
type dialRecorder struct {
	*Layer
	conns chan net.Conn
}

func (d dialRecorder) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	c, err := d.Layer.Dial(to, timeout)
	d.conns <- c
	return c, err
}

func TestSenderOfASnapshotSeesItsProgress(t *testing.T) {
	const size = 1 << 20
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	dials := dialRecorder{newTestLayer(t, "c", "a"), make(chan net.Conn, 1)}
	errtest.Must(t, from.Close())
	from.NetworkTransport = raft.NewNetworkTransport(dials, maxPool, timeout, io.Discard)
	sent := make(chan error, 1)
	go func() {
		sent <- from.InstallSnapshot("b", to.LocalAddr(), &raft.InstallSnapshotRequest{Size: size}, &raft.InstallSnapshotResponse{}, strings.NewReader(strings.Repeat("x", size)))
	}()
	rpc := <-to.Consumer()
	_, err := io.Copy(io.Discard, rpc.Reader)
	errtest.Must(t, err)
	if s, ok := (<-dials.conns).(*leavingSnapshot); ok {
		waittest.Until(t, "the snapshot is acknowledged", func() bool { return s.acknowledged() >= size })
	} else {
		t.Error("the snapshot has a connection with a fixed deadline")
	}
	rpc.Respond(&raft.InstallSnapshotResponse{Success: true}, nil)
	errtest.Must(t, <-sent)
}
