package election

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/transport"
)

// ProbeLeaders probes each leader that this node follows as a voter, and starts an early election when one is gone.
func (v *Voter) ProbeLeaders(ctx context.Context) {
	if v.cfg.ProbeMisses == 0 || v.replica.Prober() == nil {
		return
	}
	r := v.replica.Raft()
	var slower restraint
	var closed closings
	for ctx.Err() == nil {
		changed := v.replica.Changed()
		term := r.CurrentTerm()
		addr, id := r.LeaderWithID()
		var again <-chan time.Time
		if id != "" && string(id) != v.replica.ID() {
			if self, ok := v.replica.Server(v.replica.ID()); ok && self.Suffrage == raft.Voter {
				leader := raft.Server{ID: id, Address: addr}
				if why := v.awaitLoss(ctx, leader, term, closed.trusts(term)); why != nil {
					closed.note(term, why)
					delay := slower.next(&v.cfg, term, v.replica.Instant())
					if errors.Is(why, errClosed) { // more time does not help a process that has ended
						delay = min(delay, v.cfg.ProbeInterval)
					}
					v.electEarly(ctx, leader, why, delay)
				}
				continue
			}
			again = time.After(v.cfg.ProofInterval) // check again later, because nothing signals when this node becomes a voter
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// errClosed is the sign of a leader whose process has ended.
var errClosed = errors.New("its connection has ended, and it takes no other")

// closings counts how often errClosed was the reason for a loss in one term. A late message of a dead leader cancels the loss, so the next
// refused connection must bring it back. That happens only a few times, or a firewall would keep the node busy.
type closings struct {
	term  uint64
	count int
}

func (c *closings) note(term uint64, why error) {
	if c.term != term || !errors.Is(why, errClosed) {
		*c = closings{term: term}
	}
	if errors.Is(why, errClosed) {
		c.count++
	}
}

// trusts reports whether the next refused connection shows that the leader of the term is dead.
func (c *closings) trusts(term uint64) bool { return c.term == term && c.count > 0 && c.count < 5 }

// awaitLoss probes the leader of the term, and returns why this node believes that it is gone. nil: Raft no longer follows it, or ctx
// has ended. worked says that this leader has answered probes before.
func (v *Voter) awaitLoss(ctx context.Context, leader raft.Server, term uint64, worked bool) (why error) {
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	gone, answers := make(chan error, 1), make(chan struct{}, 1)
	probing.Go(func() { gone <- v.probe(ctx, leader, term, worked, answers) })

	// Missed probes are counted in ticks, not by the clock: a node that was late itself has missed one, however late it was.
	tick := time.NewTicker(v.cfg.ProbeInterval)
	defer tick.Stop()
	r := v.replica.Raft()
	contact := r.LastContact()
	for misses := 0; misses < v.cfg.ProbeMisses; {
		changed := v.replica.Changed()
		if _, now := r.LeaderWithID(); now != leader.ID || r.CurrentTerm() != term || ctx.Err() != nil {
			return nil
		}
		select {
		case why := <-gone:
			return why
		case <-changed:
			continue
		case <-tick.C:
		}
		misses++
		select {
		case <-answers:
			misses = 0
		default:
		}
		if now := r.LastContact(); !now.Equal(contact) { // Raft's messages are signs of life, too
			contact, misses = now, 0
		}
	}
	return fmt.Errorf("no answer to %d probes, %v apart", v.cfg.ProbeMisses, v.cfg.ProbeInterval)
}

// probe signals each answer of the leader of the term. It returns why that leader is certainly gone, or nil when ctx ends.
func (v *Voter) probe(ctx context.Context, leader raft.Server, term uint64, worked bool, answers chan<- struct{}) error {
	probing, end := context.WithCancel(ctx)
	defer end()
	for {
		answered := false
		err := v.replica.Prober().Probe(probing, leader.ID, leader.Address, v.cfg.ProbeInterval, func(s transport.Status) {
			answered = true
			if !s.Leads && s.Term <= term { // in a later term an election is under way already
				end()
			}
			select {
			case answers <- struct{}{}:
			default:
			}
		})
		switch {
		case ctx.Err() != nil:
			return nil
		case probing.Err() != nil:
			return errors.New("it no longer leads")
		case worked && !answered: // a port that was never reached proves nothing: a firewall may be in the way
			// A new firewall refuses too, but only the end of the process also ends the connections that the leader has opened.
			select {
			case <-v.replica.Link().SenderGone():
				return fmt.Errorf("%w: %w", errClosed, err)
			case <-time.After(v.cfg.ProbeInterval):
				continue
			case <-ctx.Done():
				return nil
			}
		case !answered:
			routine.Pause(ctx, v.cfg.ProbeInterval)
		case worked: // one connection after the other ends: do not spin
			routine.Pause(ctx, lossInterval)
		}
		worked = answered
	}
}
