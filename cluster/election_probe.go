package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/fsm"
)

// probeLevel is the first format level at which every node answers probes; an older one would log a warning.
const probeLevel = fsm.DocumentLevel

// probeLeaders probes each leader that this node follows as a voter, and starts an early election when one is gone.
func (n *Node) probeLeaders(ctx context.Context) {
	if n.cfg.ProbeMisses == 0 || n.prober == nil {
		return
	}
	r := n.raft.Load()
	var slower restraint
	var closed closings
	for ctx.Err() == nil {
		changed := n.changed.wait()
		term := r.CurrentTerm()
		addr, id := r.LeaderWithID()
		var again <-chan time.Time
		if id != "" && string(id) != n.ID() {
			if self, ok := n.server(n.ID()); ok && self.Suffrage == raft.Voter && n.sm.Level() >= probeLevel {
				leader := raft.Server{ID: id, Address: addr}
				if why := n.awaitLoss(ctx, leader, term, closed.prove(term)); why != nil {
					closed.note(term, why)
					delay := slower.next(&n.cfg, term, n.instant())
					if errors.Is(why, errClosed) { // more time does not help a process that has ended
						delay = min(delay, n.cfg.probeInterval())
					}
					n.electEarly(ctx, leader, why, delay)
				}
				continue
			}
			again = time.After(n.cfg.ProofInterval) // nothing signals a new vote or level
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

// closings counts the losses by errClosed in one term. A last message of a dead leader can come late, and ends such a loss. The next
// refusal is then still a proof; but only a few times, or a firewall would keep the node busy.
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

func (c *closings) prove(term uint64) bool { return c.term == term && c.count > 0 && c.count < 5 }

// awaitLoss probes the leader of the term, and returns why this node believes that it is gone. nil: Raft no longer follows it, or ctx
// has ended. worked says that this leader has answered probes before.
func (n *Node) awaitLoss(ctx context.Context, leader raft.Server, term uint64, worked bool) (why error) {
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	gone, answers := make(chan error, 1), make(chan struct{}, 1)
	probing.Go(func() { gone <- n.probe(ctx, leader, term, worked, answers) })

	// Missed probes are counted in ticks, not by the clock: a node that was late itself has missed one, however late it was.
	tick := time.NewTicker(n.cfg.probeInterval())
	defer tick.Stop()
	r := n.raft.Load()
	contact := r.LastContact()
	for misses := 0; misses < n.cfg.ProbeMisses; {
		changed := n.changed.wait()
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
	return fmt.Errorf("no answer to %d probes, %v apart", n.cfg.ProbeMisses, n.cfg.probeInterval())
}

// probe signals each answer of the leader of the term. It returns why that leader is certainly gone, or nil when ctx ends.
func (n *Node) probe(ctx context.Context, leader raft.Server, term uint64, worked bool, answers chan<- struct{}) error {
	probing, end := context.WithCancel(ctx)
	defer end()
	for {
		answered := false
		err := n.prober.Probe(probing, leader.ID, leader.Address, n.cfg.probeInterval(), func(s transport.Status) {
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
			case <-n.link.SenderGone():
				return fmt.Errorf("%w: %w", errClosed, err)
			case <-time.After(n.cfg.probeInterval()):
				continue
			case <-ctx.Done():
				return nil
			}
		case !answered:
			pause(ctx, n.cfg.probeInterval())
		case worked: // one connection after the other ends: do not spin
			pause(ctx, lossInterval)
		}
		worked = answered
	}
}
