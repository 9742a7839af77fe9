package replica

import (
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/transport"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/dnscache"
	"github.com/leasehold/leasehold/internal/host"
)

// Config is the part of cluster.Config that a Replica needs. The fields are documented there.
type Config struct {
	Name, RaftAddress, GRPCAddress string
	DataDir, ClusterName           string
	BootstrapExpect                int
	NonVoter                       bool

	HeartbeatTimeout, ElectionTimeout, LeaderLease time.Duration
	SnapshotInterval, JoinInterval                 time.Duration
	SnapshotThreshold, TrailingLogs                uint64
	SnapshotBytes                                  int64
	MaxAppendEntries                               int
}

// Machine is the state machine to which Raft applies the log.
type Machine interface {
	raft.BatchingFSM
	Applied() uint64
	Settings() fsm.Settings
	RaisedAt() uint64
}

// Deps is the part of cluster.Deps that a Replica needs. The fields are documented there.
type Deps struct {
	Logger    *slog.Logger
	Machine   Machine
	Listener  net.Listener
	TLS       *mtls.Credentials
	Discovery contract.Discovery
	Names     *dnscache.Cache
	Host      *host.Host
	Intercept func(raft.Transport) raft.Transport
}

// Replica is a node's Raft server. Its methods may be called from any goroutine.
type Replica struct {
	cfg     Config
	deps    Deps
	log     *slog.Logger
	sm      Machine
	origin  time.Time // instants count from here
	changed *routine.Signal

	idMu     sync.Mutex
	id       storage.Identity
	hasState atomic.Bool
	removed  atomic.Bool

	commitWatch commitWatch

	// Run sets these before it sets raft. So whoever has seen raft may read them.
	storage *storage.Storage
	link    *transport.Transport
	asker   transport.IndexAsker
	prober  transport.Prober
	began   time.Duration

	voting       atomic.Pointer[raft.Raft] // set as soon as Raft runs
	raft         atomic.Pointer[raft.Raft] // the same, but set only when the newest snapshot is restored
	leadership   chan bool
	requests     *Requests
	installing   atomic.Bool
	handingOver  atomic.Bool
	handOverTerm atomic.Uint64 // the newest term in which HandOver was called

	// Each of these is full while one caller does what the others must wait for.
	changingMembers chan struct{}
	snapshotting    chan struct{}
	announcing      chan struct{}

	// The steps of a stop. None is ever taken back.
	draining atomic.Bool
	failed   atomic.Bool // the stop is not planned
	stopping atomic.Bool
	diverged atomic.Pointer[error]
	fatal    chan error
}

// leadershipQueue is the buffer size for Raft's leadership notifications: Raft's main loop blocks when the buffer is full.
const leadershipQueue = 64

// New returns a Replica with the identity from its data directory. It starts nothing.
func New(cfg Config, id storage.Identity, deps Deps) *Replica {
	rep := &Replica{
		cfg: cfg, deps: deps, log: deps.Logger, sm: deps.Machine, id: id, origin: time.Now(), changed: routine.NewSignal(),
		leadership: make(chan bool, leadershipQueue), requests: newRequests(), fatal: make(chan error, 1),
		changingMembers: make(chan struct{}, 1), snapshotting: make(chan struct{}, 1), announcing: make(chan struct{}, 1),
	}
	rep.hasState.Store(id.ClusterID != "")
	return rep
}

// Instant returns the monotonic time since New. All parts of a node measure with it, so changes of the wall clock do not affect them.
func (rep *Replica) Instant() time.Duration { return time.Since(rep.origin) }

// Changed returns a channel that the next Notify closes. Get the channel first, then check the state, then wait on the channel.
func (rep *Replica) Changed() <-chan struct{} { return rep.changed.Next() }

// Notify signals a change of the leader, or of what this node can do as leader or follower.
func (rep *Replica) Notify() { rep.changed.Notify() }

// Raft returns the Raft server, or nil until the newest snapshot is restored. Make requests that go through its queues with Ask.
func (rep *Replica) Raft() *raft.Raft { return rep.raft.Load() }

// Voting is like Raft, but returns the server while the newest snapshot is restored, too. It votes and stores entries by then.
func (rep *Replica) Voting() *raft.Raft { return rep.voting.Load() }

// Leadership delivers true when Raft makes this node the leader, and false when that ends. One goroutine must keep reading it.
func (rep *Replica) Leadership() <-chan bool { return rep.leadership }

// Began returns the instant at which Raft began to run. Like Storage, Link, Asker and Prober, it may be called once Raft is not nil.
func (rep *Replica) Began() time.Duration { return rep.began }

// Storage returns the open data directory.
func (rep *Replica) Storage() *storage.Storage { return rep.storage }

// Link returns Raft's transport.
func (rep *Replica) Link() *transport.Transport { return rep.link }

// Asker returns what asks other nodes for read indexes on Raft's port, or nil if Deps.Intercept hides it.
func (rep *Replica) Asker() transport.IndexAsker { return rep.asker }

// Prober returns what probes other nodes on Raft's port, or nil if Deps.Intercept hides it.
func (rep *Replica) Prober() transport.Prober { return rep.prober }

// Term returns the node's current Raft term, or 0 before Raft has started.
func (rep *Replica) Term() uint64 {
	if r := rep.raft.Load(); r != nil {
		return r.CurrentTerm()
	}
	return 0
}

// State returns the node's role: "leader", "follower", "candidate", "non-voter", "removed", "starting" or "stopped"; "stalled" for a leader
// whose disk has stalled.
func (rep *Replica) State() string {
	r := rep.raft.Load()
	if r == nil {
		return "starting"
	}
	s, member := rep.Server(rep.ID())
	switch state := r.State(); {
	case state == raft.Shutdown:
		return "stopped"
	case rep.removed.Load() || (!member && rep.ClusterID() != ""):
		return "removed"
	case !member:
		return "starting"
	case s.Suffrage != raft.Voter:
		return "non-voter"
	case state == raft.Leader && rep.DiskStalled() != nil:
		return "stalled"
	default:
		return strings.ToLower(state.String())
	}
}

// diskPatience is the least time for which no write may end before the disk counts as stalled. A disk that is only slow ends writes, but
// on a busy machine one write can take longer than a short election timeout.
const diskPatience = 2 * time.Second

// longestWrite is the number of syncs in a deletion from the log.
const longestWrite = 4

// slowestSync limits how much patience a slow disk earns.
const slowestSync = time.Second

// SyncTime returns how long one sync of the node's log takes at present, or 0 before Raft has started.
func (rep *Replica) SyncTime() time.Duration {
	if rep.voting.Load() == nil {
		return 0
	}
	return rep.storage.SyncTime()
}

// TimeOfSyncs returns what must be added to a time limit, so that the node's disk can make n syncs within it.
func (rep *Replica) TimeOfSyncs(n int) time.Duration {
	return time.Duration(n) * min(rep.SyncTime(), slowestSync)
}

// DiskStalled returns an error while writes to the node's log wait, and none has ended for two election timeouts, at least 2 s, beyond the
// usual time of a write. Raft hangs in such a write, so its state is out of date. The node is then not ready, sends nothing as leader,
// and knows no leader.
func (rep *Replica) DiskStalled() error {
	if rep.voting.Load() == nil { // the storage may not be open yet
		return nil
	}
	patience := max(diskPatience, 2*rep.cfg.ElectionTimeout)
	if stalled := rep.storage.Stalled(); stalled > patience && stalled > patience+rep.TimeOfSyncs(longestWrite) {
		return fmt.Errorf("no write to the disk has ended for %v", stalled.Round(time.Second))
	}
	return nil
}
