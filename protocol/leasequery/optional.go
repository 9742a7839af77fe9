package leasequery

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/proof"
)

// optional has what a State may offer beyond its own methods. State is released, so it cannot get more. New looks for them once.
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
