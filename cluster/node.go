package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/watch"
)

// Deps is what a node works with.
type Deps struct {
	Logger    *slog.Logger
	Clock     *Clock            // the state machine reports every applied entry to it
	Listener  net.Listener      // for Raft; closed by Run
	TLS       *mtls.Credentials // of Raft's connections; nil: clear text
	Peers     Peers             // nil only for a node that is alone
	Discovery Discovery         // run by Run; nil for a node that is alone
	Wall      func() time.Time  // the wall clock; nil: time.Now
	// Feeds returns, while this node leads, whether an agent of the source is connected, and whether the source's agents have reported everything
	// that they know. nil: no agent feeds the cluster.
	Feeds     func(source string) (connected, current bool)
	Policy    func() string                       // Description.Policy; nil: nothing is said
	Intercept func(raft.Transport) raft.Transport // puts faults between Raft and its transport; nil: none
}

// Node is one member of a cluster, or one that is about to be. Its methods may be called from any goroutine.
type Node struct {
	cfg  Config
	deps Deps
	log  *slog.Logger
	sm   StateMachine

	// Identity.
	idMu sync.Mutex
	id   Identity

	// Raft, and how the node starts and stops: run.go, start.go, transfer.go, diverged.go.
	origin      time.Time                 // of monotonic instants
	raft        atomic.Pointer[raft.Raft] // nil before the snapshot is restored
	voting      atomic.Pointer[raft.Raft] // the same, but set as soon as Raft runs
	began       time.Duration             // when Raft began to run; set before raft
	link        *transport.Transport      // Raft's; set before raft
	asked       *questions                // what Raft has not answered yet
	draining    atomic.Bool               // not ready, and giving leadership away
	handingOver atomic.Bool               // leadership is being handed over just now
	stopping    atomic.Bool               // takes no more proposals, and asks Raft for nothing else
	diverged    atomic.Pointer[error]     // why nothing may be served: see Diverged
	fatal       chan error                // the first error that ends the node

	// The data directory: snapshot.go.
	storage      *storage.Storage // set before raft
	snapshotting chan struct{}    // full while a caller of Snapshot has Raft take one

	// Membership: bootstrap.go, discovery.go, join.go.
	hasState     atomic.Bool            // the node has a Raft log or a snapshot
	removed      atomic.Bool            // the node was removed from its cluster
	founders     atomic.Pointer[string] // digest of the founders that this node sees
	unclear      atomic.Pointer[string] // why it is not clear which cluster to join: see meant
	admission    sync.Mutex             // one change of membership at a time
	voteRequests sync.Map               // by node id: whether the node asked this leader for a vote

	// Leading: lead.go, propose.go.
	proposer  *proposer
	leadTerm  atomic.Uint64 // the term in which this node leads and has applied all that came before; 0: none
	readyTerm atomic.Uint64 // leadTerm, once the first entry of the term is applied: see lead
	changed   *broadcast    // leader, or readiness to take proposals

	// Early elections: election_probe.go, election_early.go.
	prober         transport.Prober     // nil: none; set before raft
	loss           atomic.Pointer[loss] // the newest; it may be over
	earlyElections atomic.Uint64
	lostLeaders    atomic.Uint64

	// Reads: read.go, read_forward.go, read_staleness.go.
	asker     transport.IndexAsker // asks other nodes for read indexes without gRPC; nil: none; set before raft
	reads     *sharedCalls         // of ReadIndex on any node
	proofs    *sharedCalls         // of ReadIndex on the leader
	freshAt   atomic.Int64         // instant of the newest proof of freshness; negative: none
	busyUntil atomic.Int64         // the last read's instant plus idleAfter

	// Cluster time and expiry: clock_start.go, expiry_grace.go.
	carried     atomic.Pointer[carried]
	clockOpen   atomic.Bool // this node leads, and where its term's clock begins is not settled
	jump        atomic.Pointer[jump]
	overdue     atomic.Pointer[overdue] // what this node waits for as leader; nil: nothing
	unconfirmed atomic.Bool             // the leader confirms no reads yet: see overdue

	documents *enforcer // documents.go

	// Readiness: readiness.go.
	isolated  atomic.Bool // no majority of the voters answers: see checkIsolation
	readiness *broadcast  // kinds of Reasons
	ready     chan struct{}
	readyOnce sync.Once
}

// Open reads or makes the node's identity and checks the configuration. It starts nothing; Run does.
func Open(cfg Config, sm StateMachine, deps Deps) (*Node, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	if deps.Logger == nil || deps.Clock == nil || deps.Listener == nil || sm == nil {
		return nil, errors.New("node needs a logger, a clock, a raft listener and a state machine")
	}
	if (deps.Peers == nil || deps.Discovery == nil) && cfg.BootstrapExpect != 1 {
		return nil, errors.New("a node needs peers and discovery unless its cluster has only one node")
	}
	if deps.Wall == nil {
		deps.Wall = time.Now
	}
	if cfg.RaftAddress == "" {
		cfg.RaftAddress = deps.Listener.Addr().String()
	}
	if err := storage.CheckNotDiverged(cfg.DataDir); err != nil {
		return nil, err
	}
	id, err := storage.LoadIdentity(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	self := JoinRequest{ID: id.NodeID, Name: cfg.Name, RaftAddress: cfg.RaftAddress, GRPCAddress: cfg.GRPCAddress}
	if err := self.check(); err != nil {
		return nil, fmt.Errorf("node configuration: %w", err)
	}
	n := &Node{
		cfg: cfg, deps: deps, sm: sm, id: id,
		log:    deps.Logger.With("node", cfg.Name),
		origin: time.Now(),
		asked:  newQuestions(), documents: newEnforcer(sm),
		changed: newBroadcast(), readiness: newBroadcast(),
		ready: make(chan struct{}),
		fatal: make(chan error, 1), snapshotting: make(chan struct{}, 1),
	}
	n.proposer = newProposer(cfg.MaxInFlight, n.asked)
	n.freshAt.Store(-1)
	n.hasState.Store(id.ClusterID != "")
	n.reads, n.proofs = newSharedCalls(n.askIndex), newSharedCalls(n.proveIndex)
	return n, nil
}

// Ready is closed when the node first could answer: restored, replayed and provably up to date. Reasons reports whether it can now.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// ID is the node's id: a UUID, the Raft server id.
func (n *Node) ID() string { return n.identity().NodeID }

// Name is what operators call the node.
func (n *Node) Name() string { return n.cfg.Name }

// ClusterID is the id of the node's cluster; empty before it has been a member of one.
func (n *Node) ClusterID() string { return n.identity().ClusterID }

// ServerDUID is the DUID that all nodes answer with (OPTION_SERVERID); nil before the cluster is founded.
func (n *Node) ServerDUID() []byte { return n.sm.Settings().ServerDUID }

// Now is cluster time: the clock of the newest applied entry plus the monotonic time since.
func (n *Node) Now() binding.Time { return n.deps.Clock.Now() }

// LeaderChanged is closed at the next change of the leader or of the readiness to take proposals: take it, look, then wait.
func (n *Node) LeaderChanged() <-chan struct{} { return n.changed.wait() }

// Drain begins a planned stop: the node turns not ready, and while Run runs it hands leadership over to another voter whenever
// it has it. Everything else goes on as before, proposals included as long as it leads. It is for the time between the decision
// to stop and the end of Run's context, in which relays move to other nodes.
func (n *Node) Drain() {
	if !n.draining.Swap(true) {
		if err := n.announce(); err != nil {
			n.log.Debug("the other nodes are not told that this one stops", "error", err)
		}
	}
	n.changed.notify()
	n.readiness.notify()
}

// fail ends the node with err, unless another error is ending it already.
func (n *Node) fail(err error) {
	select {
	case n.fatal <- err:
	default:
	}
}

// self is what the node's gossip says.
func (n *Node) self() membership.Peer {
	id := n.identity()
	return membership.Peer{
		ID: id.NodeID, Name: n.cfg.Name, RaftAddress: n.cfg.RaftAddress, GRPCAddress: n.cfg.GRPCAddress,
		Expect: n.cfg.BootstrapExpect, Voter: !n.cfg.NonVoter, HasState: n.hasState.Load(), ClusterID: id.ClusterID,
		Stopping: n.draining.Load(),
	}
}

// announce sends what has changed about this node by gossip.
func (n *Node) announce() error {
	if n.deps.Discovery == nil {
		return nil
	}
	if err := n.deps.Discovery.Announce(n.self()); err != nil {
		return fmt.Errorf("announce node: %w", err)
	}
	return nil
}

// Describe is what the node says of itself. stateHash asks for a walk over the whole state.
func (n *Node) Describe(ctx context.Context, stateHash bool) (Description, error) {
	d := Description{
		NodeID: n.ID(), Name: n.cfg.Name, ClusterID: n.ClusterID(), State: n.State(), AppliedIndex: n.sm.Applied(), Fresh: -1,
		Reasons: n.Reasons(), Version: n.cfg.Version, BootstrapExpect: n.cfg.BootstrapExpect,
		RaftAddress: n.cfg.RaftAddress, GRPCAddress: n.cfg.GRPCAddress, HasState: n.hasState.Load(),
		Level: n.sm.Level(), MaxLevel: n.sm.MaxLevel(), WallOffset: n.WallOffset(), TLSMode: mtls.Off,
	}
	if n.deps.TLS != nil {
		d.TLSMode, d.TLSNotAfter = n.deps.TLS.Mode(), n.deps.TLS.NotAfter()
	}
	if n.deps.Policy != nil {
		d.Policy = n.deps.Policy()
	}
	for kind := range d.Documents {
		d.Documents[kind] = n.documents.inForce[kind].Load()
	}
	d.Checkpoint, _ = n.sm.Checkpoint()
	if view := n.founders.Load(); view != nil && !d.HasState {
		d.Founders = *view
	}
	if age, ok := n.Fresh(); ok {
		d.Fresh = age
	}
	d.Ready = len(d.Reasons) == 0
	if s, ok := n.server(n.ID()); ok {
		d.Voter = s.Suffrage == raft.Voter
	}
	if n.raft.Load() == nil {
		return d, ctx.Err()
	}
	v := n.sm.View()
	defer v.Release()
	d.Bindings, d.AppliedIndex = v.Len(), v.Index()
	if stateHash {
		d.StateHash = fmt.Sprintf("%x", v.Hash())
	}
	return d, ctx.Err()
}

// StateMachine is what a node needs of the replicated state machine: *fsm.FSM.
type StateMachine interface {
	raft.BatchingFSM
	// Applied is the index of the newest applied entry: applied, not merely queued.
	Applied() uint64
	// Wait returns when the entry with the index, or a later one, has been applied, or with ctx's error.
	Wait(ctx context.Context, index uint64) error
	// View is the state after the newest applied entry.
	View() *store.View
	// Feed reports changes when a view shows them.
	Feed() *watch.Feed
	// Clock is the clock of the newest applied entry.
	Clock() binding.Time
	// Settings are the cluster's replicated settings; zero before the cluster is founded.
	Settings() fsm.Settings
	// MaintenanceDue reports whether a tick would expire, sweep or prune something.
	MaintenanceDue() bool
	// Level is the format level that is active in the log, MaxLevel the highest that the state machine reads.
	Level() uint32
	MaxLevel() uint32
	// Checkpoint is the newest checkpoint; due reports whether another is worth an entry. A state machine that does not agree with
	// a checkpoint in the log calls Node.Diverged before anything after it is shown.
	Checkpoint() (c fsm.Checkpoint, due bool)
}

var _ StateMachine = (*fsm.FSM)(nil)
