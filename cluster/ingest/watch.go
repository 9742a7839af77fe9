package ingest

import (
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// heardWithin is how long after its last message an agent still counts as working. The leader sends each agent a Look request once a second.
const heardWithin = 2 * time.Second

// isServerDown reports whether an agent says that its DHCP server has stopped, or cannot be read.
func isServerDown(r *ingestv1.Report) bool {
	return away(r) || slices.ContainsFunc(r.GetProblems(), func(p *ingestv1.Problem) bool { return p.GetCode() == ingestv1.ProblemUnreadable })
}

// describeWatch sets two fields of the session's record r. Watch says whether the agent follows its server's changes at present. Unwritten is set if that
// server runs without writing its lease file.
func (l *localSession) describeWatch(v *store.View, r *proof.Record) {
	k := &l.looks
	k.mu.Lock()
	answeredAt, provedAt, unwritten := k.answeredAt, k.provedAt, !k.unwrittenAt.IsZero()
	k.mu.Unlock()
	if unwritten {
		r.Unwritten = l.session.Epoch
	}
	// A recent batch also shows that the agent works. A busy agent may answer a Look request late, because it first waits until the cluster has
	// acknowledged the changes that it has found.
	lastBatch := time.Unix(0, l.progress.last.Load())
	isHeard := min(time.Since(answeredAt), time.Since(lastBatch)) < heardWithin
	isResyncing := !v.HasBegun(l.session.Source, l.session.Epoch) || v.Stating(l.session.Source, l.session.Epoch, openLong)
	proves := isHeard && !provedAt.IsZero() && provedAt.Equal(answeredAt)
	isAssumed := !k.takes && r.Complete != 0
	switch isDown := l.serverIsDown.Load(); {
	case isDown && r.Partner == proof.Apart: // not watching: the stopped server's file is complete, but the partner gives leases that this agent does not see
	case isDown && r.Polls: // not watching: an agent that polls a stopped server only repeats its last proof
	case proves, isAssumed:
		r.Watch = proof.Watching
	case isHeard && !isDown && (isResyncing || answeredAt.IsZero()):
		r.Watch = proof.Starting
	}
}

// watchStarters has, for each source, the session that continues its watch without a proof.
type watchStarters map[string]watchStarter

type watchStarter struct {
	epoch uint64
	since binding.Time
}

// limit returns the watch that counts for a session. Between two proofs, only one session may continue a watch. A later session of the same process takes
// its place when it has sent a batch. Otherwise an agent that crashes or reconnects in a loop would keep the watch, although no new lease arrives.
func (s watchStarters) limit(l *localSession, w proof.Watch) proof.Watch {
	source, own := l.session.Source, watchStarter{l.session.Epoch, l.since}
	starter, exists := s[source]
	takesOver := starter.epoch == own.epoch && l.progress.stated.Load()
	mayContinue := !exists || takesOver
	switch {
	case w == proof.Watching:
		delete(s, source)
	case w == proof.Starting && mayContinue:
		s[source] = own
	case starter != own:
		return proof.NoWatch
	}
	return w
}
