package admin

import (
	"context"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/ingest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/store"
)

// Node, Sources and Reports are released, so they cannot get more methods. The service finds the following methods by type assertion instead.
// Each has its own interface, because another implementation may have only some of them.
type (
	proposer interface {
		Propose(ctx context.Context, entry []byte) (*cluster.Pending, error)
	}
	founder interface {
		Founding() (cluster.Founding, bool)
	}
	clusterLister interface{ OtherClusters() []cluster.OtherCluster }
	newsAwaiter   interface{ AwaitsNews() bool }
	leveler       interface{ Level() uint32 }
	passCounter   interface {
		Passed(source string) store.Passed
	}
	deletionCounter interface {
		Deletions(source string) map[string]int
	}
	restarter interface{ RequestResync(sources ...string) }
	forgetter interface{ Forgot(source, instance string) }
)

var (
	_ proposer        = (*cluster.Node)(nil)
	_ founder         = (*cluster.Node)(nil)
	_ clusterLister   = (*cluster.Node)(nil)
	_ newsAwaiter     = (*cluster.Node)(nil)
	_ leveler         = (*fsm.FSM)(nil)
	_ passCounter     = (*fsm.FSM)(nil)
	_ deletionCounter = (*fsm.FSM)(nil)
	_ restarter       = (*ingest.Service)(nil)
	_ forgetter       = (*ingest.Service)(nil)
)

// optional has the optional methods of the service's Node, Sources and Reports. A field is nil if the implementation lacks the method.
type optional struct {
	partialAnswerer partialAnswerer
	proposer        proposer
	founder         founder
	clusterLister   clusterLister
	newsAwaiter     newsAwaiter
	leveler         leveler
	passCounter     passCounter
	deletionCounter deletionCounter
	restarter       restarter
	forgetter       forgetter
}

func findOptional(node Node, sources Sources, reports Reports) (o optional) {
	o.partialAnswerer, _ = node.(partialAnswerer)
	o.proposer, _ = node.(proposer)
	o.founder, _ = node.(founder)
	o.clusterLister, _ = node.(clusterLister)
	o.newsAwaiter, _ = node.(newsAwaiter)
	o.leveler, _ = sources.(leveler)
	o.deletionCounter, _ = sources.(deletionCounter)
	o.passCounter, _ = sources.(passCounter)
	o.restarter, _ = reports.(restarter)
	o.forgetter, _ = reports.(forgetter)
	return o
}
