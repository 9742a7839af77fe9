package localcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/atomicfile"
)

// stopGrace is how long a node may take to stop before it is killed. The last snapshot takes a while on a slow disk.
const stopGrace = 45 * time.Second

// Config says what cluster to run.
type Config struct {
	Binary string   // the leasehold binary
	Dir    string   // where everything is kept; made if it does not exist
	Nodes  int      // at least 1
	Set    []string // settings, "key=value", that override the configuration of every node
	Usual  bool     // the first nodes listen at UsualGRPC, UsualLeasequery and UsualHTTP, if these are free
	// ManyRelays makes the nodes also answer over TCP at 127.0.0.1. Nodes distinguish relays by their addresses, and without root only IPv4 has
	// several loopback addresses.
	ManyRelays bool
	IPv4       bool // the nodes answer DHCPv4 leasequery, too; with Usual, the first ones at UsualLeasequeryIPv4
}

// Cluster is a cluster on this machine. Its JSON form is cluster.json.
type Cluster struct {
	Nodes []*Node `json:"nodes"`

	dir  string
	made []string // files and folders that this cluster has created
}

// New writes the configuration of a cluster on this machine and starts nothing. A folder that already holds a cluster is an
// error, and an error leaves nothing behind.
func New(c Config) (_ *Cluster, err error) {
	if c.Nodes < 1 || c.Nodes > 9 {
		return nil, fmt.Errorf("a cluster of %d nodes: want 1 to 9", c.Nodes)
	}
	dir, err := filepath.Abs(c.Dir)
	if err != nil {
		return nil, fmt.Errorf("find %q: %w", c.Dir, err)
	}
	if _, err := os.Stat(filepath.Join(dir, "node1.yaml")); err == nil {
		return nil, fmt.Errorf("%s already holds a cluster: choose another folder, or start its nodes, each in a terminal of its own:%s", dir, startCommands(c.Binary, dir))
	}
	cluster := &Cluster{dir: dir, made: pathsToCreate(dir, c.Nodes)}
	defer func() {
		if err != nil {
			err = errors.Join(err, cluster.Discard())
		}
	}()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("make the cluster's folder: %w", err)
	}
	at, err := freePorts(c.Nodes)
	if err != nil {
		return nil, err
	}
	if c.Usual {
		preferUsual(at)
	}
	for i := range at {
		n, err := writeNode(c, dir, i, at)
		if err != nil {
			for j := range at {
				err = errors.Join(err, at[j].release())
			}
			return nil, err
		}
		cluster.Nodes = append(cluster.Nodes, n)
	}
	return cluster, nil
}

// writeNode writes the configuration file of node i of a cluster on this machine.
func writeNode(c Config, dir string, i int, at []ports) (*Node, error) {
	name := fmt.Sprintf("node%d", i+1)
	var ipv4 string
	if c.ManyRelays {
		var err error
		if ipv4, err = at[i].reserveAny(netip.AddrFrom4([4]byte{127, 0, 0, 1})); err != nil {
			return nil, err
		}
		c.Set = append([]string{fmt.Sprintf("leasequery.also_tcp=[%q]", ipv4)}, c.Set...)
	}
	allowed := `"::1/128"`
	if c.IPv4 {
		if err := findIPv4(at, i, c.Usual); err != nil {
			return nil, err
		}
		allowed += `, "127.0.0.0/8"`
		c.Set = append([]string{"leasequery.listen_ipv4=" + at[i].dhcpv4}, c.Set...)
	}
	p := at[i]
	var join []string
	for j := range at {
		if j != i {
			join = append(join, at[j].gossip)
		}
	}
	list, err := json.Marshal(join) // JSON is valid YAML
	if err != nil {
		return nil, fmt.Errorf("write configuration of %s: %w", name, err)
	}
	text := fmt.Sprintf(`name: %s
data_dir: %q
cluster: {name: laptop, bootstrap_expect: %d, join: %s}
raft: {listen: %q}
gossip: {listen: %q}
grpc: {listen: %q}
http: {listen: %q}
leasequery: {listen: %q}
drain: {delay: 0s, timeout: 2s}
requestors:
  - {name: loopback, prefixes: [%s], relayed: allow}
`, name, filepath.Join(dir, name), c.Nodes, orEmptyList(list, join), p.raft, p.gossip, p.grpc, p.http, p.leasequery, allowed)
	data, err := config.Overlay([]byte(text), c.Set)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(dir, name+".yaml")
	cfg, _, err := config.Parse(file, data, nil)
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(file, data, 0o644); err != nil {
		return nil, fmt.Errorf("write configuration of %s: %w", name, err)
	}
	lq := cfg.Leasequery.Listen.String()
	n := &Node{Name: name, Config: file, LeasequeryTCP: lq, LeasequeryUDP: lq, GRPC: cfg.GRPC.Listen, HTTP: cfg.HTTP.Listen,
		ipv4: ipv4, binary: c.Binary, log: filepath.Join(dir, name+".log"), ports: p}
	if a := cfg.Leasequery.ListenIPv4; a.IsValid() {
		n.DHCPv4 = a.String()
	}
	return n, nil
}

func orEmptyList(b []byte, list []string) string {
	if len(list) == 0 {
		return "[]"
	}
	return string(b)
}

// Start starts the process of every node and waits until all are ready. In a new cluster it also waits for the highest format level:
// the level rises only while every node answers, and the caller may kill one at once.
func (c *Cluster) Start(ctx context.Context) error {
	isNew := c.Nodes[0].readID() != nil
	for _, n := range c.Nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	if err := c.AwaitReady(ctx); err != nil || !isNew {
		return err
	}
	for _, n := range c.Nodes {
		if err := n.awaitLevel(ctx); err != nil {
			return err
		}
	}
	return nil
}

// AwaitReady waits until every running node of the cluster on this machine is ready.
func (c *Cluster) AwaitReady(ctx context.Context) error {
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		if err := n.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// WriteFile atomically writes cluster.json, which lists the addresses of the nodes on this machine.
func (c *Cluster) WriteFile() error {
	b, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return fmt.Errorf("encode cluster.json: %w", err)
	}
	if err := atomicfile.Write(filepath.Join(c.dir, "cluster.json"), append(b, '\n'), 0o644); err != nil {
		return fmt.Errorf("write cluster.json: %w", err)
	}
	return nil
}

// GRPC lists the gRPC addresses of all nodes on this machine.
func (c *Cluster) GRPC() []string {
	var out []string
	for _, n := range c.Nodes {
		out = append(out, n.GRPC)
	}
	return out
}

// Leasequery lists the leasequery addresses of all nodes on this machine.
func (c *Cluster) Leasequery() []string {
	var out []string
	for _, n := range c.Nodes {
		out = append(out, n.LeasequeryTCP)
	}
	return out
}

// DHCPv4 lists where the nodes answer DHCPv4 leasequery; nothing if they do not.
func (c *Cluster) DHCPv4() (out []string) {
	for _, n := range c.Nodes {
		if n.DHCPv4 != "" {
			out = append(out, n.DHCPv4)
		}
	}
	return out
}

// LeasequeryIPv4 lists where the nodes answer the relays of Config.ManyRelays.
func (c *Cluster) LeasequeryIPv4() []string {
	var out []string
	for _, n := range c.Nodes {
		out = append(out, n.ipv4)
	}
	return out
}

// RelayAddress returns the loopback source address of relay number n, counted from 0, for queries to LeasequeryIPv4. Linux has all these
// addresses. Other systems have only the first, unless root adds more.
func RelayAddress(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{127, 0, byte(n / 250), byte(n%250 + 1)})
}

// Stop stops every node's process that still runs, all at once, and waits for them.
func (c *Cluster) Stop() error {
	done := make(chan error, len(c.Nodes))
	for _, n := range c.Nodes {
		go func() { done <- n.Stop(stopGrace) }()
	}
	var errs []error
	for range c.Nodes {
		errs = append(errs, <-done)
	}
	return errors.Join(errs...)
}

// Close stops every node, and releases the reserved ports.
func (c *Cluster) Close() error {
	errs := []error{c.Stop()}
	for _, n := range c.Nodes {
		errs = append(errs, n.ports.release())
	}
	return errors.Join(errs...)
}

// Describe names the nodes on this machine, with their process ids.
func (c *Cluster) Describe() string {
	var b strings.Builder
	for i, n := range c.Nodes {
		if i > 0 {
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%s (pid %d)", n.Name, n.PID)
	}
	return b.String()
}
