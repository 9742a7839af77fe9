package cluster

import (
	"context"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Propose writes the cluster time into an entry encoded by package fsm, and queues the entry for the log. It returns without waiting for the
// commit; entries proposed from one goroutine stay in order. The node takes ownership of the slice entry: the caller must not use the slice
// again. Propose blocks while the limit Config.MaxInFlight is reached, and while a newly started leader does not know cluster time.
//
// Errors: ErrNotLeader, ErrBusy, ErrInvalid, ErrNotRunning, or the error of ctx. After any of them the entry is certainly not in the log.
func (n *Node) Propose(ctx context.Context, entry []byte) (*Pending, error) {
	return n.leader.Propose(ctx, entry)
}

// Admit waits until the nodes have room for an entry with so many changes, so that reads never wait long for what is committed. Entries of a
// backlog, such as a resync, take turns, and delay no others. The caller then calls Propose, and must call proposed once: with the proposal, or
// with nil if there is none.
//
// Errors: ErrNotLeader, ErrNotRunning, or the error of ctx.
func (n *Node) Admit(ctx context.Context, changes int, backlog bool) (proposed func(*Pending), err error) {
	return n.leader.Admit(ctx, changes, backlog)
}

// IsLeader reports whether this node is the leader and accepts proposals.
func (n *Node) IsLeader() bool { return n.leader.Accepting() == nil }

// AwaitsNews reports whether this node is a leader that must not end leases yet. There are two reasons: the leader does not know cluster time
// yet, or, after an outage, agents may still have lease renewals (the "news") to report. While AwaitsNews returns true, the caller must not
// propose ticks that end leases.
func (n *Node) AwaitsNews() bool { return n.leader.Awaits() }

// LeaderTime returns the cluster time that a log entry would get now. Unlike Now, it does not lag behind after an outage. It is 0 unless this
// node leads, and knows the time.
func (n *Node) LeaderTime() binding.Time { return n.leader.Time() }

// Document returns the newest version of a document that this node has applied. A document is versioned data that operators set for the whole
// cluster, such as the policy. The argument kind selects the document.
func (n *Node) Document(kind fsm.DocumentKind) fsm.Document { return n.documents.Newest(kind) }

// EnforceDocument sets the callback that activates a document of the given kind on this node. A document is versioned data that operators set
// for the whole cluster, such as the policy. EnforceDocument must be called before Run.
//
// The callback is called for each newer version, from one goroutine; versions that follow each other quickly may be skipped. While the log is
// replayed, the callback may get old versions. A node that starts or catches up is not ready until the callback has returned for the newest
// version. If the callback fails, the error is logged and the node continues: otherwise one bad document would stop all nodes.
func (n *Node) EnforceDocument(kind fsm.DocumentKind, enforce func(fsm.Document) error) {
	n.documents.Register(kind, enforce)
}

// ChangeDocument updates a document, such as the policy. It passes the newest version to the callback "change", and stores the callback's
// result as the next version. This node must be the leader. If the callback returns nil data, the document stays unchanged. ChangeDocument
// returns the document once every ready member has activated it.
//
// Errors: the callback's error; ErrNotLeader, ErrBusy, ErrUnknown, binding.ErrInvalid, or the error of ctx.
func (n *Node) ChangeDocument(ctx context.Context, kind fsm.DocumentKind, author string, change func(fsm.Document) ([]byte, error)) (fsm.Document, error) {
	return n.leader.ChangeDocument(ctx, kind, author, change)
}
