package transport

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestPreVoteForTheCurrentTermIsRefusedOnce(t *testing.T) {
	from, to := newTestTransport(t, "c", "a"), newTestTransport(t, "c", "b")
	inbox := to.Pace(to, Pacing{}).Consumer()
	for i, tc := range []struct {
		asker          string
		asked, current uint64
		want           bool
	}{
		{"a", 8, 7, true},
		{"a", 8, 8, false},
		{"c", 8, 8, false},
		{"a", 8, 8, true}, // or a node that has missed the request for its vote could never stand
		{"a", 9, 8, true},
		{"a", 9, 9, false},
	} {
		to.KnowTerm(func() uint64 { return tc.current })
		go func() {
			rpc := <-inbox
			rpc.Respond(&raft.RequestPreVoteResponse{Term: tc.asked, Granted: true}, nil)
		}()
		var resp raft.RequestPreVoteResponse
		errtest.Must(t, from.RequestPreVote("b", to.LocalAddr(), &raft.RequestPreVoteRequest{ID: []byte(tc.asker), Term: tc.asked}, &resp))
		if resp.Granted != tc.want {
			t.Errorf("step %d, %+v: granted is %v", i, tc, resp.Granted)
		}
	}
}
