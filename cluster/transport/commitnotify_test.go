package transport

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestCommitNotifierSendsCommits notifies a follower of one commit after the other, until it refuses one, or is idle.
func TestCommitNotifierSendsCommits(t *testing.T) {
	to, busy := newTestTransport(t, "c", "b"), newTestTransport(t, "c", "c")
	var committed atomic.Uint64
	committed.Store(10)
	h, err := NewCommitNotifier(Leader{Cluster: "c", ID: "a", Address: "a:1/a:2/name", Term: 7}, committed.Load, nil, slog.New(slog.DiscardHandler), hclog.NewNullLogger())
	errtest.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- h.Run(ctx) }()
	nextOf := func(to *Transport, success bool) *raft.AppendEntriesRequest {
		t.Helper()
		select {
		case rpc := <-to.Consumer():
			rpc.Respond(&raft.AppendEntriesResponse{Term: 7, Success: success}, nil)
			return rpc.Command.(*raft.AppendEntriesRequest)
		case <-time.After(30 * time.Second):
			t.Fatal("the follower was told nothing")
			return nil
		}
	}
	next := func(success bool) *raft.AppendEntriesRequest { return nextOf(to, success) }
	h.Follow("b", to.LocalAddr(), 9, false) // lacks too much
	h.Notify()
	h.Follow("b", to.LocalAddr(), 10, false)
	r := next(true)
	if r.LeaderCommitIndex != 10 || r.PrevLogEntry != 10 || r.PrevLogTerm != 7 || r.Term != 7 || len(r.Entries) != 0 ||
		string(r.ID) != "a" || string(r.Addr) != "a:1/a:2/name" {
		t.Errorf("the follower was told %+v", r)
	}
	committed.Store(12)
	h.Notify()
	if r := next(false); r.LeaderCommitIndex != 12 {
		t.Errorf("the follower was told of %d, want 12", r.LeaderCommitIndex)
	}
	for told := true; told; { // until the refusal has arrived
		h.mu.Lock()
		_, told = h.followers["b"]
		h.mu.Unlock()
	}
	committed.Store(13)
	h.Notify()
	committed.Store(14)
	h.Follow("b", to.LocalAddr(), 14, false)
	if r := next(true); r.LeaderCommitIndex != 14 {
		t.Errorf("the follower was told of %d after it had refused, want 14", r.LeaderCommitIndex)
	}
	h.Follow("b", to.LocalAddr(), 14, true)
	committed.Store(15)
	h.Follow("c", busy.LocalAddr(), 15, false)
	nextOf(busy, false) // so the CommitNotifier has seen this commit
	committed.Store(16)
	h.Follow("b", to.LocalAddr(), 16, true)
	if r := next(true); r.LeaderCommitIndex != 16 {
		t.Errorf("the idle follower was told of %d, want only 16, when it asked", r.LeaderCommitIndex)
	}
	h.Follow("b", to.LocalAddr(), 1, false) // it is known, so its log does not matter
	committed.Store(17)
	h.Notify()
	if r := next(true); r.LeaderCommitIndex != 17 {
		t.Errorf("the follower that has a reader again was told of %d, want 17", r.LeaderCommitIndex)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
