package transport

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// A leader repeats its commit index until the follower has taken all of it, and then sends nothing before its log grows.
func TestLeaderRests(t *testing.T) {
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	from.RestFor(time.Hour)
	from.Stored(9)
	var most atomic.Uint64
	follower := to.Pace(to, Pacing{Commits: most.Load})
	p, err := from.AppendEntriesPipeline("b", to.LocalAddr())
	errtest.Must(t, err)
	defer p.Close()
	repeat := func() (sent bool) {
		f, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 7, PrevLogEntry: 9, LeaderCommitIndex: 9}, &raft.AppendEntriesResponse{})
		if err != nil {
			t.Error(err)
		}
		return f != nil
	}
	for i, step := range []struct {
		takes    uint64
		needless bool
	}{{5, false}, {5, false}, {5, false}, {9, false}, {9, true}} {
		most.Store(step.takes)
		if !repeat() {
			t.Fatalf("message %d was not sent", i)
		}
		rpc := <-follower.Consumer()
		rpc.Respond(&raft.AppendEntriesResponse{Term: 7, Success: true}, nil)
		if got := (<-p.Consumer()).Response().NoRetryBackoff; got != step.needless {
			t.Fatalf("message %d was marked as needless: %t", i, got)
		}
	}
	sent := make(chan bool)
	go func() { sent <- repeat() }()
	from.Stored(10)
	if <-sent {
		t.Error("the leader repeated what the follower knows")
	}
}

func TestRestEnds(t *testing.T) {
	r := rest{limit: time.Millisecond, last: 9}
	if r.wait(9, nil) {
		t.Error("the log has not grown")
	}
}
