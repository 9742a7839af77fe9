package roster

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/survey"
)

// Config is the part of cluster.Config that the roster needs. The fields are documented there.
type Config struct {
	Name, RaftAddress, GRPCAddress, DataDir string
	BootstrapExpect                         int
	NonVoter                                bool

	HeartbeatTimeout, RaftStallTimeout                    time.Duration
	FoundAlone, JoinInterval, AdmitInterval, PromoteAfter time.Duration
	FreshFor                                              time.Duration // for how long after its last confirmation a node is ready
}

// Machine is what the roster needs of the state machine.
type Machine interface {
	Wait(ctx context.Context, index uint64) error
	Level() uint32
	MaxLevel() uint32
}

// Deps holds the dependencies of a Roster. Peers and Discovery may be nil in a cluster of one node.
type Deps struct {
	Replica   *replica.Replica
	Survey    *survey.Survey
	Machine   Machine
	Peers     contract.Peers
	Discovery contract.Discovery
	Logger    *slog.Logger

	Accepting   func() error         // returns nil only on a leader that is ready
	ConfirmedAt func() time.Duration // returns the instant at which the node was last known to be up to date, or 0
}

// Roster is a node's part in changes of the membership. Its methods may be called from any goroutine.
type Roster struct {
	cfg         Config
	replica     *replica.Replica
	survey      *survey.Survey
	sm          Machine
	peers       contract.Peers
	discovery   contract.Discovery
	log         *slog.Logger
	accepting   func() error
	confirmedAt func() time.Duration

	founders     atomic.Pointer[string]
	unclear      atomic.Pointer[string]
	voteRequests sync.Map // by node id: whether the node has asked this node, as leader, for a vote
}

// New returns a Roster. It starts nothing.
func New(cfg Config, d Deps) *Roster {
	return &Roster{cfg: cfg, replica: d.Replica, survey: d.Survey, sm: d.Machine, peers: d.Peers, discovery: d.Discovery, log: d.Logger,
		accepting: d.Accepting, confirmedAt: d.ConfirmedAt}
}

// Founders returns a digest of the nodes with which this one would create a cluster, or "" before its first attempt.
func (ro *Roster) Founders() string { return *cmp.Or(ro.founders.Load(), new(string)) }

// Unclear returns why the node cannot decide which cluster to join, or "".
func (ro *Roster) Unclear() string {
	if why := ro.unclear.Load(); why != nil {
		return *why
	}
	return ""
}

// AwaitsVote reports whether the node wants a vote, and has none yet. It may be ready for relays, but cannot make up for another node.
func (ro *Roster) AwaitsVote() bool {
	s, member := ro.replica.Server(ro.replica.ID())
	return !ro.cfg.NonVoter && (!member || s.Suffrage != raft.Voter)
}
