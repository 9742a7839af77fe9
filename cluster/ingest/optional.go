package ingest

import (
	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// Node and Sessions are released, so they cannot get more methods. The service finds the following methods by type assertion instead. Each has
// its own interface, because another implementation may have only some of them.
type (
	viewer      interface{ View() *store.View }
	clock       interface{ Clock() binding.Time }
	leveler     interface{ Level() uint32 }
	poolTaker   interface{ TakesPools() bool }
	roomChecker interface {
		CheckRoom(source string, st store.Statement) error
	}
	familyFinder interface {
		Family(source string) binding.Family
	}

	nodeClock    interface{ Now() binding.Time }
	newsAwaiter  interface{ AwaitsNews() bool }
	agentAwaiter interface{ AwaitsAgents() bool }
)

var (
	_ viewer       = (*fsm.FSM)(nil)
	_ clock        = (*fsm.FSM)(nil)
	_ leveler      = (*fsm.FSM)(nil)
	_ poolTaker    = (*fsm.FSM)(nil)
	_ familyFinder = (*fsm.FSM)(nil)
	_ roomChecker  = (*fsm.FSM)(nil)
	_ comparer     = (*fsm.FSM)(nil)

	_ nodeClock    = (*cluster.Node)(nil)
	_ newsAwaiter  = (*cluster.Node)(nil)
	_ agentAwaiter = (*cluster.Node)(nil)
)

// optional has the optional methods of the service's Node and Sessions. A field is nil if the implementation lacks the method.
type optional struct {
	viewer       viewer
	clock        clock
	leveler      leveler
	poolTaker    poolTaker
	familyFinder familyFinder
	comparer     comparer
	roomChecker  roomChecker
	nodeClock    nodeClock
	newsAwaiter  newsAwaiter
	agentAwaiter agentAwaiter
}

func findOptional(node Node, sessions Sessions) (o optional) {
	o.viewer, _ = sessions.(viewer)
	o.clock, _ = sessions.(clock)
	o.leveler, _ = sessions.(leveler)
	o.poolTaker, _ = sessions.(poolTaker)
	o.familyFinder, _ = sessions.(familyFinder)
	o.comparer, _ = sessions.(comparer)
	o.roomChecker, _ = sessions.(roomChecker)
	o.nodeClock, _ = node.(nodeClock)
	o.newsAwaiter, _ = node.(newsAwaiter)
	o.agentAwaiter, _ = node.(agentAwaiter)
	return o
}
