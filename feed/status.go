package feed

import (
	"slices"
	"sync"
	"time"
)

// Status is where an agent stands, for people and for metrics.
type Status struct {
	Node       string        // address of the node that has the session; empty: none has
	Lag        time.Duration // age of the oldest change that is not acknowledged; 0 when all are
	LastChange time.Time     // when the source stated its newest change; zero: never
	LastResync time.Time     // when the end of a resync was acknowledged last; zero: never
	Condition  Condition     // what the source said of itself within the last second; zero for one that is no Reporter
}

// agentStatus keeps Status for several goroutines, and tells of changes.
type agentStatus struct {
	mu         sync.Mutex
	window     *window // of the present epoch; nil before the first and after the last
	node       string
	asked      string // the address of the node that the agent has a session with, or tries to reach
	lost       string // why there is no session
	complete   bool   // whether a resync of the present epoch is acknowledged
	behind     bool   // whether the source has failed since a resync was acknowledged
	lastChange time.Time
	lastResync time.Time
	condition  Condition // as it was looked at last
	changed    chan struct{}

	due chan struct{} // capacity 1: signalled when a report is to be sent
}

// notify wakes those who watch the agent's status; the lock is held.
func (s *agentStatus) notify() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// watch gives a channel that is closed at the next change of the agent's status.
func (s *agentStatus) watch() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

// begin notes that the agent begins an epoch; nil ends the last one.
func (s *agentStatus) begin(w *window) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.window, s.complete = w, false
	s.notify()
}

// connecting notes the address at which the agent tries to begin a session.
func (s *agentStatus) connecting(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = node
}

// awaited is the address at which the agent tries to begin a session; empty while it has one.
func (s *agentStatus) awaited() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node != "" {
		return ""
	}
	return s.asked
}

// connected notes that the agent has a session with a node.
func (s *agentStatus) connected(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.node, s.lost = node, ""
	s.notify()
}

// disconnected notes why the agent's session ended, or did not come about.
func (s *agentStatus) disconnected(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.node == "" && s.lost != "" // what fails next, every moment, is told to those who ask
	s.node = ""
	if err != nil {
		s.lost = plain(err.Error())
	}
	if !known {
		s.notify()
	}
}

// stated tells that the source has stated changes.
func (s *agentStatus) stated(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastChange = at
}

// acknowledged tells what the cluster has acknowledged.
func (s *agentStatus) acknowledged(t tally, now time.Time) {
	if t.resyncs == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastResync, s.behind = now, false
	signal(s.due)
	if !s.complete {
		s.complete = true
		s.notify()
	}
}

// fellBehind notes that the source has failed, and may have missed changes.
func (s *agentStatus) fellBehind() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.behind = true
}

// isBehind reports whether the source has not stated everything since it failed.
func (s *agentStatus) isBehind() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.behind
}

// look keeps the condition of the source, and tells those who watch, and the session, when its trouble has changed.
func (s *agentStatus) look(c Condition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := s.condition.Trouble != c.Trouble || s.condition.Notice != c.Notice || s.condition.Away != c.Away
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

// reasons is why the agent is not ready, for Agent.Reasons.
func (s *agentStatus) reasons() (out []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node == "" {
		reason := "no node of the cluster has accepted the feed yet"
		if s.lost != "" {
			reason = "no session with the cluster: " + s.lost
		}
		out = append(out, reason)
	}
	if !s.complete {
		out = append(out, "the cluster has not acknowledged everything that the server has")
	}
	if s.condition.Trouble != "" {
		out = append(out, s.condition.Trouble)
	}
	return slices.Clip(out)
}
