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
	"github.com/leasehold/leasehold/internal/dnscache"
	"github.com/leasehold/leasehold/internal/host"
)

// Deps holds the dependencies of a node. Logger, Clock and Listener are required.
type Deps struct {
	Logger    *slog.Logger
	Clock     *Clock            // keeps cluster time; the state machine must report every applied entry to Clock.Applied
	Listener  net.Listener      // accepts Raft connections; Run closes it
	TLS       *mtls.Credentials // credentials for Raft connections; nil: clear text
	Peers     Peers             // calls other nodes; may be nil only in a cluster of one node
	Discovery Discovery         // finds other nodes; Node.Run starts it; may be nil only in a cluster of one node
	Names     *dnscache.Cache   // resolves the members' host names; Node.Run refreshes it, and Peers should share it; nil: a new one
	Wall      func() time.Time  // reads the wall clock; nil: time.Now
	Host      *host.Host        // has the disk; nil: this machine
	// Feeds reports whether an agent of the source is connected, and whether the source's agents have sent all changes that they know of. It
	// is called only on the leader. If it is nil, the leader never waits for agents.
	Feeds     func(source string) (connected, current bool)
	Policy    func() string                       // returns the value for Description.Policy; nil: that field stays empty
	Intercept func(raft.Transport) raft.Transport // wraps Raft's transport, so that tests can inject faults; may be nil
	// AssumeDocuments gets the newest documents in the log of a node that has started alone, before the node answers relays. They may never be
	// committed: enforce them where they are newer than those of EnforceDocument, and store nothing. When the node has caught up, a call with
	// zero documents takes them back. After an error the node gives no partial answers. It may be nil.
	AssumeDocuments func([fsm.DocumentKinds]fsm.Document) error
}

// Node is a member of a cluster, or a node that is about to create or join one. Its methods may be called from any goroutine.
type Node struct {
	cfg  Config
	deps Deps
	log  *slog.Logger
	sm   StateMachine

	// Identity.
	idMu sync.Mutex
	id   Identity

	// Raft, and how the node starts and stops: run.go, start.go, transfer.go, diverged.go.
	origin      time.Time                 // the zero point of monotonic instants
	raft        atomic.Pointer[raft.Raft] // nil before the snapshot is restored
	voting      atomic.Pointer[raft.Raft] // the same, but set as soon as Raft runs
	began       time.Duration             // when Raft began to run; set before raft
	link        *transport.Transport      // Raft's transport; set before raft
	asked       *questions                // counts the requests that Raft has not answered yet
	draining    atomic.Bool               // not ready, and giving leadership away
	handingOver atomic.Bool               // leadership is being handed over just now
	failed      atomic.Bool               // draining because of an error, so the stop is not announced as planned
	unreached   atomic.Pointer[[]string]  // see Description.Unreached
	stopping    atomic.Bool               // takes no more proposals, and asks Raft for nothing else
	diverged    atomic.Pointer[error]     // why nothing may be served: see Diverged
	fatal       chan error                // the first error that ends the node

	// The data directory: snapshot.go.
	storage      *storage.Storage // set before raft
	restoring    atomic.Bool      // the state machine is reading a snapshot
	snapshotting chan struct{}    // full while Raft takes a snapshot for a caller of Snapshot

	// Membership: bootstrap.go, discovery.go, join.go.
	hasState     atomic.Bool            // the node has a Raft log or a snapshot
	removed      atomic.Bool            // the node was removed from its cluster
	founders     atomic.Pointer[string] // digest of the founders that this node sees
	unclear      atomic.Pointer[string] // why it is not clear which cluster to join: see meant
	admission    chan struct{}          // full during a change of membership: see beginAdmission
	announcing   sync.Mutex             // one announcement at a time, or an older one could replace that of a stop
	voteRequests sync.Map               // by node id: whether the node asked this leader for a vote

	// Leading: lead.go, propose.go.
	proposer  *proposer
	leadTerm  atomic.Uint64 // the term in which this node leads and has applied all that came before; 0: none
	readyTerm atomic.Uint64 // leadTerm, once the first entry of the term is applied: see lead
	changed   *broadcast    // signals a change of the leader, or of the readiness to take proposals

	// Early elections: election_probe.go, election_early.go.
	prober         transport.Prober     // probes other voters; may be nil; set before raft
	loss           atomic.Pointer[loss] // the newest loss of a leader; it may be over
	earlyElections atomic.Uint64
	lostLeaders    atomic.Uint64

	// Reads: read.go, read_forward.go, read_staleness.go.
	asker     transport.IndexAsker // asks other nodes for read indexes without gRPC; nil: none; set before raft
	reads     *sharedCalls         // combines concurrent calls of ReadIndex on any node
	proofs    *sharedCalls         // combines concurrent proofs of a read index on the leader
	freshAt   atomic.Int64         // instant of the newest proof of freshness; negative: none
	busyUntil atomic.Int64         // the last read's instant plus idleAfter

	// Cluster time and expiry: clock_start.go, outage.go, expiry_grace.go.
	carried     atomic.Pointer[carried]
	clockOpen   atomic.Bool // this node leads, but the starting time of its term is not settled yet
	jump        atomic.Pointer[jump]
	overdue     atomic.Pointer[overdue] // what this node waits for as leader; nil: nothing
	outageEnd   atomic.Int64            // cluster time at which this leader ended an outage, until the log says whom it awaits; else 0
	unconfirmed atomic.Bool             // the leader confirms no reads yet: see overdue

	documents *enforcer  // documents.go
	alone     aloneState // alone.go, alone_start.go

	// Readiness: readiness.go.
	isolated  atomic.Bool // no majority of the voters answers: see checkIsolation
	readiness *broadcast  // signals a change in the kinds of Reasons
	ready     chan struct{}
	readyOnce sync.Once
}

// Open checks the configuration, and reads or creates the node's identity. It starts nothing: call Run next.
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
	if deps.Names == nil {
		deps.Names = new(dnscache.Cache)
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
	revoked, err := storage.LoadRevoked(cfg.DataDir)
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
		fatal: make(chan error, 1), snapshotting: make(chan struct{}, 1), admission: make(chan struct{}, 1),
	}
	n.proposer = newProposer(cfg.MaxInFlight, n.asked)
	n.freshAt.Store(-1)
	n.alone.revoked.Store(revoked)
	n.alone.answering = make(chan struct{})
	n.alone.answer = sync.OnceFunc(func() { close(n.alone.answering) })
	n.hasState.Store(id.ClusterID != "")
	n.reads, n.proofs = newSharedCalls(n.askIndex), newSharedCalls(n.proveIndex)
	return n, nil
}

// Ready returns a channel that is closed when the node can answer queries for the first time: it has restored its snapshot, replayed its log
// and confirmed with the leader that it is up to date. Use Reasons to find out whether the node is ready at a later time.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// ID returns the node's id, a UUID that is also its Raft server id.
func (n *Node) ID() string { return n.identity().NodeID }

// Name returns the node's name for operators (Config.Name).
func (n *Node) Name() string { return n.cfg.Name }

// ClusterID returns the id of the node's cluster. It is empty until the node has become a member.
func (n *Node) ClusterID() string { return n.identity().ClusterID }

// ServerDUID returns the DUID that all nodes put into their answers (OPTION_SERVERID), or nil before the cluster is created.
func (n *Node) ServerDUID() []byte {
	duid := n.sm.Settings().ServerDUID
	if replayed := n.alone.serverDUID.Load(); len(duid) == 0 && replayed != nil {
		return *replayed
	}
	return duid
}

// Now returns cluster time: the timestamp of the newest applied log entry plus the monotonic time that has elapsed since the node applied
// that entry.
func (n *Node) Now() binding.Time { return n.deps.Clock.Now() }

// LeaderChanged returns a channel that is closed when the leader changes, or when this node starts or stops accepting proposals. To miss no
// change, get the channel first, then check the state, then wait on the channel.
func (n *Node) LeaderChanged() <-chan struct{} { return n.changed.wait() }

// Drain begins a planned stop. The node becomes not ready, and hands over leadership to another voter if it is the leader or becomes the
// leader later. Everything else keeps working: while the node is still the leader, it also accepts proposals. Call Drain some time before
// cancelling Run's context, so that relays can move to other nodes.
func (n *Node) Drain() {
	if !n.draining.Swap(true) {
		if err := n.announce(); err != nil {
			n.log.Debug("the other nodes are not told that this one stops", "error", err)
		}
	}
	n.changed.notify()
	n.readiness.notify()
}

// DrainAfterFailure is Drain for a node that stops because of an error. The other nodes then report it as down, and not as restarting.
func (n *Node) DrainAfterFailure() {
	n.failed.Store(true)
	n.Drain()
}

// fail ends the node with err, unless another error is ending it already.
func (n *Node) fail(err error) {
	select {
	case n.fatal <- err:
	default:
	}
}

// self returns the data that this node announces by gossip.
func (n *Node) self() membership.Peer {
	id := n.identity()
	return membership.Peer{
		ID: id.NodeID, Name: n.cfg.Name, RaftAddress: n.cfg.RaftAddress, GRPCAddress: n.cfg.GRPCAddress,
		Expect: n.cfg.BootstrapExpect, Voter: !n.cfg.NonVoter, HasState: n.hasState.Load(), ClusterID: id.ClusterID,
		Stopping: n.draining.Load() && !n.failed.Load(),
	}
}

// announce sends what has changed about this node by gossip.
func (n *Node) announce() error {
	if n.deps.Discovery == nil {
		return nil
	}
	n.announcing.Lock()
	defer n.announcing.Unlock()
	if err := n.deps.Discovery.Announce(n.self()); err != nil {
		return fmt.Errorf("announce node: %w", err)
	}
	return nil
}

// Describe returns the node's current status. If stateHash is true, it also computes Description.StateHash, which reads the whole state.
func (n *Node) Describe(ctx context.Context, stateHash bool) (Description, error) {
	d := Description{
		NodeID: n.ID(), Name: n.cfg.Name, ClusterID: n.ClusterID(), State: n.State(), AppliedIndex: n.sm.Applied(), Fresh: -1,
		Reasons: n.Reasons(), Version: n.cfg.Version, BootstrapExpect: n.cfg.BootstrapExpect,
		RaftAddress: n.cfg.RaftAddress, GRPCAddress: n.cfg.GRPCAddress, HasState: n.hasState.Load(),
		Level: n.sm.Level(), MaxLevel: n.sm.MaxLevel(), WallOffset: n.WallOffset(), TLSMode: mtls.Off, Term: n.Term(), AwaitsVote: n.AwaitsVote(),
	}
	if n.deps.TLS != nil {
		d.TLSMode, d.TLSNotAfter = n.deps.TLS.Mode(), n.deps.TLS.NotAfter()
	}
	if ids := n.unreached.Load(); ids != nil {
		d.Unreached = *ids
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
	if m := n.alone.replayed.Load(); m != nil { // relays get these
		replayed := m.View()
		d.Bindings = replayed.Len()
		replayed.Release()
	}
	if stateHash {
		d.StateHash = fmt.Sprintf("%x", v.Hash())
	}
	return d, ctx.Err()
}

// StateMachine is the replicated state machine that a node runs. *fsm.FSM implements it.
type StateMachine interface {
	raft.BatchingFSM
	// Applied returns the index of the newest applied log entry. Entries that are only queued do not count.
	Applied() uint64
	// Wait blocks until the log entry with the index has been applied. It returns the error of ctx if ctx ends first.
	Wait(ctx context.Context, index uint64) error
	// View returns the state after the newest applied log entry. The caller must release the view.
	View() *store.View
	// Feed returns the stream of changes. A change appears in the stream only after View includes that change.
	Feed() *watch.Feed
	// Clock returns the timestamp of the newest applied log entry.
	Clock() binding.Time
	// Settings returns the cluster's replicated settings, or the zero value before the cluster is created.
	Settings() fsm.Settings
	// MaintenanceDue reports whether a tick would expire, sweep or prune something.
	MaintenanceDue() bool
	// Level returns the format level that is active in the log.
	Level() uint32
	// MaxLevel returns the highest format level that the state machine can read.
	MaxLevel() uint32
	// Checkpoint returns the newest checkpoint (a hash of the applied entries). The result "due" is true if enough entries were applied since that
	// checkpoint to propose a new one. If a checkpoint in the log differs from the hash that the state machine has computed, the state machine
	// must call Node.Diverged before it makes later entries visible.
	Checkpoint() (c fsm.Checkpoint, due bool)
}

var _ StateMachine = (*fsm.FSM)(nil)
