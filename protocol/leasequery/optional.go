package leasequery

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/proof"
)

// optional has the further methods that a State may have. They cannot be added to that interface, because it is released. New looks for them once.
type optional struct {
	source  partial.Source
	history History      // nil: there are no subscriptions
	prover  proof.Prover // nil: agents cannot be asked
	// policyChanged returns when the cluster's policy last changed; 0 if the state does not know. A requestor that was away then may have had
	// other rights, and no change of a binding reports that.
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

// historyView is a view for subscriptions, with the further methods that it may have.
type historyView struct {
	binding.History                 // nil if there is no view
	tracker         binding.Tracker // may be nil
	links           linkFinder      // may be nil
}

// linkFinder is a view that can find the link of a change without reading its client.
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

// findReselection returns when any link-address last gained or lost a link with clients; 0 if the view does not know.
func findReselection(view binding.History) binding.Time {
	if v, ok := view.(reselectionDater); ok {
		return v.Reselected()
	}
	return 0
}
