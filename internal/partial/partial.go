// Package partial joins a node that may lack leases to the code that answers relays. A majority is needed to say "that is all" or "no lease",
// but not to hand over a lease. cluster/DESIGN.md, Partial answers, has the rules.
package partial

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// View is the state of a node that cannot prove that it is up to date.
type View interface {
	proof.View
	// Now returns the node's estimate of cluster time.
	Now() binding.Time
	// Reason returns the text of the status that ends a partial answer. It begins with wording.PartialAnswer.
	Reason() string
	// Recent reports whether a DHCPv6 bulk answer ends with success, because the operator has set a long read.max_staleness for routers that
	// drop an answer which ends otherwise. The answer is partial all the same.
	Recent() bool
	// CatchUp gives the node at most patience to become up to date, and reports whether it has. The view stays as it is. It returns at once
	// if a wait is known to be in vain.
	CatchUp(ctx context.Context, patience time.Duration) bool
}

// Node is a cluster node that can say when its state may be missing leases. *cluster.Node implements it.
type Node interface {
	// ViewAlone returns nil unless the node gives partial answers. It does not wait. The caller must release the view.
	ViewAlone() View
	// ExpectsLeases reports whether agents are about to deliver IPv6 leases that the view lacks, because an outage has just ended.
	ExpectsLeases(binding.View) bool
}

// State is a Node that also provides up-to-date views of the leases, and the cluster's time.
type State interface {
	Node
	// View returns a view that contains every write that was acknowledged before the call. It returns an error if the node cannot prove that it
	// is up to date, or if ctx ends.
	View(ctx context.Context) (proof.View, error)
	// Now returns the time of the cluster.
	Now() binding.Time
}

// IsAlone reports whether the node gives partial answers.
func IsAlone(s Node) bool {
	v := s.ViewAlone()
	if v != nil {
		v.Release()
	}
	return v != nil
}

// How long a query waits for a stale node to catch up. Some routers never read the status of a partial answer.
const (
	StreamPatience   = 1500 * time.Millisecond
	DatagramPatience = 300 * time.Millisecond // partial answers over UDP are this late anyway
)

// BestView returns the view for an answer, which the caller must release. If the answer is partial, alone is the same view; otherwise it is
// nil. The error is that of State.View. A stale node first gets patience to catch up, but at most a third of the time that ctx has left.
func BestView(ctx context.Context, s State, patience time.Duration) (view proof.View, alone View, err error) {
	if alone = s.ViewAlone(); alone != nil {
		if deadline, ok := ctx.Deadline(); ok {
			patience = min(patience, time.Until(deadline)/3)
		}
		if !alone.CatchUp(ctx, patience) {
			return alone, alone, nil
		}
		alone.Release()
	}
	view, err = s.View(ctx)
	// Check again, because the node may have been cut off from the cluster while the query waited for a leader.
	if alone = s.ViewAlone(); alone == nil {
		return view, nil, err
	}
	if err == nil {
		view.Release()
	}
	return alone, alone, nil
}

// Now returns the cluster time for an answer. alone is the result of BestView.
func Now(s State, alone View) binding.Time {
	if alone != nil {
		return alone.Now()
	}
	return s.Now()
}

// Status says whether a node that cannot prove that it is up to date gives partial answers. It is zero for any other node.
type Status struct {
	Left    time.Duration // for how long it still gives them; 0: it gives none
	Refusal Refusal       // why it gives none
	Age     time.Duration // of its leases; 0 if it does not know
}

// Refusal is why a node gives no partial answers. Nodes of other releases read these texts, so they never change.
type Refusal string

// The refusals.
const (
	TurnedOff  Refusal = "turned-off"  // read.max_isolation is 0
	TooOld     Refusal = "too-old"     // read.max_isolation has passed
	Removed    Refusal = "removed"     // it is no member of the cluster
	Revoked    Refusal = "revoked"     // other nodes have refused its certificate
	Damaged    Refusal = "damaged"     // it has diverged, or cannot read its own log
	Restored   Refusal = "restored"    // its leases are those of a backup or a recovery, and the agents have not reported since
	NeverReady Refusal = "never-ready" // it has not yet had all of the cluster's leases
	Starting   Refusal = "starting"    // it is still catching up, or reading its own log
)

// usualStaleness is the default of read.max_staleness.
const usualStaleness = 10 * time.Second

// FreshLimit returns how old a node's newest proof of being up to date may be, while it is ready and keeps its subscriptions. election is the
// longest time that an election takes: in it no node gets a proof. A maxStaleness above its default does not count: see View.Recent.
func FreshLimit(maxStaleness, election time.Duration) time.Duration {
	return max(min(maxStaleness, usualStaleness), election)
}

// Keep makes a lease overdue instead of ending it before the time until, if it was in answers at the time newest of a state's newest entry. It
// reports whether the lease is such a one, and can run out.
func Keep(e *binding.Entry, newest, until binding.Time) bool {
	expiry, ends := binding.Expiry(e.Valid, e.LastTransaction)
	if !ends || e.State != binding.Active || max(expiry, e.GraceUntil) <= newest {
		return false
	}
	e.GraceUntil = max(e.GraceUntil, until)
	return true
}
