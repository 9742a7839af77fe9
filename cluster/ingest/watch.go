package ingest

import (
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// heardWithin is how long after its last message an agent counts as working. It is asked for a look once a second.
const heardWithin = 2 * time.Second

// isServerDown reports whether an agent says that its DHCP server has stopped, or cannot be read.
func isServerDown(r *ingestv1.Report) bool {
	return away(r) || slices.ContainsFunc(r.GetProblems(), func(p *ingestv1.Problem) bool { return p.GetCode() == ingestv1.ProblemUnreadable })
}

// describeWatch adds to the session's record whether its agent follows the server now, and whether that server writes its lease file.
func (l *localSession) describeWatch(v *store.View, r *proof.Record) {
	k := &l.looks
	k.mu.Lock()
	answeredAt, provedAt, unwritten := k.answeredAt, k.provedAt, !k.unwrittenAt.IsZero()
	k.mu.Unlock()
	if unwritten {
		r.Unwritten = l.session.Epoch
	}
	// An agent answers a look only when the cluster has acknowledged what it has found. Until then its batches show that it works.
	lastBatch := time.Unix(0, l.progress.last.Load())
	isHeard := min(time.Since(answeredAt), time.Since(lastBatch)) < heardWithin
	isResyncing := !v.HasBegun(l.session.Source, l.session.Epoch) || v.Stating(l.session.Source, l.session.Epoch, openLong)
	proves := isHeard && !provedAt.IsZero() && provedAt.Equal(answeredAt)
	isAssumed := !k.takes && r.Complete != 0
	switch isDown := l.serverIsDown.Load(); {
	case isDown && r.Partner == proof.Apart: // its file is complete, but only its partner gives leases
	case isDown && r.Polls: // it only repeats its last proof
	case proves, isAssumed:
		r.Watch = proof.Watching
	case isHeard && !isDown && (isResyncing || answeredAt.IsZero()):
		r.Watch = proof.Starting
	}
}
