package ingest

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// After an outage, the leader waits until the agents have reported which leases were renewed during the outage (cluster.Deps.Feeders). An agent normally
// proves this by answering a Look request. An agent that does not answer Look requests counts as up to date in two cases: it has sent nothing for
// quietTime, or its newest change happened less than recentChange ago. The second case is for a busy server, which always has something to send.
//
// Some agents only send a full list of all leases from time to time. The outage may have interrupted such an agent in the middle of a list. That list is
// then old, and only the next list has the renewals. So a batch counts as old if it waited in the agent for longer than heldLong. After an old batch, the
// agent is up to date when a list that began later has ended. It is also up to date after listPause, because a new list would have begun in that time. The
// same rule applies to an agent whose first report says that it cannot read its server, because clients may have renewed at that server.
//
// A full list may never end, for example if Kea started while its HA partner was down. So the leader waits at most openLong for the end of a list.
const (
	quietTime    = 2 * time.Second
	recentChange = 10 * time.Second
	heldLong     = time.Minute
	listPause    = 75 * time.Second
	openLong     = 3 * time.Minute
)

// progress tracks whether a session's feeder has sent all changes that it knows of.
type progress struct {
	ranOn     bool          // whether the feeder has not restarted since it last fed the cluster; if it has, it must send something first
	unsettled atomic.Int64  // batches received and not applied yet
	last      atomic.Int64  // Unix nanoseconds: when the newest batch came, or the session began
	stated    atomic.Bool   // whether a batch has come
	begun     atomic.Uint64 // sequence number of the batch that began the newest full list
	recent    atomic.Uint64 // sequence number of the newest batch applied, if its last change was new when it was proposed; else 0
	late      atomic.Int64  // Unix nanoseconds: since when the feeder may lack renewals: an old batch, or a first report without its server; 0: it lacks none
	away      atomic.Bool   // whether the newest report says that the feeder cannot read its server
	reported  bool          // whether a report has come; only the receiving goroutine uses it
	partlyOld bool          // whether a part of the newest full list may be old; only the receiving goroutine uses it
	happens   bool          // whether the last change proposed was new; only the proposing goroutine uses it
}

// begin notes that the session begins. lately says whether the source was fed shortly before: then the previous leader may have received
// old changes, the first part of a list. A feeder that has restarted may send single renewals before its full list.
func (p *progress) begin(ranOn, lately bool, at time.Time) {
	p.ranOn, p.partlyOld = ranOn, ranOn
	p.last.Store(at.UnixNano())
	if !ranOn || lately {
		p.late.Store(at.UnixNano())
	}
}

// current reports whether the session's feeder has reported everything that it knows.
func (p *progress) current(now time.Time) bool {
	if !p.ranOn && !p.stated.Load() {
		return false
	}
	if late := p.late.Load(); late != 0 && now.UnixNano()-late < int64(listPause) {
		return false
	}
	// A busy server always has a batch in progress. While the batch that begins a list is in progress, View.Stating does not know of the list.
	return p.recent.Load() > p.begun.Load() || p.unsettled.Load() == 0 && now.UnixNano()-p.last.Load() >= int64(quietTime)
}

// took records that a batch has arrived.
func (p *progress) took(b *ingestv1.RawBatch, at time.Time) {
	p.unsettled.Add(1)
	p.stated.Store(true)
	p.last.Store(at.UnixNano())
	if b.GetResyncBegin() != nil {
		p.begun.Store(b.GetSequence()) // before late
	}
	switch old := int64(b.GetHeldMs()) > heldLong.Milliseconds(); {
	case old, p.partlyOld && b.GetResyncEnd() != nil:
		p.partlyOld = true
		p.late.Store(at.UnixNano())
	case b.GetResyncBegin() != nil:
		p.partlyOld = false
		p.late.Store(0)
	}
}

// heard records a report of the feeder. away is true if the feeder cannot read its server.
func (p *progress) heard(away bool, at time.Time) {
	if !p.reported && away {
		p.late.Store(at.UnixNano())
	}
	p.reported = true
	p.away.Store(away)
}

// looked notes the changes of a batch that is to be proposed. They are in the order in which the server made them.
func (p *progress) looked(changes []fsm.Change) {
	last := &changes[len(changes)-1]
	p.happens = last.Event == binding.Upsert && last.AgeMS < recentChange.Milliseconds()
}

// applied notes that a batch was applied. recent is the value that p.happens had when the batch was proposed.
func (p *progress) applied(sequence uint64, recent bool) {
	if !recent {
		sequence = 0
	}
	p.recent.Store(sequence)
}

// localSessions holds the sessions that this node serves as leader, by source.
type localSessions struct {
	mu  sync.Mutex
	all map[string]map[*localSession]struct{}
}

// begin adds a session, and returns those of the other feeders of its source.
func (s *localSessions) begin(l *localSession) (others []*localSession) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := l.session.Source
	if s.all[name] == nil {
		s.all[name] = map[*localSession]struct{}{}
	}
	for other := range s.all[name] {
		if other.session.Epoch != l.session.Epoch {
			others = append(others, other)
		}
	}
	s.all[name][l], l.beganAlone = struct{}{}, len(others) == 0
	return others
}

func (s *localSessions) end(l *localSession) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := l.session.Source
	if delete(s.all[name], l); len(s.all[name]) == 0 {
		delete(s.all, name)
	}
}

// startAgain asks the feeders of the selected sources for a resync. Commands are left out, because they end soon anyway.
func (s *localSessions) startAgain(selected func(source string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sessions := range s.all {
		for l := range sessions {
			if selected(l.session.Source) && !ingestv1.OfCommand(l.session.Epoch) {
				l.again.Store(true)
			}
		}
	}
}

// has reports whether a source has a session here.
func (s *localSessions) has(source string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.all[source]) > 0
}

// Feeders implements cluster.Deps.Feeders on the leader. The result "connected" is true if an agent of the source has a session. The result "current" is
// true if, in addition, all connected agents have sent all changes that they know of. Feeders ignores the agent of a server in maintenance. An agent that
// cannot read its server keeps "current" false only while awaitsAgents is true.
//
// awaitsAgents says that the leader still waits for agents to connect, after an outage. Then "current" is false until all known agents of
// the source have a session. The reason is that only one DHCP server of a pair may know of a renewal.
func (s *Service) Feeders(source string, awaitsAgents bool) (connected, current bool) {
	s.local.mu.Lock()
	defer s.local.mu.Unlock()
	waits := awaitsAgents && !s.complete(source)
	for l := range s.local.all[source] {
		if s.isInMaintenance(l) {
			continue
		}
		connected = true
		if s.hasReported(l) {
			current = true
		} else if awaitsAgents || !l.progress.away.Load() { // an agent without its server gets no more time than one that does not connect
			waits = true
		}
	}
	return connected, current && !waits
}

// hasReported reports whether the feeder of a session has sent all changes that it knows of.
func (s *Service) hasReported(l *localSession) bool {
	if l.looks.takes && ingestv1.OfAgent(l.session.Epoch) {
		return l.looks.proven().Complete >= l.since
	}
	return l.progress.current(time.Now()) && !s.stating(l.session)
}

// isInMaintenance reports whether an operator has said that the server of a session's agent does not count.
func (s *Service) isInMaintenance(l *localSession) bool {
	v := s.sessions.View()
	defer v.Release()
	status, _ := v.Proofs(l.session.Source)
	return slices.ContainsFunc(status.Agents, func(a proof.Agent) bool { return a.Maintenance != 0 && a.Agent == l.agent() })
}

// complete reports whether each agent that has sent a resync of the source has a session. The caller holds s.local.mu.
func (s *Service) complete(source string) bool {
	here := map[string]bool{}
	for l := range s.local.all[source] {
		here[l.agent()] = true
	}
	v := s.sessions.View()
	defer v.Release()
	return !slices.ContainsFunc(v.Agents(source), func(agent string) bool { return !here[agent] })
}

// stating reports whether the feeder is in the middle of a resync. A resync whose agent died before its end does not count.
func (s *Service) stating(session fsm.Session) bool {
	v := s.sessions.View()
	defer v.Release()
	return v.Stating(session.Source, session.Epoch, openLong)
}

// fedLately reports whether the cluster took a batch of the source less than s.gap ago, by cluster time.
func (s *Service) fedLately(source string) bool {
	last := s.sessions.Clock()
	return last != 0 && last.Sub(s.source(source).LastBatch) < s.gap
}
