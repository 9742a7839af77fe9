package leasequery

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/proof"
)

// optional holds the optional features of a State. New detects them once, with type assertions. Their methods cannot be added to the State
// interface, because that would break a released API.
type optional struct {
	source  partial.Source
	history History      // nil if the state does not support subscriptions
	prover  proof.Prover // nil if the state cannot send requests to the agents
	// policyChanged returns the time of the last change of the cluster's policy, or 0 if the state does not know it. A requestor's rights may have
	// changed while the requestor was disconnected. The changes of bindings do not show this, so a subscription checks this time.
	policyChanged func() binding.Time
}

func findOptional(state State) optional {
	o := optional{source: partial.NewSource(state), policyChanged: func() binding.Time { return 0 }}
	o.history, _ = state.(History)
	o.prover, _ = state.(proof.Prover)
	if p, ok := state.(interface{ PolicyChanged() binding.Time }); ok {
		o.policyChanged = p.PolicyChanged
	}
	return o
}

// Source returns where queries get their views. It is for the DHCPv4 side of this module.
func (e *Engine) Source() partial.Source { return e.source }

// Prover returns the state if it can ask the agents for a look, and otherwise nil. It is for the DHCPv4 side of this module.
func (e *Engine) Prover() proof.Prover { return e.prover }

// historyView holds a view for subscriptions, together with the optional interfaces that the view implements.
type historyView struct {
	binding.History                 // nil if there is no view
	tracker         binding.Tracker // nil if the view does not implement this interface
	links           linkFinder      // nil if the view does not implement this interface
}

// linkFinder is an optional interface of a view. It finds the link on which a change happened, without reading the changed client.
type linkFinder interface {
	LinkOf(binding.Mark) binding.LinkID
	SelectEnded(dst []binding.LinkID, linkAddress netip.Addr) []binding.LinkID
}

// takeLatest returns the node's newest view, which the caller must release.
func takeLatest(h History) historyView {
	v := historyView{History: h.Latest()}
	v.tracker, _ = v.History.(binding.Tracker)
	v.links, _ = v.History.(linkFinder)
	return v
}

// release releases the view, if there is one.
func (v *historyView) release() {
	if v.History != nil {
		v.Release()
		*v = historyView{}
	}
}

type reselectionDater interface{ Reselected() binding.Time }

// findReselection returns the time of the most recent reselection, or 0 if the view does not know it. Each link-address selects a set of links.
// A reselection happens when a link with clients is added to such a set, or removed from it.
func findReselection(view binding.History) binding.Time {
	if v, ok := view.(reselectionDater); ok {
		return v.Reselected()
	}
	return 0
}
