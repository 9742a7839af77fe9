package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Raft's library grants a pre-vote for a term that this node has already begun. On a slow disk, a candidate needs seconds to store its term and
// vote. Every node that asks meanwhile then stands in the same term, and the vote splits, often several times in a row.

// latePreVotes refuses pre-votes for the term that this node is in.
//
// It refuses each node only once for a term. A refusal does not tell the term to the other node, and this node's request for its vote may have
// been lost. That node would then ask for the same term for ever, although it may be the only one that can win.
type latePreVotes struct {
	refused sync.Map // maps each node's id to the last term that was refused to it
}

// review withdraws the grant in resp, if req is its sender's first request for the current term.
func (l *latePreVotes) review(req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse, current uint64) {
	if resp.Granted && req.Term == current {
		last, _ := l.refused.Swap(string(req.ID), current)
		resp.Granted = last == current
	}
}
