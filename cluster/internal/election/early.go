package election

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/transport"
)

// lossInterval is how often a voter that has lost its leader asks the others, and how long that leader must have sent nothing.
const lossInterval = 5 * time.Millisecond

// loss records that this node has lost contact with its leader. It ends when Raft hears from a leader or grants a vote.
type loss struct {
	contact time.Time // Raft's last contact when the loss was found
	status  transport.Status
}

// Status returns the node's answer to a probe.
func (v *Voter) Status() transport.Status {
	r := v.replica.Voting()
	if r == nil {
		return transport.Status{}
	}
	var s transport.Status
	if r.State() == raft.Leader {
		s.Leads = true
	} else if l := v.loss.Load(); l != nil && l.contact.Equal(r.LastContact()) {
		s = l.status
	}
	s.Term = r.CurrentTerm()
	return s
}

// EarlyElections returns how many elections this node has started without waiting for Raft's timeout. A node starts such an election when a
// majority of the voters has detected that the leader is unreachable.
func (v *Voter) EarlyElections() uint64 { return v.earlyElections.Load() }

// LostLeaders returns how many times this node's probes found the leader unreachable and an election followed. Elections that another node
// started count too.
func (v *Voter) LostLeaders() uint64 { return v.lostLeaders.Load() }

// restraint slows early elections that follow each other, until Raft's own timeout comes first.
type restraint struct {
	term  uint64        // the term of the leader that was lost last
	at    time.Duration // when that leader was lost
	delay time.Duration
}

// next records that the leader of the term was lost at the instant now, and returns how long to wait before an early election.
func (r *restraint) next(c *Config, term uint64, now time.Duration) time.Duration {
	switch {
	case r.term == 0 || now-r.at > c.HeartbeatTimeout+c.ElectionTimeout+r.delay:
		r.delay = 0
	case term != r.term:
		r.delay = min(max(2*r.delay, c.ProbeInterval), 2*c.HeartbeatTimeout)
	}
	r.term, r.at = term, now
	return r.delay
}

// electEarly runs when this node has lost its leader. It reports the loss to the other voters, and stands for election if a majority agrees
// and none of them is a better candidate. It returns when a leader is heard, or when Raft's own timeout has passed.
func (v *Voter) electEarly(ctx context.Context, leader raft.Server, why error, delay time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, 2*v.cfg.HeartbeatTimeout)
	defer cancel()
	r := v.replica.Raft()
	contact, ok := v.lastContactWith(ctx, leader.ID)
	if !ok || !routine.Pause(ctx, delay) {
		return
	}
	own := transport.Status{Lost: true, MayStand: v.replica.MayLead() && !v.replica.Draining(), LastIndex: r.LastIndex()}
	own.LastTerm, _ = v.replica.Storage().Term(own.LastIndex) // 0 without the entry: then others go first
	term := r.CurrentTerm()
	v.loss.Store(&loss{contact: contact, status: own})
	stand := v.chosen(ctx) && r.State() == raft.Follower
	if stand || r.CurrentTerm() > term {
		v.lostLeaders.Add(1)
	}
	if !stand {
		return
	}
	v.earlyElections.Add(1)
	err := v.replica.Link().StandForElection(ctx) // before the log line, which may wait for a disk
	v.log.Warn("a majority has lost the leader; standing for election", "leader", contract.PlaceOf(leader.Address).Name, "reason", why)
	if err != nil {
		v.log.Warn("cannot stand for election early; Raft's own timeout applies", "error", err)
	}
}

// lastContactWith waits until Raft has stored the last messages of a leader that is gone, and returns when that was. Voters must not
// compare their logs earlier: two of them would each believe that its own is the longest. false: another leads by now.
func (v *Voter) lastContactWith(ctx context.Context, leader raft.ServerID) (time.Time, bool) {
	r := v.replica.Raft()
	for {
		contact := r.LastContact()
		if !routine.Pause(ctx, lossInterval) || v.replica.Link().Flush(ctx) != nil {
			return contact, false
		}
		if _, now := r.LeaderWithID(); now != leader || r.LastContact().Equal(contact) {
			return contact, now == leader
		}
	}
}

// chosen probes the other voters as long as this node's loss lasts, and reports whether this node is to stand for election.
func (v *Voter) chosen(ctx context.Context) bool {
	voters, err := v.replica.Voters()
	self := slices.IndexFunc(voters, func(s raft.Server) bool { return string(s.ID) == v.replica.ID() })
	if err != nil || self < 0 {
		return false
	}
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex
	all, news := make([]transport.Status, len(voters)), make(chan struct{}, 1)
	for i, s := range voters {
		if i == self {
			continue
		}
		note := func(status transport.Status) {
			mu.Lock()
			all[i] = status
			mu.Unlock()
			select {
			case news <- struct{}{}:
			default:
			}
		}
		probing.Go(func() {
			_ = v.replica.Prober().Probe(ctx, s.ID, s.Address, lossInterval, note) // a voter that is not reached does not count
			note(transport.Status{})
		})
	}
	// With five voters, the first majority may not be the same for all. So the others get the time to notice the loss too.
	patience := v.replica.Instant() + 2*v.cfg.ProbeInterval
	tick := time.NewTicker(v.cfg.ProbeInterval)
	defer tick.Stop()
	for {
		select {
		case <-news:
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
		own := v.Status()
		if !own.Lost {
			return false
		}
		mu.Lock()
		all[self] = own
		best, lost := candidate(all)
		mu.Unlock()
		if best == self && (lost >= len(voters)-1 || v.replica.Instant() > patience) {
			return true
		}
	}
}

// candidate returns which of the voters is to stand for election, or -1, and how many have lost the leader. Of those, it is the one
// with the longest log that may stand; of equal ones, the first. A majority must have lost the leader and be able to vote for it.
func candidate(voters []transport.Status) (best, lost int) {
	byLog := func(a, b transport.Status) int {
		return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex))
	}
	best = -1
	for i, s := range voters {
		if s.Lost {
			lost++
			if s.MayStand && (best < 0 || byLog(s, voters[best]) > 0) {
				best = i
			}
		}
	}
	if best < 0 {
		return -1, lost
	}
	votes := 0
	for _, s := range voters {
		if s.Leads && s.Term >= voters[best].Term {
			return -1, lost
		}
		if s.Lost && byLog(s, voters[best]) <= 0 {
			votes++
		}
	}
	if !replica.IsMajority(votes, len(voters)) {
		return -1, lost
	}
	return best, lost
}
