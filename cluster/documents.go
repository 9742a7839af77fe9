package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/fsm"
)

// documentStore is a state machine that keeps documents: *fsm.FSM.
type documentStore interface {
	Document(fsm.DocumentKind) fsm.Document
	DocumentsChanged() <-chan struct{}
}

// enforcer puts replicated documents in force on a node. That may take a while, so it does not run on the goroutine that applies the log.
type enforcer struct {
	store   documentStore // nil if the state machine keeps no documents
	enforce [fsm.DocumentKinds]func(fsm.Document) error
	inForce [fsm.DocumentKinds]atomic.Uint64 // the version in force, for each kind
	done    *broadcast
	editing chan struct{} // full while this node, as leader, changes a document
}

func newEnforcer(sm StateMachine) *enforcer {
	store, _ := sm.(documentStore)
	return &enforcer{store: store, done: newBroadcast(), editing: make(chan struct{}, 1)}
}

// Document returns the newest version of a document that this node has applied. A document is versioned data that operators set for the whole
// cluster, such as the policy. The argument kind selects the document.
func (n *Node) Document(kind fsm.DocumentKind) fsm.Document {
	if n.documents.store == nil {
		return fsm.Document{}
	}
	return n.documents.store.Document(kind)
}

// EnforceDocument sets the callback that activates a document of the given kind on this node. A document is versioned data that operators set
// for the whole cluster, such as the policy. EnforceDocument must be called before Run.
//
// The callback is called for each newer version, from one goroutine; versions that follow each other quickly may be skipped. While the log is
// replayed, the callback may get old versions. A node that starts or catches up is not ready until the callback has returned for the newest
// version. If the callback fails, the error is logged and the node continues: otherwise one bad document would stop all nodes.
func (n *Node) EnforceDocument(kind fsm.DocumentKind, enforce func(fsm.Document) error) {
	n.documents.enforce[kind] = enforce
}

// enforceDocuments puts each new document in force until ctx ends.
func (n *Node) enforceDocuments(ctx context.Context) {
	e := n.documents
	for e.store != nil {
		changed := e.store.DocumentsChanged()
		for kind := range fsm.DocumentKinds {
			d := e.store.Document(kind)
			if d.Version == e.inForce[kind].Load() {
				continue
			}
			if e.enforce[kind] != nil {
				if err := e.enforce[kind](d); err != nil {
					n.log.Error("cannot put a change of the cluster's rules in force", "version", d.Version, "error", err)
				}
			}
			e.inForce[kind].Store(d.Version)
			e.done.notify()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// documentsInForce reports whether all documents that this node has applied are in force, and no others.
func (n *Node) documentsInForce() bool {
	for kind := range fsm.DocumentKinds {
		if n.documents.inForce[kind].Load() < n.Document(kind).Version {
			return false
		}
	}
	return !n.alone.assumes.Load()
}

// awaitDocuments waits until all documents that this node had applied before the call are in force.
func (n *Node) awaitDocuments(ctx context.Context) error {
	for kind := range fsm.DocumentKinds {
		for version := n.Document(kind).Version; ; {
			done := n.documents.done.wait()
			if n.documents.inForce[kind].Load() >= version {
				break
			}
			select {
			case <-done:
			case <-ctx.Done():
				return fmt.Errorf("wait until the cluster's rules are in force: %w", context.Cause(ctx))
			}
		}
	}
	return nil
}

// ChangeDocument updates a document, such as the policy. It passes the newest version to the callback "change", and stores the callback's
// result as the next version. This node must be the leader. If the callback returns nil data, the document stays unchanged. ChangeDocument
// returns the document once every ready member has activated it.
//
// Errors: the callback's error; ErrTooOld, which names the members to upgrade; ErrNotLeader, ErrBusy, ErrUnknown, binding.ErrInvalid, or the
// error of ctx.
func (n *Node) ChangeDocument(ctx context.Context, kind fsm.DocumentKind, author string, change func(fsm.Document) ([]byte, error)) (fsm.Document, error) {
	d, err := n.storeDocument(ctx, kind, author, change)
	if err != nil {
		return fsm.Document{}, err
	}
	if err := n.awaitMembers(ctx, kind, d.Version); err != nil {
		return fsm.Document{}, fmt.Errorf("version %d is stored, but not yet in force on every node: %w", d.Version, err)
	}
	return d, nil
}

func (n *Node) storeDocument(ctx context.Context, kind fsm.DocumentKind, author string, change func(fsm.Document) ([]byte, error)) (fsm.Document, error) {
	if err := n.awaitDocumentLevel(ctx); err != nil {
		return fsm.Document{}, err
	}
	select {
	case n.documents.editing <- struct{}{}:
		defer func() { <-n.documents.editing }()
	case <-ctx.Done():
		return fsm.Document{}, fmt.Errorf("wait for another change: %w", context.Cause(ctx))
	}
	// A deposed leader must not answer "nothing to change" from an old copy. Only Raft is asked: reads may be held for agents.
	if _, err := n.proposeAndWait(ctx, fsm.AppendTick(nil, 0)); err != nil {
		return fsm.Document{}, err
	}
	if err := n.awaitDocuments(ctx); err != nil { // the change before may have revoked this caller
		return fsm.Document{}, err
	}
	old := n.Document(kind)
	data, err := change(old)
	if err != nil || data == nil {
		return old, err
	}
	author = strings.ToValidUTF8(author[:min(len(author), fsm.MaxAuthor)], "")
	entry, err := fsm.AppendDocument(nil, kind, fsm.Document{Version: old.Version + 1, Author: author, Data: data})
	if err != nil {
		return fsm.Document{}, err
	}
	if _, err := n.proposeAndWait(ctx, entry); err != nil {
		return fsm.Document{}, err
	}
	return n.Document(kind), nil
}

// awaitDocumentLevel waits until the format level for documents is active. If some members cannot read that level, the error names them.
func (n *Node) awaitDocumentLevel(ctx context.Context) error {
	for n.sm.Level() < fsm.DocumentLevel {
		if err := n.leading(); err != nil {
			return err
		}
		var steps []string
		members, reads := n.Members(), map[string]uint32{}
		for d := range n.describeAll(ctx, members) {
			reads[d.Member.ID] = reportedLevel(d.MaxLevel)
		}
		for _, m := range members {
			if level, answers := reads[m.ID]; !answers {
				steps = append(steps, fmt.Sprintf("start or remove %s, which does not answer", m.Name))
			} else if level < fsm.DocumentLevel {
				steps = append(steps, "upgrade "+m.Name)
			}
		}
		if len(steps) > 0 {
			return fmt.Errorf("%w: this needs format level %d, and the cluster is at level %d: %s",
				ErrTooOld, fsm.DocumentLevel, n.sm.Level(), strings.Join(steps, "; "))
		}
		if !pause(ctx, retryPause) {
			return fmt.Errorf("wait for format level %d: %w", fsm.DocumentLevel, context.Cause(ctx))
		}
	}
	return nil
}

// memberPause is how long the leader waits before it asks members again which documents they have in force.
const memberPause = 10 * time.Millisecond

// awaitMembers waits until each member has a version of a document in force, or is not ready. A member that does not answer may be cut
// off and still count itself ready. It is awaited until gossip has given it up, or its last proof of freshness is too old.
func (n *Node) awaitMembers(ctx context.Context, kind fsm.DocumentKind, version uint64) error {
	stale := n.instant() + n.readyStaleness()
	done := map[string]bool{}
	for {
		waiting := slices.DeleteFunc(n.Members(), func(m Member) bool { return done[m.ID] })
		asking, cancel := context.WithCancel(ctx)
		needed, peers := map[string]bool{}, n.peers()
		for _, m := range waiting {
			if long, revoked := n.revokedFor(m); revoked && long > 2*(n.cfg.HeartbeatTimeout+reachTimeout) {
				continue // it has found itself isolated by now: see checkIsolation
			}
			if m.Gossip != membership.Dead && m.Gossip != membership.Left && !peers[m.ID].Stopping {
				needed[m.ID] = true
			}
		}
		behind := false
		for d := range n.describeAll(asking, waiting) {
			done[d.Member.ID] = d.Documents[kind] >= version || !d.Ready
			behind = behind || !done[d.Member.ID]
			if delete(needed, d.Member.ID); len(needed) == 0 {
				break
			}
		}
		cancel()
		if !behind && (len(needed) == 0 || n.instant() > stale) {
			return nil
		}
		if !pause(ctx, memberPause) {
			return context.Cause(ctx)
		}
	}
}
