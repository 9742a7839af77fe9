package transport

import (
	"errors"

	"github.com/hashicorp/raft"
)

// Raft's leader sends from goroutines that may outlive its leadership, for example after a pause between retries. They combine
// the old term with the current log and commit index, which may already come from the next leader. A follower that does not know
// the next leader would accept such a message. It would commit entries that no majority has, or store entries of a later term
// than its current term and then reject its log at the next start. Raft raises its term before it accepts anything from a new
// leader. So a message is safe if the term is unchanged after the message was built.

// ErrDeposed is returned to Raft for a message whose sender is no longer the leader, because a later term has begun.
var ErrDeposed = errors.New("the sender no longer leads: it knows of a later term")

// KnowTerm sets the callback that returns this node's current Raft term, or 0 if the term is not known yet. The transport then does not
// send entries, heartbeats or snapshots of an earlier term. The callback must be safe for concurrent use.
func (t *Transport) KnowTerm(current func() uint64) { t.current.Store(&current) }

// currentTerm returns this node's current Raft term, or 0 if it is not known yet.
func (t *Transport) currentTerm() uint64 {
	if current := t.current.Load(); current != nil {
		return (*current)()
	}
	return 0
}

// deposed reports whether this node's current term is later than term.
func (t *Transport) deposed(term uint64) bool { return t.currentTerm() > term }

// fromDeposed reports whether a message refers to log entries of a later term than the sender's own term. The sender is then a deposed leader that has
// already received entries from a later leader. Accepting such a message would damage the log.
func fromDeposed(req *raft.AppendEntriesRequest) bool {
	n := len(req.Entries)
	return req.PrevLogTerm > req.Term || n > 0 && req.Entries[n-1].Term > req.Term
}
