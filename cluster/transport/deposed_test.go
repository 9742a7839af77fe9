package transport

import (
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestNothingIsSentForATermThatIsOver tries each way by which a leader sends its log.
func TestNothingIsSentForATermThatIsOver(t *testing.T) {
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	answer(t, to)
	from.KnowTerm(func() uint64 { return 7 })
	p, err := from.AppendEntriesPipeline("b", to.LocalAddr())
	errtest.Must(t, err)
	defer p.Close()
	for term, want := range map[uint64]error{6: ErrDeposed, 7: nil} {
		if err := from.AppendEntries("b", to.LocalAddr(), &raft.AppendEntriesRequest{Term: term}, &raft.AppendEntriesResponse{}); !errors.Is(err, want) {
			t.Errorf("entries of term %d: %v, want %v", term, err, want)
		}
		if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: term}, &raft.AppendEntriesResponse{}); !errors.Is(err, want) {
			t.Errorf("entries of term %d in a pipeline: %v, want %v", term, err, want)
		}
	}
	err = from.InstallSnapshot("b", to.LocalAddr(), &raft.InstallSnapshotRequest{Term: 6}, &raft.InstallSnapshotResponse{}, strings.NewReader(""))
	if !errors.Is(err, ErrDeposed) {
		t.Errorf("a snapshot of term 6: %v, want %v", err, ErrDeposed)
	}
}

// TestEntriesOfASuccessorAreRefused: the sender does not check its term, like a node of an older version.
func TestEntriesOfASuccessorAreRefused(t *testing.T) {
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	raftSees := to.Pace(to, Pacing{Commits: func() uint64 { return 0 }})
	for _, tc := range []struct {
		before, last uint64 // terms
		refused      bool
	}{{6, 7, false}, {7, 7, false}, {7, 8, true}, {8, 0, true}} {
		req := &raft.AppendEntriesRequest{Term: 7, PrevLogEntry: 1, PrevLogTerm: tc.before}
		if tc.last != 0 {
			req.Entries = []*raft.Log{{Index: 2, Term: tc.before}, {Index: 3, Term: tc.last}}
		}
		sent := make(chan error, 1)
		go func() { sent <- from.AppendEntries("b", to.LocalAddr(), req, &raft.AppendEntriesResponse{}) }()
		select {
		case rpc := <-raftSees.Consumer():
			rpc.Respond(&raft.AppendEntriesResponse{Term: 7, Success: true}, nil)
			if err := <-sent; tc.refused || err != nil {
				t.Errorf("%+v: Raft gets the message, the sender %v", tc, err)
			}
		case err := <-sent:
			if !tc.refused || err == nil || err.Error() != ErrDeposed.Error() {
				t.Errorf("%+v: Raft does not get the message, the sender %v", tc, err)
			}
		}
	}
}
