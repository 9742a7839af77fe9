package ingest

import (
	"maps"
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

// watchStarters has, for each agent, the session that continues the watch without a proof.
type watchStarters map[sourceAgent]watchStarter

type sourceAgent struct{ source, agent string }

type watchStarter struct {
	epoch uint64
	since binding.Time // of the session
	began time.Time    // when the agent first continued the watch
}

// limit returns the watch that counts for an agent's session. Between two proofs, only one session may continue the watch, and only for openLong.
// A later session of the same epoch goes on when it has sent a batch. Otherwise an agent that hangs, crashes or reconnects in a loop would keep
// the watch, although no new lease arrives.
func (s watchStarters) limit(l *localSession, agent string, w proof.Watch, now time.Time) proof.Watch {
	name := sourceAgent{l.session.Source, agent}
	if w == proof.Watching {
		delete(s, name)
	}
	if w != proof.Starting {
		return w
	}
	starter, exists := s[name]
	if !exists {
		starter = watchStarter{l.session.Epoch, l.since, now}
	}
	goesOn := starter.since == l.since || l.progress.stated.Load()
	if starter.epoch != l.session.Epoch || !goesOn || now.Sub(starter.began) >= openLong {
		return proof.NoWatch
	}
	s[name] = starter
	return w
}

// dropOld forgets agents that have gone, and those that have given their proofs to another leader.
func (s watchStarters) dropOld(now time.Time) {
	maps.DeleteFunc(s, func(_ sourceAgent, starter watchStarter) bool { return now.Sub(starter.began) > time.Hour })
}
