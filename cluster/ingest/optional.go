package ingest

import (
	"context"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// Node and Sessions are released, so they cannot get more methods. New looks for the following ones once. Each has its own interface,
// because another implementation may have only some of them.
type (
	viewer      interface{ View() *store.View }
	clock       interface{ Clock() binding.Time }
	leveler     interface{ Level() uint32 }
	poolTaker   interface{ TakesPools() bool }
	roomChecker interface {
		CheckRoom(source string, st store.Statement) error
	}
	conflictLister interface{ Conflicts() store.Conflicts }
	familyFinder   interface {
		Family(source string) binding.Family
	}

	nodeClock    interface{ Now() binding.Time }
	leaderClock  interface{ LeaderTime() binding.Time }
	newsAwaiter  interface{ AwaitsNews() bool }
	agentAwaiter interface{ AwaitsAgents() bool }
	admitter     interface {
		Admit(ctx context.Context, changes int, backlog bool) (proposed func(*cluster.Pending), err error)
	}
)

var (
	_ viewer         = (*fsm.FSM)(nil)
	_ clock          = (*fsm.FSM)(nil)
	_ leveler        = (*fsm.FSM)(nil)
	_ poolTaker      = (*fsm.FSM)(nil)
	_ familyFinder   = (*fsm.FSM)(nil)
	_ roomChecker    = (*fsm.FSM)(nil)
	_ conflictLister = (*fsm.FSM)(nil)
	_ comparer       = (*fsm.FSM)(nil)

	_ admitter     = (*cluster.Node)(nil)
	_ nodeClock    = (*cluster.Node)(nil)
	_ leaderClock  = (*cluster.Node)(nil)
	_ newsAwaiter  = (*cluster.Node)(nil)
	_ agentAwaiter = (*cluster.Node)(nil)
)

// optional has those methods. Where one is missing, it has a stand-in that knows nothing and objects to nothing.
type optional struct {
	view         func() *store.View
	seesStore    bool                // false: view shows an empty store
	lastEntry    func() binding.Time // the time of the newest log entry
	now          func() binding.Time // cluster time, or an earlier time
	leaderTime   func() binding.Time // see cluster.Node.LeaderTime
	level        func() uint32
	takesPools   func() bool                        // whether links are stored with their pools
	family       func(source string) binding.Family // of a source's leases and links; binding.AnyFamily if it has none
	checkRoom    func(source string, st store.Statement) error
	conflicts    func() store.Conflicts
	comparer     comparer    // may be nil
	awaitsNews   func() bool // see cluster.Node.AwaitsNews
	awaitsAgents func() bool // see cluster.Node.AwaitsAgents
	admit        func(ctx context.Context, changes int, backlog bool) (proposed func(*cluster.Pending), err error)
}

func findOptional(node Node, sessions Sessions) optional {
	no := func() bool { return false }
	o := optional{
		lastEntry:  func() binding.Time { return 0 },
		leaderTime: func() binding.Time { return 0 },
		level:      func() uint32 { return 0 },
		family:     func(string) binding.Family { return binding.AnyFamily },
		checkRoom:  func(string, store.Statement) error { return nil },
		conflicts:  func() store.Conflicts { return store.Conflicts{} },
		takesPools: no, awaitsNews: no, awaitsAgents: no,
		admit: func(context.Context, int, bool) (func(*cluster.Pending), error) {
			return func(*cluster.Pending) {}, nil
		},
	}
	if x, ok := sessions.(viewer); ok {
		o.view, o.seesStore = x.View, true
	} else {
		o.view = store.New().View
	}
	if x, ok := sessions.(conflictLister); ok {
		o.conflicts = x.Conflicts
	}
	if x, ok := sessions.(clock); ok {
		o.lastEntry = x.Clock
	}
	o.now = o.lastEntry
	if x, ok := node.(nodeClock); ok {
		o.now = x.Now
	}
	if x, ok := node.(leaderClock); ok {
		o.leaderTime = x.LeaderTime
	}
	if x, ok := sessions.(leveler); ok {
		o.level = x.Level
	}
	if x, ok := sessions.(poolTaker); ok {
		o.takesPools = x.TakesPools
	}
	if x, ok := sessions.(familyFinder); ok {
		o.family = x.Family
	}
	if x, ok := sessions.(roomChecker); ok {
		o.checkRoom = x.CheckRoom
	}
	if x, ok := node.(newsAwaiter); ok {
		o.awaitsNews = x.AwaitsNews
	}
	if x, ok := node.(agentAwaiter); ok {
		o.awaitsAgents = x.AwaitsAgents
	}
	if x, ok := node.(admitter); ok {
		o.admit = x.Admit
	}
	o.comparer, _ = sessions.(comparer)
	return o
}

// allows returns what the cluster's format level allows to be proposed.
func (o *optional) allows() fsm.Switches { return fsm.SwitchesAt(o.level()) }
