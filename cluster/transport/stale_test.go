package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

// An idle connection that the other node has closed, as in a restart, costs no vote.
func TestVotesPassStaleConnections(t *testing.T) {
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	go func() {
		for range 2 {
			rpc := <-to.Consumer()
			rpc.Respond(&raft.RequestVoteResponse{Granted: true}, nil)
		}
	}()
	for i := range 2 {
		var resp raft.RequestVoteResponse
		if err := from.RequestVote("b", to.LocalAddr(), &raft.RequestVoteRequest{Term: 7}, &resp); err != nil || !resp.Granted {
			t.Fatalf("vote %d: granted %t, %v", i, resp.Granted, err)
		}
		to.HangUp()
	}
}
