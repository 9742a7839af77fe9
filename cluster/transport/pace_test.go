package transport

import (
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestPace has a node hear of a commit only as far as its state machine can take it, and neither ask for votes nor take leadership before it can lead.
func TestPace(t *testing.T) {
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	most := uint64(5)
	raftSees := to.Pace(to, Pacing{Commits: func() uint64 { return most }, MayLead: func() bool { return false }})
	heard := make(chan uint64, 1)
	for _, tc := range []struct{ most, told, before, last, want uint64 }{
		{5, 9, 9, 0, 5}, {5, 3, 9, 0, 3}, {0, 9, 9, 0, 0},
		{99, 9, 7, 0, 7}, {99, 9, 7, 8, 8}, {99, 9, 7, 12, 9}, // what this node has behind the leader's message may be of a former leader
	} {
		most = tc.most
		req := &raft.AppendEntriesRequest{Term: 7, LeaderCommitIndex: tc.told, PrevLogEntry: tc.before}
		for i := tc.before + 1; i <= tc.last; i++ {
			req.Entries = append(req.Entries, &raft.Log{Index: i, Term: 7})
		}
		go func() {
			rpc := <-raftSees.Consumer()
			heard <- rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex
			rpc.Respond(&raft.AppendEntriesResponse{Term: 7, Success: true}, nil)
		}()
		var resp raft.AppendEntriesResponse
		errtest.Must(t, from.AppendEntries("b", to.LocalAddr(), req, &resp))
		if got := <-heard; got != tc.want {
			t.Errorf("%+v: Raft hears of a commit up to %d", tc, got)
		}
	}
	var resp raft.RequestPreVoteResponse
	if err := raftSees.(raft.WithPreVote).RequestPreVote("a", from.LocalAddr(), &raft.RequestPreVoteRequest{Term: 7}, &resp); !errors.Is(err, ErrRestoring) {
		t.Errorf("pre-vote of a node that restores: %v, want %v", err, ErrRestoring)
	}
	if err := from.TimeoutNow("b", to.LocalAddr(), &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}); err == nil || !strings.Contains(err.Error(), ErrRestoring.Error()) {
		t.Errorf("leadership handed to a node that restores: %v, want %v", err, ErrRestoring)
	}
}
