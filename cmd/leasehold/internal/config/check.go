package config

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/cluster/mtls"
)

// checker collects the errors and warnings of a configuration, each with its key and line.
type checker struct {
	lines    map[string]int
	folder   string // the folder of the configuration file; relative paths start there
	errors   []Problem
	warnings []Problem
	unclear  []Problem // values that may not do what their writer expects; see unclearf
	denied   bool      // one of the errors is that a file could not be read for lack of permission
}

// recordLines stores the line number of each key in the YAML node n, including nested keys, in c.lines.
func (c *checker) recordLines(path string, n *yaml.Node) {
	switch n.Kind {
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			key := n.Content[i].Value
			if path != "" {
				key = path + "." + key
			}
			c.lines[key] = n.Content[i].Line
			c.recordLines(key, n.Content[i+1])
		}
	case yaml.SequenceNode:
		for i, e := range n.Content {
			key := fmt.Sprintf("%s[%d]", path, i)
			c.lines[key] = e.Line
			if e.Kind == yaml.ScalarNode && e.Tag == "!!null" { // the YAML decoder would silently skip the entry
				c.errorf(key, "has no value")
			}
			c.recordLines(key, e)
		}
	}
}

func (c *checker) line(key string) int {
	for {
		if l, ok := c.lines[key]; ok {
			return l
		}
		cut := strings.LastIndexAny(key, ".[")
		if cut < 0 {
			return 0
		}
		key = key[:cut]
	}
}

func (c *checker) errorf(key, format string, args ...any) {
	for _, arg := range args {
		if err, ok := arg.(error); ok && Denied(err) {
			c.denied = true
		}
	}
	c.errorAt(c.line(key), key, fmt.Sprintf(format, args...))
}

func (c *checker) errorAt(line int, key, text string) {
	if len(c.errors) <= maxProblems { // one extra error shows newError that the list is cut short
		c.errors = append(c.errors, Problem{Line: line, Key: key, Text: text})
	}
}

func (c *checker) warnf(key, format string, args ...any) {
	if len(c.warnings) < maxProblems {
		c.warnings = append(c.warnings, Problem{Line: c.line(key), Key: key, Text: fmt.Sprintf(format, args...)})
	}
}

// checkNode runs all checks of a node's configuration.
func (c *checker) checkNode(cfg *Config) {
	c.applyTags(cfg)
	if cfg.Name == "" {
		c.errorf("name", "a node needs a name, unique in its cluster")
	}
	if len(cfg.Name) > 64 {
		c.errorf("name", "has %d octets, want at most 64", len(cfg.Name))
	}
	if cfg.DataDir == "" {
		c.errorf("data_dir", "a node needs a folder of its own for identity, Raft log and snapshots")
	}
	c.checkCluster(cfg)
	c.checkListeners(cfg)
	c.checkBulk(&cfg.Bulk)
	c.checkStaleness(cfg)
	c.checkActive(cfg)
	c.checkUDP(cfg)
	c.checkTLS(cfg)
	c.checkClusterTLS(cfg)
	c.checkPolicy(cfg)
	c.checkIPv4(cfg)
	c.checkFindings(cfg.Findings)
	c.checkLog(cfg.Log)
}

func (c *checker) checkCluster(cfg *Config) {
	if cfg.Cluster.Name == "" {
		c.errorf("cluster.name", "is empty")
	}
	if n := cfg.Cluster.BootstrapExpect; n > 0 && n%2 == 0 {
		c.warnf("cluster.bootstrap_expect", "%d voters tolerate no more failures than %d", n, n-1)
	}
	if cfg.Cluster.BootstrapExpect != 1 && len(cfg.Cluster.Join) == 0 {
		c.errorf("cluster.join", "is empty: a node of a cluster needs the gossip address of at least one other")
	} else if cfg.Cluster.NonVoter && len(cfg.Cluster.Join) == 0 {
		c.warnf("cluster.join", "is empty: a new non-voter finds its cluster only by the gossip address of another node")
	}
	for i, j := range cfg.Cluster.Join {
		c.checkHostPort(fmt.Sprintf("cluster.join[%d]", i), j)
	}
	r := cfg.Raft
	if r.LeaderLease > r.HeartbeatTimeout || r.HeartbeatTimeout > r.ElectionTimeout || r.LeaderLease < 5*time.Millisecond {
		c.errorf("raft.heartbeat_timeout", "want 5ms <= leader_lease (%v) <= heartbeat_timeout (%v) <= election_timeout (%v)",
			r.LeaderLease, r.HeartbeatTimeout, r.ElectionTimeout)
	}
	if r.SnapshotThreshold == 0 || r.SnapshotBytes <= 0 {
		c.errorf("raft.snapshot_threshold", "snapshot_threshold and snapshot_bytes must be above 0")
	}
}

// checkListeners checks a node's addresses. It refuses a listener without TLS on an address other than loopback, unless insecure is set.
func (c *checker) checkListeners(cfg *Config) {
	for _, e := range []struct{ key, listen, advertise string }{
		{"raft", cfg.Raft.Listen, cfg.Raft.Advertise},
		{"gossip", cfg.Gossip.Listen, cfg.Gossip.Advertise},
		{"grpc", cfg.GRPC.Listen, cfg.GRPC.Advertise},
		{"http", cfg.HTTP.Listen, ""},
	} {
		host, ok := c.checkHostPort(e.key+".listen", e.listen)
		if e.advertise != "" {
			c.checkHostPort(e.key+".advertise", e.advertise)
		}
		addr, err := netip.ParseAddr(host)
		switch {
		case !ok:
		case err != nil:
			c.errorf(e.key+".listen", "%q is not an IP address", host)
		case addr.IsUnspecified() && e.advertise == "" && e.key != "http":
			c.errorf(e.key+".listen", "%s needs %s.advertise: the address that other nodes dial", e.listen, e.key)
		case !addr.IsLoopback() && !cfg.Insecure && e.key == "gossip" && cfg.Cluster.TLS.Mode == mtls.Required && cfg.Gossip.Keys == "":
			c.errorf("gossip.keys", "is needed where gossip does not listen on loopback: `leasehold tls gossip-key` makes a key; "+
				"or set insecure: true if the network between the nodes is trusted")
		case !addr.IsLoopback() && !cfg.Insecure && cfg.Cluster.TLS.Mode != mtls.Required:
			c.errorf(e.key+".listen", "%s is not on loopback, and traffic would be neither encrypted nor authenticated: "+
				"set cluster.tls.mode: required (docs/security.md), listen on loopback, or set insecure: true if the network between the nodes is trusted", e.listen)
		}
	}
	if !cfg.Leasequery.Listen.IsValid() {
		c.errorf("leasequery.listen", "want ADDRESS:PORT")
	}
	for _, a := range cfg.Leasequery.AlsoTCP {
		if !a.IsValid() {
			c.errorf("leasequery.also_tcp", "want a list of ADDRESS:PORT")
		}
	}
}

func (c *checker) checkHostPort(key, s string) (host string, ok bool) {
	host, port, err := net.SplitHostPort(s)
	if err != nil || host == "" {
		form := "HOST:PORT" // for every key but listen
		if strings.HasSuffix(key, ".listen") {
			form = "ADDRESS:PORT"
		}
		c.errorf(key, "want %s; have %q", form, s)
		return "", false
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil {
		c.errorf(key, "%q: port %q is not a number up to 65535", s, port)
		return "", false
	} else if n == 0 && strings.HasPrefix(key, "cluster.join") {
		c.errorf(key, "%q: port 0", s)
		return "", false
	}
	return host, true
}

func (c *checker) checkBulk(b *Bulk) {
	c.warnBurstWithoutRate("bulk", b.Rate, b.Burst)
	c.warnShortBulkTimeout("bulk.idle_timeout", b.IdleTimeout)
	c.warnShortBulkTimeout("bulk.data_timeout", b.DataTimeout)
}

// warnShortBulkTimeout warns of a timeout below 300 s, which RFC 5460 5.6 does not recommend.
func (c *checker) warnShortBulkTimeout(key string, d time.Duration) {
	if d < 300*time.Second {
		c.warnf(key, "%v is below the 300 s of RFC 5460 5.6, which relays rely on", d)
	}
}

func (c *checker) checkStaleness(cfg *Config) {
	if c.isInFile("read.max_staleness") && !c.isInFile("read.max_isolation") { // the file's author has chosen how old an answer may be
		cfg.Read.MaxIsolation = cfg.Read.MaxStaleness
	}
	if cfg.Read.MaxStaleness < 2*(cfg.Raft.HeartbeatTimeout+cfg.Raft.ElectionTimeout) {
		c.warnf("read.max_staleness", "%v is shorter than an election may take: queries are refused during elections", cfg.Read.MaxStaleness)
	}
}
