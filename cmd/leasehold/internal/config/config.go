package config

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/protocol/active"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/starttls"
	"github.com/leasehold/leasehold/protocol/udp"
)

// Config is a node's configuration. Durations are written like "300s" or "1m30s". reference.yaml explains each key.
type Config struct {
	Name    string `yaml:"name" reload:"start"`     // the node's name, unique in its cluster
	DataDir string `yaml:"data_dir" reload:"start"` // the folder for the node's identity, Raft log and snapshots

	Cluster    Cluster     `yaml:"cluster"`
	Raft       Raft        `yaml:"raft" reload:"start"`
	Gossip     Gossip      `yaml:"gossip"`
	GRPC       Endpoint    `yaml:"grpc" reload:"start"`
	HTTP       HTTP        `yaml:"http" reload:"start"`
	Leasequery Leasequery  `yaml:"leasequery" reload:"start"`
	Bulk       Bulk        `yaml:"bulk" reload:"now"`
	Read       Read        `yaml:"read" reload:"start"`
	Drain      Drain       `yaml:"drain" reload:"start"`
	Active     Active      `yaml:"active"`
	UDP        UDP         `yaml:"udp"`
	TLS        TLS         `yaml:"tls" reload:"start"`
	Requestors []Requestor `yaml:"requestors" reload:"now"`
	RelayData  RelayData   `yaml:"relay_data" reload:"now,whole"`
	Sensitive  []uint16    `yaml:"sensitive_options" reload:"now" null:"list codes, or write []"` // codes of the DHCPv6 options that are removed from all answers
	Access     []Access    `yaml:"access" reload:"now"`                                           // roles for certificates that do not contain a role
	Audit      Audit       `yaml:"audit" reload:"start"`
	Findings   Findings    `yaml:"findings" reload:"now,whole"`
	ServerDUID string      `yaml:"server_duid" reload:"founding"` // in hex; used only when the cluster is created
	Insecure   bool        `yaml:"insecure" reload:"start"`       // allows Raft, gRPC, gossip and HTTP without TLS on non-loopback addresses
	Log        Log         `yaml:"log"`

	SensitiveIPv4 []uint16 `yaml:"sensitive_options_ipv4" reload:"now" null:"list codes, or write []"` // codes of the DHCPv4 options that are removed from all answers
}

// Cluster names the node's cluster, and configures how the node finds or creates it.
type Cluster struct {
	// Name is the cluster's name. Gossip ignores nodes that have a different cluster name.
	Name string `yaml:"name" reload:"start"`
	// BootstrapExpect is the number of nodes that create a new cluster together.
	BootstrapExpect int `yaml:"bootstrap_expect" range:"0,9" zero:"only join, never create a cluster" reload:"founding"`
	// Join lists the gossip addresses of other nodes, as host:port.
	Join []string `yaml:"join" reload:"start"`
	// NonVoter means that the node does not vote in Raft. The node still answers relays.
	NonVoter bool `yaml:"non_voter" reload:"start"`
	// ClockMaxStep limits how much the wall clocks of the voters may differ. A new leader trusts their median time only if a majority of the
	// clocks is this close to the median.
	ClockMaxStep time.Duration `yaml:"clock_max_step" range:"1s,24h" reload:"start"`
	// AwaitAgents is how long leases that have run out wait for their feeder to connect: after an outage if that is no agent, and after
	// a restore.
	AwaitAgents time.Duration `yaml:"await_agents" range:"1s,24h" reload:"start"`
	// FirstPolicy is a file with the initial policy. It is used only if the cluster has never had a policy.
	FirstPolicy string `yaml:"first_policy" file:"read" reload:"founding"`

	TLS ClusterTLS `yaml:"tls"`
}

// Raft configures the node's Raft address, timeouts and snapshots.
type Raft struct {
	Listen           string        `yaml:"listen"`    // TCP address, as host:port
	Advertise        string        `yaml:"advertise"` // the address that other nodes connect to; the default is Listen
	HeartbeatTimeout time.Duration `yaml:"heartbeat_timeout"`
	ElectionTimeout  time.Duration `yaml:"election_timeout"`
	LeaderLease      time.Duration `yaml:"leader_lease"`

	ProbeInterval time.Duration `yaml:"probe_interval" range:"0|10ms,1m" want:"10ms to 1m, or 0s for a sixth of leader_lease"`
	ProbeMisses   int           `yaml:"probe_misses" range:"0|2" want:"2 or more, or 0 to switch probes off"`

	SnapshotThreshold uint64 `yaml:"snapshot_threshold"` // a snapshot is taken after this many log entries
	SnapshotBytes     int64  `yaml:"snapshot_bytes"`     // a snapshot is taken after this many octets of log
	TrailingLogs      uint64 `yaml:"trailing_logs"`      // the number of log entries that are kept although a snapshot includes them
}

// Endpoint is the address of a listener. Advertise is the address that others connect to; its default is Listen.
type Endpoint struct {
	Listen    string `yaml:"listen"`
	Advertise string `yaml:"advertise"`
}

// HTTP configures the listener for /livez, /readyz and /metrics.
type HTTP struct {
	Listen string `yaml:"listen"`
	Pprof  bool   `yaml:"pprof"` // also serve Go's profiles at /debug/pprof/
}

// Leasequery has the addresses at which the node receives leasequeries.
type Leasequery struct {
	Listen  netip.AddrPort   `yaml:"listen"`
	AlsoTCP []netip.AddrPort `yaml:"also_tcp"` // more addresses for bulk and active leasequery

	ListenIPv4   netip.AddrPort `yaml:"listen_ipv4"`    // for DHCPv4 leasequery over UDP and TCP; the zero value turns DHCPv4 off
	ServerIDIPv4 netip.Addr     `yaml:"server_id_ipv4"` // sent in option 54; if unset, the address at which the query arrived is used
}

// Bulk has the limits and timeouts of bulk leasequery over TCP (RFC 5460).
type Bulk struct {
	// MaxConnections limits the connections of all requestors together (BULK_LQ_MAX_CONNS).
	MaxConnections             int `yaml:"max_connections" range:"1,1000000"`
	MaxConnectionsPerRequestor int `yaml:"max_connections_per_requestor" range:"0,1000000" zero:"no limit of its own"`
	// MaxWaiting is how many connections may wait in a queue when a limit on connections is reached. Each waits at most MaxWait.
	MaxWaiting int           `yaml:"max_waiting" range:"0,100000" zero:"no connection waits"`
	MaxWait    time.Duration `yaml:"max_wait" range:"0s,300s" want:"0s (no connection waits) to 300s, after which relays give up"`

	MaxQueriesPerConnection int `yaml:"max_queries_per_connection" range:"1,1000000"`
	MaxQueriesPerRequestor  int `yaml:"max_queries_per_requestor" range:"1,1000000"`
	// Rate limits the queries per second of one requestor; 0 means no limit. Burst is the number of queries that may arrive at once before Rate
	// applies.
	Rate  float64 `yaml:"rate" range:"0,1e9" want:"0 to 1e9 queries a second"`
	Burst int     `yaml:"burst" range:"0,1000000000" zero:"two seconds' worth"`

	IdleTimeout time.Duration `yaml:"idle_timeout" range:">0"`
	DataTimeout time.Duration `yaml:"data_timeout" range:">0"` // BULK_LQ_DATA_TIMEOUT of RFC 5460
	MaxViewAge  time.Duration `yaml:"max_view_age" range:"1s"` // an answer that takes longer is ended with QueryTerminated
}

// Read configures how the node answers while the cluster has no leader.
type Read struct {
	// Hold is how long a query waits for a leader.
	Hold time.Duration `yaml:"hold" range:"0s,24h"`
	// MaxStaleness applies after Hold: the node still answers if it was known to be up to date at most this long ago. Beyond 10 s, or the
	// time of an election, it only makes partial DHCPv6 bulk answers end with success.
	MaxStaleness time.Duration `yaml:"max_staleness" range:"0s,24h"`
	// MaxIsolation is for how long after it was last up to date a node that is cut off gives partial answers; 0: never. If a file sets only
	// MaxStaleness, it has that value.
	MaxIsolation time.Duration `yaml:"max_isolation" range:"0s,8760h"`
}

// Drain configures the graceful shutdown of a node.
type Drain struct {
	// Delay is how long the node still accepts connections after it starts to report "not ready". In this time, virtual addresses and routes can
	// move to other nodes.
	Delay time.Duration `yaml:"delay" range:"0s,24h"`
	// Timeout is how long the node may take, after Delay, to finish the answers that are in progress.
	Timeout time.Duration `yaml:"timeout" range:"0s,24h"`
}

// Log configures the log of a node, an agent or `leasehold routes`.
type Log struct {
	Level  string `yaml:"level" reload:"now"`    // debug, info, warn or error
	Format string `yaml:"format" reload:"start"` // text or json
}

// Default returns a node's default configuration, which an empty file also gives. Where another package defines a default, that default is
// used.
func Default() Config {
	node := cluster.DefaultConfig()
	return Config{
		Cluster: Cluster{Name: node.ClusterName, BootstrapExpect: node.BootstrapExpect, ClockMaxStep: node.ClockMaxStep, AwaitAgents: node.AwaitAgents, TLS: ClusterTLS{Mode: mtls.Off}},
		Raft: Raft{
			Listen: "127.0.0.1:5471", HeartbeatTimeout: node.HeartbeatTimeout, ElectionTimeout: node.ElectionTimeout, LeaderLease: node.LeaderLease,
			ProbeMisses: node.ProbeMisses, SnapshotThreshold: node.SnapshotThreshold, SnapshotBytes: node.SnapshotBytes, TrailingLogs: node.TrailingLogs,
		},
		Gossip:     Gossip{Listen: "127.0.0.1:5472"},
		GRPC:       Endpoint{Listen: "127.0.0.1:" + GRPCPort},
		HTTP:       HTTP{Listen: "127.0.0.1:5473"},
		Leasequery: Leasequery{Listen: netip.AddrPortFrom(netip.IPv6Unspecified(), udp.DefaultPort), AlsoTCP: []netip.AddrPort{}},
		Bulk: Bulk{ // MaxConnectionsPerRequestor stays 0, so that only MaxConnections applies
			MaxConnections: bulk.DefaultMaxConnections, MaxQueriesPerConnection: bulk.DefaultMaxQueriesPerConnection,
			MaxQueriesPerRequestor: bulk.DefaultMaxQueriesPerRequestor, MaxWaiting: 2000, MaxWait: bulk.DefaultMaxWait,
			IdleTimeout: bulk.DefaultIdleTimeout, DataTimeout: bulk.DefaultDataTimeout, MaxViewAge: bulk.DefaultMaxViewAge,
		},
		Read:  Read{Hold: node.ReadHold, MaxStaleness: node.MaxStaleness, MaxIsolation: node.MaxIsolation},
		Drain: Drain{Delay: 5 * time.Second, Timeout: bulk.DefaultDrainTimeout},
		Active: Active{
			MaxSubscriptions: active.DefaultMaxSubscriptions, IdleInterval: active.DefaultIdleInterval, DataTimeout: active.DefaultDataTimeout,
			CatchUp: node.CatchUp,
		},
		UDP:       UDP{Enabled: true, Rate: 1000, MaxHops: udp.DefaultMaxHops, Hold: udp.DefaultHold},
		TLS:       TLS{Mode: TLSOff, HandshakeTimeout: starttls.DefaultHandshakeTimeout, MaxStrangers: bulk.DefaultMaxStrangers},
		RelayData: RelayData{Mode: OnRequest, Place: InClientData},
		Findings:  Findings{SourceSilence: 15 * time.Minute},
		Log:       Log{Level: "info", Format: "text"},
	}
}
