// Package partial joins a node that may lack leases to the code that answers relays. A majority is needed to say "that is all" or "no lease",
// but not to hand over a lease. cluster/DESIGN.md, Partial answers, has the rules.
package partial

import (
	"context"

	"github.com/leasehold/leasehold/fsm/binding"
)

// View is the state of a node that has no majority.
type View interface {
	binding.View
	// Now returns the node's estimate of cluster time.
	Now() binding.Time
	// Reason returns the text of the status that ends a partial answer. It begins with wording.PartialAnswer.
	Reason() string
	// Recent reports whether the state is within the staleness that the operator allows for complete answers.
	Recent() bool
}

// Node is a leasequery.State that knows when it may lack leases: *cluster.Node.
type Node interface {
	// ViewAlone returns nil unless the node answers without a majority. It does not wait. The caller must release the view.
	ViewAlone() View
	// ExpectsLeases reports whether agents are about to deliver IPv6 leases that the view lacks, because an outage has just ended.
	ExpectsLeases(binding.View) bool
}

// State is the part of leasequery.State that this package needs. It may also be a Node.
type State interface {
	View(ctx context.Context) (binding.View, error)
	Now() binding.Time
}

// viewAlone calls Node.ViewAlone if the state has that method, and otherwise returns nil.
func viewAlone(s State) View {
	if n, ok := s.(Node); ok {
		return n.ViewAlone()
	}
	return nil
}

// IsAlone reports whether the state is that of a node which answers without a majority.
func IsAlone(s State) bool {
	v := viewAlone(s)
	if v != nil {
		v.Release()
	}
	return v != nil
}

// ExpectsLeases calls Node.ExpectsLeases if the state has that method, and otherwise returns false.
func ExpectsLeases(s State, v binding.View) bool {
	n, ok := s.(Node)
	return ok && n.ExpectsLeases(v)
}

// BestView returns a view that is up to date or, from a node without a majority, a View. The error is that of State.View.
func BestView(ctx context.Context, s State) (binding.View, error) {
	if alone := viewAlone(s); alone != nil {
		return alone, nil
	}
	v, err := s.View(ctx)
	alone := viewAlone(s) // the node may have found that out while the query waited for a leader
	if alone == nil {
		return v, err
	}
	if err == nil {
		v.Release()
	}
	return alone, nil
}

// Now returns the cluster time for an answer from a view of BestView.
func Now(s State, v binding.View) binding.Time {
	if alone, ok := v.(View); ok {
		return alone.Now()
	}
	return s.Now()
}
