package leader

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/fsm"
)

// ChangeDocument stores the next version of a document, and waits until every ready member has it in force. cluster.Node.ChangeDocument has
// the details.
func (l *Leader) ChangeDocument(ctx context.Context, kind fsm.DocumentKind, author string, change func(fsm.Document) ([]byte, error)) (fsm.Document, error) {
	d, err := l.storeDocument(ctx, kind, author, change)
	if err != nil {
		return fsm.Document{}, err
	}
	if err := l.awaitMembers(ctx, kind, d.Version); err != nil {
		return fsm.Document{}, fmt.Errorf("version %d is stored, but not yet in force on every node: %w", d.Version, err)
	}
	return d, nil
}

func (l *Leader) storeDocument(ctx context.Context, kind fsm.DocumentKind, author string, change func(fsm.Document) ([]byte, error)) (fsm.Document, error) {
	select {
	case l.editing <- struct{}{}:
		defer func() { <-l.editing }()
	case <-ctx.Done():
		return fsm.Document{}, fmt.Errorf("wait for another change: %w", context.Cause(ctx))
	}
	// The leader must be at the stage "ready". Before that stage, the format level of a new cluster may be below fsm.FloorLevel.
	if err := l.leads(l.current.Load(), ready); err != nil {
		return fsm.Document{}, err
	}
	// A deposed leader must not answer "nothing to change" from an old copy. Only Raft is asked: reads may be held for agents.
	if _, err := l.commit(ctx, fsm.AppendTick(nil, 0)); err != nil {
		return fsm.Document{}, err
	}
	if err := l.documents.Wait(ctx); err != nil { // the change before may have revoked this caller
		return fsm.Document{}, err
	}
	old := l.documents.Newest(kind)
	data, err := change(old)
	if err != nil || data == nil {
		return old, err
	}
	author = strings.ToValidUTF8(author[:min(len(author), fsm.MaxAuthor)], "")
	entry, err := fsm.AppendDocument(nil, kind, fsm.Document{Version: old.Version + 1, Author: author, Data: data})
	if err != nil {
		return fsm.Document{}, err
	}
	if _, err := l.commit(ctx, entry); err != nil {
		return fsm.Document{}, err
	}
	return l.documents.Newest(kind), nil
}

// memberPause is how long the leader waits before it asks members again which documents they have in force.
const memberPause = 10 * time.Millisecond

// awaitMembers waits until each member has a version of a document in force, or is not ready. A member that does not answer may be cut
// off and still count itself ready. It is awaited until gossip has given it up, or its last confirmation is too old.
func (l *Leader) awaitMembers(ctx context.Context, kind fsm.DocumentKind, version uint64) error {
	stale := l.replica.Instant() + l.cfg.FreshFor
	done := map[string]bool{}
	for {
		waiting := slices.DeleteFunc(l.replica.Members(), func(m contract.Member) bool { return done[m.ID] })
		asking, cancel := context.WithCancel(ctx)
		needed, peers := map[string]bool{}, l.replica.Gossiped()
		for _, m := range waiting {
			if long, revoked := l.replica.RevokedFor(m); revoked && long > l.cfg.IsolatedWithin {
				continue // it has found itself isolated by now
			}
			if m.Gossip != membership.Dead && m.Gossip != membership.Left && !peers[m.ID].Stopping {
				needed[m.ID] = true
			}
		}
		behind := false
		for d := range l.survey.DescribeAll(asking, waiting) {
			done[d.Member.ID] = d.Documents[kind] >= version || !d.Ready
			behind = behind || !done[d.Member.ID]
			if delete(needed, d.Member.ID); len(needed) == 0 {
				break
			}
		}
		cancel()
		if !behind && (len(needed) == 0 || l.replica.Instant() > stale) {
			return nil
		}
		if !routine.Pause(ctx, memberPause) {
			return context.Cause(ctx)
		}
	}
}
