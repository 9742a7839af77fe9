package cluster

import (
	"context"

	"github.com/leasehold/leasehold/cluster/internal/clustertime"
	"github.com/leasehold/leasehold/cluster/internal/documents"
	"github.com/leasehold/leasehold/cluster/internal/election"
	"github.com/leasehold/leasehold/cluster/internal/leader"
	"github.com/leasehold/leasehold/cluster/internal/read"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/roster"
	"github.com/leasehold/leasehold/cluster/internal/serving"
	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/cluster/internal/survey"
)

// assemble makes the parts of a node, from the bottom up. Each gets only the settings and the other parts that it needs.
func assemble(cfg Config, sm StateMachine, deps Deps, id Identity, revoked *storage.CertificateID) *Node {
	log := deps.Logger.With("node", cfg.Name)
	n := &Node{cfg: cfg, deps: deps, sm: sm, log: log}

	n.replica = replica.New(replica.Config{
		Name: cfg.Name, RaftAddress: cfg.RaftAddress, GRPCAddress: cfg.GRPCAddress, DataDir: cfg.DataDir, ClusterName: cfg.ClusterName,
		BootstrapExpect: cfg.BootstrapExpect, NonVoter: cfg.NonVoter, JoinInterval: cfg.JoinInterval,
		HeartbeatTimeout: cfg.HeartbeatTimeout, ElectionTimeout: cfg.ElectionTimeout, LeaderLease: cfg.LeaderLease,
		SnapshotInterval: cfg.SnapshotInterval, SnapshotThreshold: cfg.SnapshotThreshold, SnapshotBytes: cfg.SnapshotBytes,
		TrailingLogs: cfg.TrailingLogs, MaxAppendEntries: cfg.MaxAppendEntries,
	}, id, replica.Deps{
		Logger: log, Machine: sm, Listener: deps.Listener, TLS: deps.TLS, Discovery: deps.Discovery, Names: deps.Names, Host: deps.Host,
		Intercept: deps.Intercept,
	})

	members := survey.New(n.replica, deps.Peers, func(ctx context.Context) (Description, error) { return n.Describe(ctx, false) }, log)

	n.documents = documents.New(sm, deps.AssumeDocuments, log)

	n.time = clustertime.New(clustertime.Config{ClockMaxStep: cfg.ClockMaxStep, HeartbeatTimeout: cfg.HeartbeatTimeout},
		clustertime.Deps{Replica: n.replica, Survey: members, Machine: sm, Clock: deps.Clock, Wall: deps.Wall, Logger: log})

	n.voter = election.New(election.Config{
		HeartbeatTimeout: cfg.HeartbeatTimeout, ElectionTimeout: cfg.ElectionTimeout, LeaderLease: cfg.LeaderLease,
		ProbeInterval: cfg.probeInterval(), ProbeMisses: cfg.ProbeMisses, ProofInterval: cfg.ProofInterval,
	}, n.replica, log)

	n.leader = leader.New(leader.Config{
		RaftStallTimeout: cfg.RaftStallTimeout, ReadHold: cfg.ReadHold, ProofInterval: cfg.ProofInterval, TickInterval: cfg.TickInterval,
		AdmitInterval: cfg.AdmitInterval, CheckpointInterval: cfg.CheckpointInterval,
		OutageGap: cfg.OutageGap, AwaitAgents: cfg.AwaitAgents, AwaitBatch: cfg.AwaitBatch, AwaitNews: cfg.AwaitNews,
		MaintainLimit: cfg.MaintainLimit, MaxInFlight: cfg.MaxInFlight, MaxEntry: cfg.MaxEntry, ServerDUID: cfg.ServerDUID, CatchUp: cfg.CatchUp,
		FreshFor: cfg.freshFor(), IsolatedWithin: serving.IsolatedWithin(cfg.HeartbeatTimeout),
	}, leader.Deps{Replica: n.replica, Survey: members, Time: n.time, Documents: n.documents, Machine: sm, Logger: log, Feeders: deps.Feeders})

	n.reads = read.New(cfg.ReadHold, read.Deps{Replica: n.replica, Survey: members, Documents: n.documents, Leader: n.leader, Machine: sm, Peers: deps.Peers})

	n.roster = roster.New(roster.Config{
		Name: cfg.Name, RaftAddress: cfg.RaftAddress, GRPCAddress: cfg.GRPCAddress, DataDir: cfg.DataDir,
		BootstrapExpect: cfg.BootstrapExpect, NonVoter: cfg.NonVoter, HeartbeatTimeout: cfg.HeartbeatTimeout, RaftStallTimeout: cfg.RaftStallTimeout,
		FoundAlone: cfg.FoundAlone, JoinInterval: cfg.JoinInterval, AdmitInterval: cfg.AdmitInterval, PromoteAfter: cfg.PromoteAfter,
		FreshFor: cfg.freshFor(),
	}, roster.Deps{
		Replica: n.replica, Survey: members, Machine: sm, Peers: deps.Peers, Discovery: deps.Discovery, Logger: log,
		Accepting: n.leader.Accepting, ConfirmedAt: n.reads.ConfirmedAt,
	})

	n.gate = serving.New(serving.Config{
		FreshFor: cfg.freshFor(), ReadHold: cfg.ReadHold, MaxStaleness: cfg.MaxStaleness, MaxIsolation: cfg.MaxIsolation,
		DataDir: cfg.DataDir, HeartbeatTimeout: cfg.HeartbeatTimeout, ElectionTimeout: cfg.ElectionTimeout, ProofInterval: cfg.ProofInterval,
	}, serving.Deps{
		Replica: n.replica, Survey: members, Reads: n.reads, Time: n.time, Documents: n.documents, Machine: sm, Logger: log,
		TLS: deps.TLS, Revoked: revoked, HoldsReads: n.leader.HoldsReads, Unclear: n.roster.Unclear,
	})
	return n
}
