package leader

import (
	"time"

	"github.com/leasehold/leasehold/cluster/internal/clustertime"
	"github.com/leasehold/leasehold/fsm/binding"
)

// subject is what a new leader waits for, before it ends leases and confirms reads. Within one term, the subject changes only along these arrows:
//
//	theClock ──► theList ────► nothing    after an outage
//	theClock ──► theAgents ──► nothing    after a restore or a recovery
//	theClock ──► nothing                  after an ordinary election
type subject uint8

const (
	nothing   subject = iota
	theClock          // the leader has restarted, and too few members have told it the time
	theList           // the log does not say yet which sources may have kept leases during the outage: see list.go
	theAgents         // the agents have not reported everything, and their time is not up: see agents.go
)

// awaited is what a term still waits for. The zero value is nothing.
type awaited struct {
	what      subject
	outageEnd binding.Time // with theList
	agents    *agentWait   // with theAgents
}

// shortestOutage is the time without a leader after which agents pause between their attempts. An ordinary election is shorter.
const shortestOutage = 3 * time.Second

// toAwait decides what a new leader waits for once it knows the time. now is that time, at the instant at. restarted says that the leader has
// not carried the time itself: wrong wall clocks may then hide an outage.
func (s *sources) toAwait(now binding.Time, at time.Duration, restarted bool) awaited {
	switch revived := s.revived(); {
	case len(revived) > 0:
		return s.toAwaitOfAgents(now, at, revived)
	case (restarted || now.Sub(s.lastEnded()) >= shortestOutage) && len(s.toList(now)) > 0:
		return awaited{what: theList, outageEnd: now}
	}
	return awaited{}
}

// begin sets the term's clock, and ends the wait for it.
func (t *term) begin(start clustertime.Start) {
	var next awaited
	if t.feeders != nil { // decided first: the next tick with the new time would hide how long there was no leader
		next = t.sources.toAwait(start.Time, t.replica.Instant(), t.time.Carried() == 0)
	}
	t.clock.Set(start)
	t.awaited.Store(&next)
	if w := next.agents; w != nil {
		t.log.Warn("no node answers relays until the agents of some sources have reported everything", "because", w.why, "leases", w.leases,
			"for_agents_to_connect", w.toConnect(w.ranOut), "then_at_most", t.cfg.AwaitNews)
	}
}

// awaits returns what the term still waits for. A nil term waits for nothing.
func (t *term) awaits() awaited {
	if t == nil {
		return awaited{}
	}
	return *t.awaited.Load()
}

// endWait lets the term end leases and confirm reads.
func (t *term) endWait() {
	t.awaited.Store(&awaited{})
	t.replica.Notify()
}

// Awaits reports whether this node is a leader that still waits for something, and so must not end leases.
func (l *Leader) Awaits() bool { return l.current.Load().awaits().what != nothing }

// HoldsReads returns why this node, as leader, confirms no reads until the agents have reported. Otherwise it returns "".
func (l *Leader) HoldsReads() string {
	if w := l.current.Load().awaits().agents; w != nil {
		return w.why
	}
	return ""
}

// AwaitsAgents reports whether agents or other feeders that the leader waits for still have time to connect.
func (l *Leader) AwaitsAgents() bool {
	w := l.current.Load().awaits().agents
	return w != nil && l.replica.Instant()-w.began < w.toConnect(w.ranOut) || l.sources.listsPrograms(l.time.Now())
}

// feeds reports whether a feeder of the source is connected, and whether its feeders have delivered everything.
func (l *Leader) feeds(source string) (connected, current bool) {
	return l.feeders(source, l.AwaitsAgents())
}
