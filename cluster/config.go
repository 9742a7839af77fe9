package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/leader"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/partial"
)

// Config is the configuration of a node. Start from DefaultConfig, and add the node's name, addresses and data directory.
type Config struct {
	Name            string // the node's name for operators, unique in its cluster
	DataDir         string // directory for the identity, the Raft log and snapshots; created if missing
	ClusterName     string // nodes with another cluster name are ignored
	BootstrapExpect int    // how many nodes create the cluster together; 0: this node only joins
	NonVoter        bool   // if true, the node answers the queries of relays, but does not vote in Raft
	RaftAddress     string // host:port that other nodes dial for Raft; empty: the listener's address
	GRPCAddress     string // host:port that other nodes dial for gRPC
	Version         string // the program's version, which Describe reports

	HeartbeatTimeout  time.Duration // a follower starts an election if it hears from no leader for 1 to 2 times this duration
	ElectionTimeout   time.Duration // a candidate starts a new election if it has no result after 1 to 2 times this duration
	LeaderLease       time.Duration // a leader steps down if it reaches no majority for this long
	ProbeInterval     time.Duration // how often a voter probes its leader; 0: a sixth of LeaderLease
	ProbeMisses       int           // the leader counts as failed after this many unanswered probes in a row; 0 disables probes and early elections
	SnapshotThreshold uint64        // a snapshot is taken after this many new log entries
	SnapshotBytes     int64         // a snapshot is also taken when the log has grown by this many octets
	SnapshotInterval  time.Duration // how often SnapshotThreshold is checked
	TrailingLogs      uint64        // how many log entries are kept after a snapshot
	MaxAppendEntries  int           // maximum number of log entries in one message and in one disk write

	ReadHold      time.Duration // how long View waits for a leader
	MaxStaleness  time.Duration // without a leader, DHCPv6 bulk answers end with success for this long after the node was last up to date; see View
	MaxIsolation  time.Duration // a node that is cut off gives partial answers for this long after it was last up to date; 0: never
	ProofInterval time.Duration // how often the node checks with the leader that it has all committed entries

	ClockMaxStep       time.Duration // a new leader uses the voters' median wall clock only if most of their clocks are within this distance of the median
	TickInterval       time.Duration // an idle leader proposes a tick after this long, to advance cluster time
	OutageGap          time.Duration // after this time without a leader, or with a frozen one, the leader also waits for feeders that are no agents
	AwaitAgents        time.Duration // how long the leader waits for such a feeder to connect, and after a restore for an agent
	AwaitBatch         time.Duration // after an outage, how long the leader waits for the next batch of an agent that is catching up
	AwaitNews          time.Duration // after an outage, the longest time that the leader waits for agents to catch up
	MaintainLimit      uint32        // maximum number of bindings that one tick changes, for example by expiry or sweeping; other writes wait meanwhile
	MaxInFlight        int64         // maximum total size in octets of the proposed log entries that are not yet applied
	MaxEntry           int           // maximum size in octets of a log entry that Propose accepts
	FoundAlone         time.Duration // with BootstrapExpect 1: a node creates a cluster if the addresses in cluster.join do not answer for this long
	JoinInterval       time.Duration // how often a node tries to create or join a cluster, or to update its address and voter status in the membership
	AdmitInterval      time.Duration // how often the leader checks whether a non-voter can be promoted to voter
	PromoteAfter       time.Duration // how long a non-voter must stay up to date before it is promoted to voter
	CheckpointInterval time.Duration // how often the nodes compare hashes of their applied log entries; skipped if no entries were added
	ShutdownTimeout    time.Duration // at shutdown, how long Run waits for Raft to answer pending requests
	RaftStallTimeout   time.Duration // how long a proposal may wait for room in Raft's queue before it fails with ErrBusy

	ServerDUID []byte        // the cluster's server DUID, used only when the cluster is created; nil: generate a DUID-UUID (RFC 6355)
	CatchUp    time.Duration // how long ended bindings are kept for active leasequery; used only when the cluster is created
}

// DefaultConfig returns the default configuration. Before Open, the caller must add the node's name, addresses and data directory.
func DefaultConfig() Config {
	return Config{
		ClusterName: "leasehold", BootstrapExpect: 1,
		HeartbeatTimeout: time.Second, ElectionTimeout: time.Second, LeaderLease: 600 * time.Millisecond, ProbeMisses: 5,
		SnapshotThreshold: 32768, SnapshotBytes: 2 << 30, SnapshotInterval: time.Minute, TrailingLogs: 16384, MaxAppendEntries: 64,
		ReadHold: 5 * time.Second, MaxStaleness: 10 * time.Second, MaxIsolation: 24 * time.Hour, ProofInterval: 250 * time.Millisecond,
		ClockMaxStep: time.Minute, TickInterval: time.Second, MaintainLimit: 1024,
		OutageGap: time.Minute, AwaitAgents: 5 * time.Minute, AwaitBatch: 3 * time.Minute, AwaitNews: 5 * time.Minute,
		MaxInFlight: 32 << 20, MaxEntry: fsm.MaxEntry,
		JoinInterval: time.Second, AdmitInterval: time.Second, PromoteAfter: 10 * time.Second, CheckpointInterval: 10 * time.Second,
		FoundAlone: time.Minute, ShutdownTimeout: 5 * time.Second, RaftStallTimeout: 5 * time.Second, CatchUp: 10 * time.Minute,
	}
}

// probeInterval returns ProbeInterval or its default. With the default, probes give up on a leader shortly before it would step down.
func (c *Config) probeInterval() time.Duration { return cmp.Or(c.ProbeInterval, c.LeaderLease/6) }

// freshFor returns for how long after its last confirmation a node is ready.
func (c *Config) freshFor() time.Duration {
	return partial.FreshLimit(c.MaxStaleness, 2*(c.HeartbeatTimeout+c.ElectionTimeout)+c.ProofInterval)
}

// check returns everything that is wrong with the configuration that Open was given.
func (c *Config) check() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Name == "" || len(c.Name) > 64 {
		bad("name of %d octets, want 1 to 64", len(c.Name))
	}
	if c.DataDir == "" {
		bad("no data directory")
	}
	if c.ClusterName == "" {
		bad("no cluster name")
	}
	if c.BootstrapExpect < 0 || c.BootstrapExpect > 9 {
		bad("bootstrap_expect %d, want 0 to 9", c.BootstrapExpect)
	}
	if c.GRPCAddress == "" {
		bad("no gRPC address")
	}
	if c.LeaderLease < 5*time.Millisecond || c.LeaderLease > c.HeartbeatTimeout || c.HeartbeatTimeout > c.ElectionTimeout {
		bad("want 5ms <= leader lease (%v) <= heartbeat timeout (%v) <= election timeout (%v)", c.LeaderLease, c.HeartbeatTimeout, c.ElectionTimeout)
	}
	for _, d := range []struct {
		what string
		d    time.Duration
	}{
		{"snapshot interval", c.SnapshotInterval}, {"proof interval", c.ProofInterval}, {"tick interval", c.TickInterval},
		{"join interval", c.JoinInterval}, {"admit interval", c.AdmitInterval}, {"checkpoint interval", c.CheckpointInterval},
		{"clock max step", c.ClockMaxStep},
		{"shutdown timeout", c.ShutdownTimeout}, {"raft stall timeout", c.RaftStallTimeout},
	} {
		if d.d <= 0 {
			bad("%s %v, want more than 0", d.what, d.d)
		}
	}
	if c.ProbeInterval < 0 || c.ProbeMisses < 0 {
		bad("probe interval (%v) and probe misses (%d) must not be negative", c.ProbeInterval, c.ProbeMisses)
	}
	if c.ReadHold < 0 || c.MaxStaleness < 0 || c.PromoteAfter < 0 {
		bad("read hold (%v), max staleness (%v) and promote after (%v) must not be negative", c.ReadHold, c.MaxStaleness, c.PromoteAfter)
	}
	if c.SnapshotThreshold == 0 || c.SnapshotBytes <= 0 || c.MaintainLimit == 0 || c.MaxAppendEntries < 1 || c.MaxAppendEntries > 1024 {
		bad("snapshot threshold, snapshot bytes and maintain limit must be above 0, max append entries 1 to 1024")
	}
	if c.MaxEntry <= 0 || int64(c.MaxEntry)+leader.EntryOverhead > c.MaxInFlight {
		bad("want 0 < max entry (%d octets) < max in flight (%d octets)", c.MaxEntry, c.MaxInFlight)
	}
	if len(errs) > 0 {
		return fmt.Errorf("node configuration: %w", errors.Join(errs...))
	}
	return nil
}
