package cluster

import (
	"context"

	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// StateMachine and Peers are released, so they cannot get more methods. The node finds the following methods by type assertion instead.
type (
	// expiryClock is a StateMachine that knows when a leader last ended the expired leases.
	expiryClock interface{ Ended() binding.Time }
	// sourceLister is a StateMachine that lists the sources.
	sourceLister interface{ Sources() []fsm.SourceState }
	// memberAsker is a Peers that can ask another node for the members of its cluster. A test checks that *rpc.Peers is one.
	memberAsker interface {
		Members(ctx context.Context, addr string) ([]Member, error)
	}
)

var (
	_ expiryClock   = (*fsm.FSM)(nil)
	_ sourceLister  = (*fsm.FSM)(nil)
	_ documentStore = (*fsm.FSM)(nil)
	_ surroundings  = (*membership.Gossip)(nil)
)
