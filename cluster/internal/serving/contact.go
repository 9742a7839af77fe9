package serving

import (
	"context"
	"errors"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/internal/notfresh"
)

// KeepContact asks for a confirmation again and again, and draws the conclusions from each attempt, until ctx ends.
func (g *Gate) KeepContact(ctx context.Context) {
	for {
		changed := g.replica.Changed()
		if err := g.reads.Refresh(ctx); err != nil {
			g.noteFailure(ctx, err)
		} else {
			g.noteConfirmation()
		}
		interval := g.cfg.ProofInterval
		if _, confirmed := g.reads.Fresh(); confirmed {
			changed = nil // only a node that starts is in a hurry
		} else {
			interval = min(interval, routine.RetryPause) // a new leader is known a moment before it can confirm reads, and nothing signals when it can
		}
		again := time.NewTimer(interval)
		select {
		case <-changed:
		case <-again.C:
		case <-ctx.Done():
			again.Stop()
			return
		}
		again.Stop()
	}
}

// noteConfirmation takes back all that failed attempts have shown. The first time, it lets relays in.
func (g *Gate) noteConfirmation() {
	g.leaderHoldsReads.Store(false)
	if g.tls != nil {
		g.saveRevoked(nil)
	}
	g.setIsolated(false)
	g.time.Carry()
	g.standstill.note(g.reads.ConfirmedAt(), g.sm.Applied())
	if Decide(g.allFacts(), g.cfg.Limits).Reasons == 0 {
		g.answering.open()
		g.ready.open()
	}
}

// noteFailure finds out why the node got no confirmation. Short failures are elections, so it looks further only after two heartbeat timeouts.
func (g *Gate) noteFailure(ctx context.Context, err error) {
	g.leaderHoldsReads.Store(errors.Is(err, contract.ErrNotFresh))
	g.isBehind.Store(notfresh.Of(err) == notfresh.Behind)
	if g.replica.Instant()-max(g.reads.ConfirmedAt(), g.replica.Began()) < 2*g.cfg.HeartbeatTimeout {
		return
	}
	if g.tls != nil && g.tls.OwnRevoked() {
		g.saveRevoked(new(storage.IDOf(g.tls.Certificate())))
	}
	if _, confirmed := g.reads.Fresh(); confirmed || g.replica.ClusterID() != "" {
		g.checkIsolation(ctx)
	}
}

// reachTimeout limits how long checkIsolation waits for the voters to answer.
const reachTimeout = time.Second

// IsolatedWithin returns how soon a node that nobody answers knows that it is isolated.
func IsolatedWithin(heartbeatTimeout time.Duration) time.Duration {
	return 2 * (heartbeatTimeout + reachTimeout)
}

// checkIsolation finds out whether a majority of the voters answers. If not, any ready node is a better choice for relays. During an election
// no node gets a confirmation, but they reach each other: they must stay ready, or virtual addresses would move for nothing.
func (g *Gate) checkIsolation(ctx context.Context) {
	voters, err := g.replica.Voters()
	if err != nil {
		return // Raft has ended, which Reasons reports separately
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	answers, end := g.survey.Terms(ctx, voters, contract.TermReport{})
	defer end()
	reached := 0
	for range voters {
		if a := <-answers; a.Err == nil {
			reached++
		}
		if reached > len(voters)/2 {
			break
		}
	}
	g.setIsolated(ctx.Err() != context.Canceled && reached <= len(voters)/2)
}

// setIsolated notes whether the node is cut off.
func (g *Gate) setIsolated(is bool) {
	if g.isolated.Swap(is) != is {
		g.try.Store(nil)
		g.replica.Notify()
	}
}

// isRevoked reports whether other nodes have refused this node's certificate since it was last up to date.
func (g *Gate) isRevoked() bool {
	if g.tls == nil {
		return false
	}
	refused := g.revoked.Load()
	return g.tls.OwnRevoked() || refused != nil && *refused == storage.IDOf(g.tls.Certificate())
}

// saveRevoked records on the disk that other nodes refuse this node's certificate; nil clears the record. After a restart, those nodes may not
// be there to refuse it again.
func (g *Gate) saveRevoked(own *storage.CertificateID) {
	if before := g.revoked.Swap(own); before == own || before != nil && own != nil && *before == *own {
		return
	}
	if err := storage.SaveRevoked(g.cfg.DataDir, own); err != nil {
		g.log.Warn("after a restart, this node will not know whether its certificate is revoked", "error", err)
	}
}
