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

// Config is a node's configuration. Durations are written as in "300s" or "1m30s".
type Config struct {
	Name    string `yaml:"name"`     // the node's name, unique in its cluster
	DataDir string `yaml:"data_dir"` // where identity, Raft log and snapshots live

	Cluster    Cluster     `yaml:"cluster"`
	Raft       Raft        `yaml:"raft"`
	Gossip     Gossip      `yaml:"gossip"`
	GRPC       Endpoint    `yaml:"grpc"`
	HTTP       HTTP        `yaml:"http"`
	Leasequery Leasequery  `yaml:"leasequery"`
	Bulk       Bulk        `yaml:"bulk"`
	Read       Read        `yaml:"read"`
	Drain      Drain       `yaml:"drain"`
	Active     Active      `yaml:"active"`
	UDP        UDP         `yaml:"udp"`
	TLS        TLS         `yaml:"tls"`
	Requestors []Requestor `yaml:"requestors"`
	RelayData  RelayData   `yaml:"relay_data"`
	Sensitive  []uint16    `yaml:"sensitive_options"` // option codes never shown
	Access     []Access    `yaml:"access"`            // roles of certificates that name none
	Audit      Audit       `yaml:"audit"`
	Findings   Findings    `yaml:"findings"`
	ServerDUID string      `yaml:"server_duid"` // hex; read at bootstrap only
	Insecure   bool        `yaml:"insecure"`    // lets Raft, gRPC, gossip and HTTP listen beyond loopback in clear text
	Log        Log         `yaml:"log"`

	SensitiveIPv4 []uint16 `yaml:"sensitive_options_ipv4"` // codes of DHCPv4 options never shown
}

// Cluster says which cluster the node belongs to and how it finds it.
type Cluster struct {
	Name            string        `yaml:"name"`             // label of the gossip; nodes of another name are not heard
	BootstrapExpect int           `yaml:"bootstrap_expect"` // how many nodes found the cluster together
	Join            []string      `yaml:"join"`             // gossip addresses of other nodes, host:port
	NonVoter        bool          `yaml:"non_voter"`        // answers relays but has no vote
	ClockMaxStep    time.Duration `yaml:"clock_max_step"`   // how far voters' wall clocks may differ for a new leader to believe them
	AwaitAgents     time.Duration `yaml:"await_agents"`     // how long a leader waits for an agent to connect if leases ran out during an outage
	FirstPolicy     string        `yaml:"first_policy"`     // file with the policy of a cluster that has never had one
	TLS             ClusterTLS    `yaml:"tls"`
}

// Raft is the node's part in consensus.
type Raft struct {
	Listen            string        `yaml:"listen"`    // host:port, TCP
	Advertise         string        `yaml:"advertise"` // what other nodes dial; empty: as listened on
	HeartbeatTimeout  time.Duration `yaml:"heartbeat_timeout"`
	ElectionTimeout   time.Duration `yaml:"election_timeout"`
	LeaderLease       time.Duration `yaml:"leader_lease"`
	ProbeInterval     time.Duration `yaml:"probe_interval"`     // 0: a sixth of LeaderLease
	ProbeMisses       int           `yaml:"probe_misses"`       // 0: no probes
	SnapshotThreshold uint64        `yaml:"snapshot_threshold"` // log entries
	SnapshotBytes     int64         `yaml:"snapshot_bytes"`     // octets of log since the last snapshot
	TrailingLogs      uint64        `yaml:"trailing_logs"`      // log entries kept behind a snapshot
}

// Endpoint is an address to listen on and, where it differs, the one to tell others.
type Endpoint struct {
	Listen    string `yaml:"listen"`
	Advertise string `yaml:"advertise"`
}

// HTTP serves /livez, /readyz and /metrics.
type HTTP struct {
	Listen string `yaml:"listen"`
	Pprof  bool   `yaml:"pprof"` // whether profiles of the process are served below /debug/pprof/
}

// Leasequery is where relays ask.
type Leasequery struct {
	Listen  netip.AddrPort   `yaml:"listen"`
	AlsoTCP []netip.AddrPort `yaml:"also_tcp"` // more addresses for bulk and active leasequery

	ListenIPv4 netip.AddrPort `yaml:"listen_ipv4"` // where DHCPv4 relays ask, over UDP and TCP; the zero value: nowhere
}

// Bulk bounds bulk leasequery over TCP (RFC 5460).
type Bulk struct {
	MaxConnections             int           `yaml:"max_connections"`               // BULK_LQ_MAX_CONNS
	MaxConnectionsPerRequestor int           `yaml:"max_connections_per_requestor"` // 0: as many as in all
	MaxWaiting                 int           `yaml:"max_waiting"`                   // connections that wait for a place; 0: none
	MaxWait                    time.Duration `yaml:"max_wait"`
	MaxQueriesPerConnection    int           `yaml:"max_queries_per_connection"`
	MaxQueriesPerRequestor     int           `yaml:"max_queries_per_requestor"`
	Rate                       float64       `yaml:"rate"`  // queries a second that one requestor may ask; 0: no limit
	Burst                      int           `yaml:"burst"` // how many at once before Rate counts; 0: two seconds' worth
	IdleTimeout                time.Duration `yaml:"idle_timeout"`
	DataTimeout                time.Duration `yaml:"data_timeout"` // BULK_LQ_DATA_TIMEOUT
	MaxViewAge                 time.Duration `yaml:"max_view_age"` // a slower answer is ended with QueryTerminated
}

// Read says how fresh an answer must be.
type Read struct {
	Hold         time.Duration `yaml:"hold"`          // how long a query waits while there is no leader
	MaxStaleness time.Duration `yaml:"max_staleness"` // then it is answered if the node was provably up to date this recently
}

// Drain is how a node stops.
type Drain struct {
	Delay   time.Duration `yaml:"delay"`   // between turning not ready and refusing connections: for addresses to move
	Timeout time.Duration `yaml:"timeout"` // how long running answers may go on after that
}

// Log is how the node logs.
type Log struct {
	Level  string `yaml:"level"`  // debug, info, warn or error
	Format string `yaml:"format"` // text or json
}

// Default is a node's configuration when its file is empty. What other packages have defaults for comes from there.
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
		Bulk: Bulk{ // without MaxConnectionsPerRequestor, which follows MaxConnections
			MaxConnections: bulk.DefaultMaxConnections, MaxQueriesPerConnection: bulk.DefaultMaxQueriesPerConnection,
			MaxQueriesPerRequestor: bulk.DefaultMaxQueriesPerRequestor, MaxWaiting: 2000, MaxWait: bulk.DefaultMaxWait,
			IdleTimeout: bulk.DefaultIdleTimeout, DataTimeout: bulk.DefaultDataTimeout, MaxViewAge: bulk.DefaultMaxViewAge,
		},
		Read:  Read{Hold: node.ReadHold, MaxStaleness: node.MaxStaleness},
		Drain: Drain{Delay: 5 * time.Second, Timeout: bulk.DefaultDrainTimeout},
		Active: Active{
			MaxSubscriptions: active.DefaultMaxSubscriptions, IdleInterval: active.DefaultIdleInterval, DataTimeout: active.DefaultDataTimeout,
			CatchUp: node.CatchUp,
		},
		UDP:       UDP{Enabled: true, Rate: 1000, MaxHops: udp.DefaultMaxHops, Hold: udp.DefaultHold, RawFragments: true},
		TLS:       TLS{Mode: TLSOff, HandshakeTimeout: starttls.DefaultHandshakeTimeout, MaxStrangers: bulk.DefaultMaxStrangers},
		RelayData: RelayData{Mode: OnRequest, Place: InClientData},
		Findings:  Findings{SourceSilence: 15 * time.Minute},
		Log:       Log{Level: "info", Format: "text"},
	}
}
