package admin

import (
	"context"
	"fmt"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/ingest"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/partial"
)

// Node, Sources and Reports are released, so they cannot get more methods. New looks for the following ones once.
// Each has its own interface, because another implementation may have only some of them.
type (
	proposer interface {
		Propose(ctx context.Context, entry []byte) (*cluster.Pending, error)
	}
	founder interface {
		Founding() (cluster.Founding, bool)
	}
	storeViewer interface {
		StoreView(ctx context.Context) (*store.View, error)
	}
	partialAnswerer interface {
		PartialStatus() partial.Status
		ServedView() *store.View
		Replayed() (*fsm.FSM, binding.Time)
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
	_ storeViewer     = (*cluster.Node)(nil)
	_ partialAnswerer = (*cluster.Node)(nil)
	_ founder         = (*cluster.Node)(nil)
	_ clusterLister   = (*cluster.Node)(nil)
	_ newsAwaiter     = (*cluster.Node)(nil)
	_ leveler         = (*fsm.FSM)(nil)
	_ passCounter     = (*fsm.FSM)(nil)
	_ deletionCounter = (*fsm.FSM)(nil)
	_ restarter       = (*ingest.Service)(nil)
	_ forgetter       = (*ingest.Service)(nil)
)

// optional has those methods. Where one is missing, it has a stand-in that knows nothing and does nothing.
type optional struct {
	proposer
	founder
	storeViewer
	partialAnswerer
	clusterLister
	newsAwaiter
	leveler
	passCounter
	deletionCounter
	restarter
	forgetter
}

func findOptional(node Node, sources Sources, reports Reports) optional {
	missing := standIn{node}
	return optional{
		proposer:        methodsOf[proposer](node, missing),
		founder:         methodsOf[founder](node, missing),
		storeViewer:     methodsOf[storeViewer](node, missing),
		partialAnswerer: methodsOf[partialAnswerer](node, missing),
		clusterLister:   methodsOf[clusterLister](node, missing),
		newsAwaiter:     methodsOf[newsAwaiter](node, missing),
		leveler:         methodsOf[leveler](sources, missing),
		passCounter:     methodsOf[passCounter](sources, missing),
		deletionCounter: methodsOf[deletionCounter](sources, missing),
		restarter:       methodsOf[restarter](reports, missing),
		forgetter:       methodsOf[forgetter](reports, missing),
	}
}

// methodsOf returns x if it implements T, and otherwise missing.
func methodsOf[T any](x any, missing T) T {
	if found, ok := x.(T); ok {
		return found
	}
	return missing
}

// allows returns what the cluster's format level allows to be proposed.
func (o *optional) allows() fsm.Switches { return fsm.SwitchesAt(o.Level()) }

// standIn has all optional methods.
type standIn struct{ node Node }

func (standIn) Propose(context.Context, []byte) (*cluster.Pending, error) {
	return nil, cluster.ErrNotLeader
}

func (standIn) Founding() (cluster.Founding, bool)    { return cluster.Founding{}, false }
func (standIn) PartialStatus() partial.Status         { return partial.Status{} }
func (s standIn) ServedView() *store.View             { return s.node.StaleView() }
func (standIn) Replayed() (*fsm.FSM, binding.Time)    { return nil, 0 }
func (standIn) OtherClusters() []cluster.OtherCluster { return nil }
func (standIn) AwaitsNews() bool                      { return false }
func (standIn) Level() uint32                         { return 0 }
func (standIn) Passed(string) store.Passed            { return store.Passed{} }
func (standIn) Deletions(string) map[string]int       { return nil }
func (standIn) RequestResync(...string)               {}
func (standIn) Forgot(string, string)                 {}

func (s standIn) StoreView(ctx context.Context) (*store.View, error) {
	v, err := s.node.View(ctx)
	if err != nil {
		return nil, err
	}
	view, ok := v.(*store.View)
	if !ok {
		v.Release()
		return nil, fmt.Errorf("unexpected type of view: %T", v)
	}
	return view, nil
}
