package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/clustertime"
	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/documents"
	"github.com/leasehold/leasehold/cluster/internal/election"
	"github.com/leasehold/leasehold/cluster/internal/leader"
	"github.com/leasehold/leasehold/cluster/internal/read"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/roster"
	"github.com/leasehold/leasehold/cluster/internal/serving"
	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/watch"
	"github.com/leasehold/leasehold/internal/dnscache"
	"github.com/leasehold/leasehold/internal/host"
	"github.com/leasehold/leasehold/internal/partial"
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
	// Feeders reports whether an agent of the source is connected, and whether the source's agents have sent all changes that they know of. Only the
	// leader calls Feeders, and passes the result of Node.AwaitsAgents as awaitsAgents. If Feeders is nil, the leader never waits for agents.
	Feeders   func(source string, awaitsAgents bool) (connected, current bool)
	Policy    func() string                       // returns the value for Description.Policy; nil: that field stays empty
	Intercept func(raft.Transport) raft.Transport // wraps Raft's transport, so that tests can inject faults; may be nil
	// AssumeDocuments gets the newest documents in the log of a node that has started alone, before the node answers relays. They may never be
	// committed: enforce them where they are newer than those of EnforceDocument, and store nothing. When the node has caught up, a call with
	// zero documents takes them back. After an error the node gives no partial answers. It may be nil.
	AssumeDocuments func([fsm.DocumentKinds]fsm.Document) error
}

// StateMachine is the replicated state machine that a node runs. *fsm.FSM implements it.
type StateMachine interface {
	raft.BatchingFSM
	documents.Store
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
	// Ended returns the cluster time of the last tick that was allowed to end leases.
	Ended() binding.Time
	// Sources returns every source that has sent data.
	Sources() []fsm.SourceState
	// RaisedAt returns the index of the newest log entry that has raised the format level from fsm.FloorLevel or above. The node should take a snapshot
	// after that entry. The result is 0 if this process has applied no such entry.
	RaisedAt() uint64
	// Level returns the format level that is active in the log.
	Level() uint32
	// MaxLevel returns the highest format level that the state machine can read.
	MaxLevel() uint32
	// Checkpoint returns the newest checkpoint (a hash of the applied entries). The result "due" is true if enough entries were applied since that
	// checkpoint to propose a new one. If a checkpoint in the log differs from the hash that the state machine has computed, the state machine
	// must call Node.Diverged before it makes later entries visible.
	Checkpoint() (c fsm.Checkpoint, due bool)
}

var (
	_ StateMachine = (*fsm.FSM)(nil)
	_ partial.Node = (*Node)(nil)
)

// Node is a member of a cluster, or a node that is about to create or join one. Its methods may be called from any goroutine.
type Node struct {
	cfg  Config
	deps Deps
	log  *slog.Logger
	sm   StateMachine

	// The parts. Each owns its state, and none knows the Node.
	replica   *replica.Replica
	documents *documents.Enforcer
	time      *clustertime.Keeper
	voter     *election.Voter
	leader    *leader.Leader
	reads     *read.Confirmer
	roster    *roster.Roster
	gate      *serving.Gate
}

// Open checks the configuration, and reads or creates the node's identity. If the data directory is too old to be read, Open converts it, or returns an
// error that wraps fsm.ErrOld. Open starts nothing: call Run next.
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
	if err := convertIfOld(cfg, deps.Logger); err != nil {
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
	if err := contract.CheckRequest(self); err != nil {
		return nil, fmt.Errorf("node configuration: %w", err)
	}
	return assemble(cfg, sm, deps, id, revoked), nil
}

// ID returns the node's id, a UUID that is also its Raft server id.
func (n *Node) ID() string { return n.replica.ID() }

// Name returns the node's name for operators (Config.Name).
func (n *Node) Name() string { return n.cfg.Name }

// ClusterID returns the id of the node's cluster. It is empty until the node has become a member.
func (n *Node) ClusterID() string { return n.replica.ClusterID() }

// ServerDUID returns the DUID that all nodes put into their answers (OPTION_SERVERID), or nil before the cluster is created.
func (n *Node) ServerDUID() []byte { return n.gate.ServerDUID() }

// Now returns cluster time: the timestamp of the newest applied log entry plus the monotonic time that has elapsed since the node applied
// that entry.
func (n *Node) Now() binding.Time { return n.deps.Clock.Now() }

// WallOffset returns this node's wall clock minus cluster time, or 0 before any log entry was applied.
func (n *Node) WallOffset() time.Duration { return n.time.WallOffset() }

// State returns the node's role: "leader", "follower", "candidate", "non-voter", "removed", "starting" or "stopped"; "stalled" for a leader
// whose disk has stalled.
func (n *Node) State() string { return n.replica.State() }

// Term returns the node's current Raft term, or 0 before Raft has started.
func (n *Node) Term() uint64 { return n.replica.Term() }

// ServeTerm answers another node's request for this node's term and clocks. It also works while the node restores its newest snapshot. Errors:
// ErrNotRunning, ErrWrongCluster.
func (n *Node) ServeTerm(clusterID string) (TermReport, error) {
	report, err := n.time.Report(clusterID)
	if err == nil {
		n.leader.NoteCall()
	}
	return report, err
}

// SyncTime returns how long one fsync of the node's log takes at present, or 0 if that is not known yet.
func (n *Node) SyncTime() time.Duration { return n.replica.SyncTime() }

// Standstill returns for how long the cluster has committed next to nothing, although leaders have confirmed this node. It is 0 in a
// cluster that works.
func (n *Node) Standstill() time.Duration { return n.gate.Standstill() }

// DiskStalled returns an error while writes to the node's log wait, and none has ended for two election timeouts, at least 2 s. Raft hangs
// in such a write, so its state is out of date. The node is then not ready, sends nothing as leader, and knows no leader.
func (n *Node) DiskStalled() error { return n.replica.DiskStalled() }

// Ready returns a channel that is closed when the node can answer queries for the first time: it has restored its snapshot, replayed its log
// and confirmed with the leader that it is up to date. Use Reasons to find out whether the node is ready at a later time.
func (n *Node) Ready() <-chan struct{} { return n.gate.Ready() }

// Answering returns a channel that is closed when the node knows the server DUID and enforces the cluster's documents, so that relays may be
// let in. That is when it is ready for the first time, or has started alone and read its log.
func (n *Node) Answering() <-chan struct{} { return n.gate.Answering() }

// Reasons returns why relays should not query this node; the list is empty if the node is ready. Each reason begins with its kind and a
// colon, such as "stale:". A short election is not a reason: the node keeps answering if it was confirmed to be up to date recently enough
// (see Fresh).
func (n *Node) Reasons() []string { return n.gate.Reasons() }

// ReadinessChanged returns a channel that is closed when a kind of reason (such as "stale") appears in the result of Reasons or disappears
// from it. To miss no change, get the channel first, then call Reasons, then wait on the channel. ReadinessChanged may be called before,
// during and after Run.
func (n *Node) ReadinessChanged() <-chan struct{} { return n.gate.ReadinessChanged() }

// Describe returns the node's current status. If stateHash is true, it also computes Description.StateHash, which reads the whole state.
func (n *Node) Describe(ctx context.Context, stateHash bool) (Description, error) {
	d := Description{
		NodeID: n.ID(), Name: n.cfg.Name, ClusterID: n.ClusterID(), State: n.State(), AppliedIndex: n.sm.Applied(), Fresh: -1,
		Reasons: n.Reasons(), Version: n.cfg.Version, BootstrapExpect: n.cfg.BootstrapExpect,
		RaftAddress: n.cfg.RaftAddress, GRPCAddress: n.cfg.GRPCAddress, HasState: n.replica.HasState(),
		Level: n.sm.Level(), MaxLevel: n.sm.MaxLevel(), WallOffset: n.WallOffset(), TLSMode: mtls.Off, Term: n.Term(), AwaitsVote: n.AwaitsVote(),
		Unreached: n.voter.Unreached(), Documents: n.documents.Versions(),
	}
	if n.deps.TLS != nil {
		d.TLSMode, d.TLSNotAfter = n.deps.TLS.Mode(), n.deps.TLS.NotAfter()
	}
	if n.deps.Policy != nil {
		d.Policy = n.deps.Policy()
	}
	d.Checkpoint, _ = n.sm.Checkpoint()
	if !d.HasState {
		d.Founders = n.roster.Founders()
	}
	if age, ok := n.Fresh(); ok {
		d.Fresh = age
	}
	d.Ready = len(d.Reasons) == 0
	if s, ok := n.replica.Server(n.ID()); ok {
		d.Voter = s.Suffrage == raft.Voter
	}
	if n.replica.Raft() == nil {
		return d, ctx.Err()
	}
	v := n.sm.View()
	defer v.Release()
	d.Bindings, d.AppliedIndex = v.Len(), v.Index()
	if m, _ := n.Replayed(); m != nil { // relays get these
		replayed := m.View()
		d.Bindings = replayed.Len()
		replayed.Release()
	}
	if stateHash {
		d.StateHash = fmt.Sprintf("%x", v.Hash())
	}
	return d, ctx.Err()
}
