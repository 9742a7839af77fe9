package transport

import (
	"errors"

	"github.com/hashicorp/raft"
)

// Raft's leader sends from goroutines that may run longer than it leads, for example after a pause between two attempts. They put the old
// term on whatever the log and the commit index are by then, and those may be the successor's. A follower that has not heard of the
// successor would accept that. It would commit entries that no majority has, or store entries of a later term than its own, and refuse its
// log at the next start. Raft raises its term before it takes anything from a successor. So a message is sound if the term is still the
// same after the message was made.

// ErrDeposed is what Raft gets for a message of a leader whose term is over.
var ErrDeposed = errors.New("the sender no longer leads: it knows of a later term")

// KnowTerm gives the transport a function that returns this node's Raft term; 0 if it is not known yet. Entries, heartbeats and snapshots
// of an earlier term are then not sent. current is called from many goroutines.
func (t *Transport) KnowTerm(current func() uint64) { t.current.Store(&current) }

// deposed reports whether this node knows of a later term than that of a message.
func (t *Transport) deposed(term uint64) bool {
	current := t.current.Load()
	return current != nil && (*current)() > term
}

// fromDeposed reports whether a message shows that its sender has entries of its successor. Nodes of older versions send such messages.
func fromDeposed(req *raft.AppendEntriesRequest) bool {
	n := len(req.Entries)
	return req.PrevLogTerm > req.Term || n > 0 && req.Entries[n-1].Term > req.Term
}
