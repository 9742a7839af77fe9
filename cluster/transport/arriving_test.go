package transport

import (
	"io"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestProgressOfASnapshotLastsUntilItIsInstalled(t *testing.T) {
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	inbox := to.Pace(to, Pacing{}).Consumer()
	want := func(wantRead, wantSize int64) {
		t.Helper()
		if read, size := to.Arriving(); read != wantRead || size != wantSize {
			t.Errorf("%d of %d octets, want %d of %d", read, size, wantRead, wantSize)
		}
	}
	sent := make(chan error, 1)
	go func() {
		sent <- from.InstallSnapshot("b", to.LocalAddr(), &raft.InstallSnapshotRequest{Size: 10}, &raft.InstallSnapshotResponse{}, strings.NewReader("abcdefghij"))
	}()
	rpc := <-inbox
	want(0, 0)
	_, _ = rpc.Reader.Read(make([]byte, 3)) // the next line checks how much was read
	want(3, 10)
	_, _ = io.Copy(io.Discard, rpc.Reader)
	want(10, 10)
	rpc.Respond(&raft.InstallSnapshotResponse{}, nil)
	errtest.Must(t, <-sent)
	want(0, 0)
}
