package feed

import (
	"slices"
	"sync"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Status is the state of an agent, for the operator and for metrics.
type Status struct {
	Node       string        // address of the node to which the agent is connected; empty: there is no session
	Lag        time.Duration // age of the oldest unacknowledged change; 0 if there is none
	LastChange time.Time     // when the source sent its newest change; zero: never
	LastResync time.Time     // when the cluster last acknowledged the end of a resync; zero: never
	Condition  Condition     // the source's condition, at most a second old; zero if the source does not implement Reporter
}

// agentStatus holds the data of Status for several goroutines, and notifies watchers of changes.
type agentStatus struct {
	mu           sync.Mutex
	window       *window // the window of the current epoch; nil before the first epoch and after the last
	node         string
	dialedNode   string // the address of the node that the agent is connected to, or is trying to reach
	sessionError string // why there is no session
	resynced     bool   // whether a resync of the present epoch is acknowledged
	noResync     bool   // whether the source never sends resyncs, only changes
	behind       bool   // whether the source has failed, and no resync was acknowledged since
	lastChange   time.Time
	lastResync   time.Time
	firstResync  time.Time
	sawChanges   bool      // whether the source has sent any change of a lease beyond its first resync
	condition    Condition // the source's condition at the last poll
	changed      chan struct{}

	due chan struct{} // capacity 1: signalled when a report is to be sent
}

// notify wakes the watchers of the status. The caller holds mu.
func (s *agentStatus) notify() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// watch returns a channel that is closed at the next change of the agent's status.
func (s *agentStatus) watch() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// begin records the window of a new epoch. A nil window means that the epoch has ended.
func (s *agentStatus) begin(w *window) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.window, s.resynced = w, false
	s.notify()
}

// connecting records the address of the node that the agent is trying to reach.
func (s *agentStatus) connecting(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dialedNode = node
}

// connectingTo returns the address of the node that the agent is trying to reach, or "" while it has a session.
func (s *agentStatus) connectingTo() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node != "" {
		return ""
	}
	return s.dialedNode
}

// connected records that the agent has a session with a node.
func (s *agentStatus) connected(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.node, s.sessionError = node, ""
	s.notify()
}

// disconnected records why the session has ended or could not be opened.
func (s *agentStatus) disconnected(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.node == "" && s.sessionError != "" // repeated failures do not wake the watchers
	s.node = ""
	if err != nil {
		s.sessionError = trimGRPCPrefix(err.Error())
	}
	if !known {
		s.notify()
	}
}

// recordChange records the time of the source's newest change.
func (s *agentStatus) recordChange(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastChange = at
}

// recordLeaseChange records that the source has sent a lease outside a resync.
func (s *agentStatus) recordLeaseChange() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sawChanges = true
}

// recordStored records that a batch has changed leases in the cluster. It is needed because some sources send changes only in resyncs.
func (s *agentStatus) recordStored() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sawChanges = s.sawChanges || !s.firstResync.IsZero()
}

// unchangedSince returns the time when the first resync ended. It returns the zero time if the source has sent anything new since then.
func (s *agentStatus) unchangedSince() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sawChanges {
		return time.Time{}
	}
	return s.firstResync
}

// acknowledged records that the cluster has acknowledged a resync, if t has one.
func (s *agentStatus) acknowledged(t tally, now time.Time) {
	if t.resyncs == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastResync, s.behind = now, false
	if s.firstResync.IsZero() {
		s.firstResync = now
	}
	signal(s.due)
	if !s.resynced {
		s.resynced = true
		s.notify()
	}
}

// recordSourceFailure records that the source has failed, and may have missed changes.
func (s *agentStatus) recordSourceFailure() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.behind = true
}

// isBehind reports whether the source has failed, and no resync was acknowledged since.
func (s *agentStatus) isBehind() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.behind
}

// recordNoResync records that the source makes no resync, so looks must not wait for a resync.
func (s *agentStatus) recordNoResync() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noResync = true
}

// makesResyncs reports whether the source can send all its leases.
func (s *agentStatus) makesResyncs() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.noResync
}

// hasResynced reports whether the cluster has acknowledged a resync of this epoch, and the source has not failed since. The result is always true for a
// source that never sends resyncs.
func (s *agentStatus) hasResynced() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.noResync || s.resynced && !s.behind
}

// setCondition stores the source's condition. If a text or Away has changed, it wakes the watchers and requests a report.
func (s *agentStatus) setCondition(c Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := s.condition.Trouble != c.Trouble || s.condition.Notice != c.Notice || s.condition.Unstored != c.Unstored || s.condition.Away != c.Away
	isSame := func(a, b *ingestv1.Problem) bool { return a.GetCode() == b.GetCode() && a.GetLink() == b.GetLink() }
	changed = changed || !slices.EqualFunc(s.condition.serviceProblems(), c.serviceProblems(), isSame)
	s.condition = c
	if changed {
		s.notify()
		signal(s.due)
	}
}

func (s *agentStatus) read(now time.Time) Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := Status{Node: s.node, LastChange: s.lastChange, LastResync: s.lastResync, Condition: s.condition}
	if s.window != nil {
		out.Lag = s.window.lag(now)
	}
	return out
}

// reasons returns why the agent is not ready, for Agent.Reasons.
func (s *agentStatus) reasons() (out []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node == "" {
		reason := "no node of the cluster has accepted the feed yet"
		if s.sessionError != "" {
			reason = "no session with the cluster: " + s.sessionError
		}
		out = append(out, reason)
	}
	if !s.resynced {
		out = append(out, "the cluster has not acknowledged everything that the server has")
	}
	if s.condition.Trouble != "" {
		out = append(out, s.condition.Trouble)
	}
	return slices.Clip(out)
}
