package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/admin"
	"github.com/leasehold/leasehold/cluster/health"
	"github.com/leasehold/leasehold/cluster/ingest"
	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/events"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/monitor"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/policy"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/relays"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/search"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/chore"
	"github.com/leasehold/leasehold/internal/connlimit"
	"github.com/leasehold/leasehold/internal/dnscache"
	"github.com/leasehold/leasehold/internal/host"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/proof"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	peerv1 "github.com/leasehold/leasehold/proto/peer/v1"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/starttls"
	"github.com/leasehold/leasehold/protocol/udp"
)

// Process is everything that a node's process is made of.
type Process struct {
	cfg       config.Config // the configuration at the start
	env       Environment
	registry  *prometheus.Registry
	origin    *configOrigin
	log       *slog.Logger
	plainLog  *slog.Logger // as the caller gave it, without chores
	chores    *chore.Record
	security  security
	listeners Listeners
	budget    fileBudget
	pool      *rpc.Pool
	names     dnscache.Cache
	gossip    *membership.Gossip // nil if the node is the only one
	node      *cluster.Node
	machine   *fsm.FSM
	rpc       *rpc.Server
	ingest    *ingest.Service
	events    *events.Service

	administration *admin.Service
	monitor        *monitor.Monitor
	raftMetrics    *RaftMetrics
	reloadError    atomic.Pointer[string] // why the newest reload was refused, or nil if it succeeded

	queries  *querylog.Log // what requestors have asked
	answered *policy.Answered
	relays   *relays.Service

	bulk   *bulk.Server
	udp    *udp.Server           // nil where leasequery over UDP is off
	bulk4  *bulk.Server          // nil where DHCPv4 leasequery is off
	udp4   *udp.Server           // nil where DHCPv4 leasequery is off
	tls    *starttls.Credentials // nil where TLS is off
	health *health.Server

	currentCfg atomic.Pointer[config.Config] // the configuration in force, which a reload replaces
	nodePolicy nodePolicy
	peers      *rpc.Peers

	systemd       daemon.SystemdNotifier
	drainBegan    atomic.Int64   // in Unix nanoseconds, or 0 if no planned stop has begun
	endingAnswers sync.WaitGroup // the goroutine that ends running answers after the state has diverged
}

// Environment is what a node's process gets from its caller.
type Environment struct {
	Version string
	Host    *host.Host // nil: this machine
	// Listen opens the sockets. It is called when the files that the configuration names have been read.
	Listen func() (Listeners, error)
	// MaxLevel is the highest format level that the node offers; 0: the highest that it knows.
	MaxLevel uint32
}

// Node returns the Raft node of the process, so that the simulation can compare states.
func (n *Process) Node() *cluster.Node { return n.node }

// limitedMachine is a state machine that offers fewer format levels than it knows.
type limitedMachine struct {
	*fsm.FSM
	maxLevel uint32
}

func (m limitedMachine) MaxLevel() uint32 { return m.maxLevel }

// Assemble builds a node's process and opens its sockets. It starts nothing.
func Assemble(cfg config.Config, env Environment, log *slog.Logger) (_ *Process, err error) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	daemon.RegisterLogMetric(registry, log)
	chores, plainLog := new(chore.Record), log
	log = chores.Attach(log)
	credentials, err := loadCredentials(cfg.TLS, registry, log)
	if err != nil {
		return nil, err
	}
	n := &Process{cfg: cfg, env: env, registry: registry, log: log, plainLog: plainLog, chores: chores, names: dnscache.Cache{Host: env.Host}, raftMetrics: NewRaftMetrics(registry), tls: credentials,
		systemd: daemon.SystemdNotifier{Log: log}}
	requestors, err := n.nodePolicy.loadInitial(&cfg)
	if err != nil {
		return nil, err
	}
	if err := n.setUpSecurity(registry); err != nil {
		return nil, err
	}
	n.pool = rpc.NewPool(n.security.credentials, append(n.security.guard.DialOptions(), rpc.WithNames(&n.names))...)
	n.peers = rpc.NewPeers(n.pool)
	n.currentCfg.Store(&cfg)
	if n.listeners, err = env.Listen(); err != nil {
		return nil, errors.Join(err, n.pool.Close())
	}
	n.budget = newFileBudget(&cfg, daemon.OpenFiles())
	evicted := connlimit.NewMetrics(registry)
	n.listeners.HTTP = connlimit.New("http", n.budget.http, log, evicted).Listener(n.listeners.HTTP)
	n.listeners.GRPC = connlimit.New("grpc", n.budget.grpc, log, evicted).Listener(n.listeners.GRPC)
	defer func() {
		if err != nil {
			n.listeners.close()
			err = errors.Join(err, n.pool.Close())
		}
	}()
	machine, err := n.assembleNode(connlimit.New("gossip", n.budget.gossip, log, evicted))
	if err != nil {
		return nil, err
	}
	n.assembleServices(machine, registry, requestors)
	return n, nil
}

// assembleNode builds the state machine and the node around it.
func (n *Process) assembleNode(gossipLimit *connlimit.Limiter) (*fsm.FSM, error) {
	clock, happened := cluster.NewClock(), leaseevent.New(leaseevent.DefaultSize)
	machine := fsm.New(fsm.Config{
		Logger: n.log.With("part", "fsm"), Applied: clock.Applied, Halt: n.halt, Events: happened,
		Diverged: n.handleDivergence, // Raft runs only after everything is assembled
	})
	c := nodeConfig(n.cfg, n.env.Version)
	c.RaftAddress = cmp.Or(n.cfg.Raft.Advertise, n.listeners.Raft.Addr().String())
	c.GRPCAddress = cmp.Or(n.cfg.GRPC.Advertise, n.listeners.GRPC.Addr().String())
	deps := cluster.Deps{Logger: n.log.With("part", "cluster"), Clock: clock, Listener: n.listeners.Raft, TLS: n.security.credentials, Peers: n.peers,
		Names: &n.names, Host: n.env.Host, Wall: n.env.Host.Now, AssumeDocuments: n.assumeDocuments,
		Policy:  func() string { return *n.nodePolicy.digest.Load() },
		Feeders: func(source string, awaitsAgents bool) (bool, bool) { return n.ingest.Feeders(source, awaitsAgents) }} // n.ingest is set before the node runs
	if usesGossip(&n.cfg) {
		encryption, err := gossipEncryption(&n.cfg)
		if err != nil {
			return nil, err
		}
		gossip, err := membership.New(membership.Config{
			Encryption: encryption, Clear: n.countClearGossip, Accepted: gossipLimit.Admit, Listen: n.listeners.Gossip,
			Cluster: n.cfg.Cluster.Name, Bind: n.cfg.Gossip.Listen, Advertise: n.cfg.Gossip.Advertise, Join: n.cfg.Cluster.Join,
			PeersFile: filepath.Join(n.cfg.DataDir, cluster.PeersFile), Logger: n.log.With("part", "gossip"),
		})
		if err != nil {
			return nil, err
		}
		n.gossip, deps.Discovery = gossip, gossip
	}
	node, err := cluster.Open(c, limitedMachine{machine, cmp.Or(n.env.MaxLevel, fsm.MaxLevel)}, deps)
	if err != nil {
		return nil, err
	}
	n.node, n.machine = node, machine
	n.events = &events.Service{Node: node, Machine: machine, Log: happened, Dialer: n.pool,
		Archives: events.OpenArchives(n.cfg.DataDir, n.log.With("part", "events"))}
	return machine, nil
}

// handleDivergence takes the node out of service when its state differs from the cluster's. It ends running answers at once, without waiting
// for the node to stop.
func (n *Process) handleDivergence(err error) {
	n.node.Diverged(err)
	n.endingAnswers.Go(n.endAnswers)
}

// halt exits the process when an entry of the log cannot be applied. Skipping the entry would make the state diverge, so nothing may run
// after it.
func (n *Process) halt(err error) {
	hint := "if the other nodes continue, set cluster.bootstrap_expect: 0 and empty data_dir so that this node joins again"
	if errors.Is(err, fsm.ErrVersion) {
		hint = "start the newer version that the other nodes run, and keep data_dir"
	} else if errors.Is(err, fsm.ErrOld) {
		hint = "first let an upgraded node lead, with leasehold transfer-leadership; then empty data_dir so that this node joins again"
	}
	n.log.Error("cannot apply an entry of the log; stopping ("+hint+")", "error", err)
	daemon.FlushLog(n.plainLog)
	os.Exit(1)
}

// assembleServices builds the servers of the node's process.
func (n *Process) assembleServices(machine *fsm.FSM, registry *prometheus.Registry, requestors *leasequery.Policy) {
	n.rpc = rpc.NewServer(n.log.With("part", "grpc"), rpc.NewMetrics(registry), n.security.credentials, diskGuard{n.security.guard, n.node})
	n.ingest = ingest.New(n.node, machine, n.pool, n.log.With("part", "ingest"), ingest.NewMetrics(registry))
	ingestv1.RegisterIngestServer(n.rpc, n.ingest)
	ingestv1.RegisterProofsServer(n.rpc, n.ingest)
	n.administration = admin.New(n.node, machine, n.ingest, n.peers, n.pool, n.log.With("part", "admin"))
	adminv1.RegisterAdminServer(n.rpc, n.administration)
	adminv1.RegisterSourcesServer(n.rpc, n.administration)
	adminv1.RegisterGraceServer(n.rpc, n.administration)
	adminv1.RegisterEventsServer(n.rpc, n.events)
	adminv1.RegisterEventKeepingServer(n.rpc, n.events)
	n.serveRevocations()
	peerv1.RegisterPeerServer(n.rpc, rpc.NewPeerService(n.node))
	engine := leasequery.New(EngineConfig(n.cfg, leasequery.NewMetrics(registry), n.log.With("part", "leasequery")), provingNode{n.node, n.ingest})
	answering := n.budget.lowerLimits(BulkConfig(n.cfg, n.tls), daemon.OpenFiles(), n.log)
	n.queries = querylog.New()
	answering.Answering, answering.Queries = n.node.Answering(), n.queries
	overTCP, overUDP := bulk.NewMetrics(registry), (*udp.Metrics)(nil)
	if len(n.listeners.UDP) > 0 || n.listeners.UDP4 != nil {
		overUDP = udp.NewMetrics(registry)
	}
	n.bulk = bulk.New(answering, engine, requestors, n.log.With("part", "bulk"), overTCP)
	n.assembleUDP(engine, requestors, overUDP)
	n.assembleIPv4(engine, requestors, overTCP, overUDP)
	n.relays = relays.NewService(relays.Config{Node: n.node, Dialer: n.pool, Queries: n.queries, Policy: n.nodePolicy.inForce,
		DataDir: n.cfg.DataDir, Host: n.env.Host, IPv4: n.bulk4 != nil, Log: n.log.With("part", "renewals")})
	adminv1.RegisterRelaysServer(n.rpc, n.relays)
	n.administration.UseRelays(n.relays.LeasesBehind)
	adminv1.RegisterSearchServer(n.rpc, search.NewService(n.node, n.administration, n.nodePolicy.store, n.relays.LeasesBehind))
	n.node.EnforceDocument(fsm.DocumentPolicy, n.enforcePolicy)
	n.answered = policy.NewAnswered(n.cfg.DataDir, n.queries, n.log.With("part", "policy"))
	policies := &policy.Service{Node: n.node, Dialer: n.pool, Store: n.nodePolicy.store, Connected: n.connections, IPv4: n.bulk4 != nil,
		Answered: n.answered, Leases: n.relays.Leases, File: func() config.Policy { return n.currentCfg.Load().Policy() }}
	adminv1.RegisterPolicyServer(n.rpc, policies)
	n.assembleMonitor(policies, registry)
	RegisterNodeMetrics(registry, n.node, machine)
	n.RegisterGossipMetric(registry)
	n.RegisterDrainMetric(registry)
	n.health = health.New(n.node.Reasons, n.node.ReadinessChanged, registry, n.log.With("part", "http"))
	n.health.ServeVoter(n.node.AwaitsVote)
	n.health.Describe(n.readyHeader())
	if n.cfg.HTTP.Pprof {
		n.health.ServeProfiles()
	}
	if n.security.credentials != nil {
		n.health.Secure(n.security.credentials, n.guardHTTP)
	}
}

// RegisterGossipMetric registers how much gossip was dropped.
func (n *Process) RegisterGossipMetric(r prometheus.Registerer) {
	r.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "leasehold_gossip_dropped_total", Help: "Gossip messages that could not be read and were dropped.",
	}, func() float64 {
		if n.gossip == nil {
			return 0
		}
		return float64(n.gossip.Dropped())
	}))
}

// provingNode gives the leasequery engine two things. The Node has the leases for the answers. The Prover asks the agents to check their DHCP
// servers for new leases.
type provingNode struct {
	*cluster.Node
	proof.Prover
}

// PolicyChanged returns when the cluster's policy last changed.
func (n provingNode) PolicyChanged() binding.Time { return n.Document(fsm.DocumentPolicy).Time }

// View implements leasequery.State.
func (n provingNode) View(ctx context.Context) (proof.View, error) {
	v, err := n.StoreView(ctx)
	if err != nil {
		return nil, err
	}
	return v, nil
}

// Latest implements leasequery.State.
func (n provingNode) Latest() proof.View { return n.StaleView() }
