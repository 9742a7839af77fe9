package clusterfiles

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/atomicfile"
)

// Cluster holds the arguments of `leasehold init`, which it saves for its later runs.
type Cluster struct {
	Name     string         `yaml:"name"`
	Founders int            `yaml:"founders"` // this many of the first voters bootstrap the cluster together; the others join them
	Relays   []netip.Prefix `yaml:"relays"`   // the relays that may ask when the cluster first starts
	// RelaysInPolicy says that the relays are in the cluster's policy. Version 0.2.0 wrote them into each node's file, and clusters from that
	// version keep this layout.
	RelaysInPolicy bool `yaml:"relays_in_policy"`
	// IPv4 says that nodes answer DHCPv4 leasequery too, and that each DHCP server has a DHCPv4 server beside it.
	IPv4 bool `yaml:"ipv4,omitempty"`
	// Subscriptions says that nodes accept active leasequery, also without TLS.
	Subscriptions bool `yaml:"subscriptions,omitempty"`

	Nodes     []Node   `yaml:"nodes"`
	Servers   []Server `yaml:"dhcp_servers"`
	Operators []string `yaml:"operators"`
	Support   []string `yaml:"support,omitempty"`
	Readers   []string `yaml:"readers,omitempty"`
}

// empty reports whether the cluster has no machines and no users.
func (c *Cluster) empty() bool {
	return len(c.Nodes)+len(c.Servers)+len(c.Operators)+len(c.Support)+len(c.Readers) == 0
}

// commandUsers returns the names of the people who run leasehold commands: the operators and the support users.
func (c *Cluster) commandUsers() []string { return slices.Concat(c.Operators, c.Support) }

// filter returns a Cluster with only the machines and users whose names the function keep accepts.
func (c *Cluster) filter(keep func(name string) bool) *Cluster {
	drop := func(name string) bool { return !keep(name) }
	return &Cluster{
		Nodes:     slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return drop(n.Name) }),
		Servers:   slices.DeleteFunc(slices.Clone(c.Servers), func(s Server) bool { return drop(s.Name) }),
		Operators: slices.DeleteFunc(slices.Clone(c.Operators), drop),
		Support:   slices.DeleteFunc(slices.Clone(c.Support), drop),
		Readers:   slices.DeleteFunc(slices.Clone(c.Readers), drop),
	}
}

// voters returns the nodes that vote in Raft.
func (c *Cluster) voters() []Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return n.NonVoter })
}

// Operator is the name of the default operator, which is used if the command line names none.
const Operator = "operator"

// maxFounders is the maximum number of nodes that bootstrap a cluster together (cluster.bootstrap_expect).
const maxFounders = 9

// clusterFile is the file in the output folder in which the Cluster is saved.
const clusterFile = "cluster.yaml"

const clusterFileTitle = "# What `leasehold init` knows of this cluster. It reads this file when it adds a machine.\n"

// load reads cluster.yaml from dir. It returns an empty Cluster if the file does not exist.
func load(dir string) (c Cluster, err error) {
	path := filepath.Join(dir, clusterFile)
	c, err = config.LoadInto(path, c)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return c, fmt.Errorf("read what the cluster has already: %w", err)
	}
	return c, nil
}

// save writes cluster.yaml into dir.
func (c *Cluster) save(dir string) error {
	data, err := yaml.Dump(c)
	if err != nil {
		return fmt.Errorf("write down what the cluster has: %w", err)
	}
	if err := atomicfile.Write(filepath.Join(dir, clusterFile), append([]byte(clusterFileTitle), data...), 0o644); err != nil {
		return fmt.Errorf("write down what the cluster has: %w", err)
	}
	return nil
}

// add merges the arguments of this run of `leasehold init` into the cluster that was saved in dir. An argument may repeat a saved setting, but may
// not change it, because the files with that setting are already on the machines.
func (c *Cluster) add(requested *Cluster, dir string) error {
	var errs []error
	wrong := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Name == "" {
		c.Name = cmp.Or(requested.Name, config.Default().Cluster.Name)
	} else if requested.Name != "" && requested.Name != c.Name {
		wrong("--name %s: the cluster is called %s", requested.Name, c.Name)
	}
	if len(c.Relays) == 0 {
		c.Relays = requested.Relays
	} else if len(requested.Relays) > 0 && !slices.Equal(c.Relays, requested.Relays) {
		wrong("--relays: the cluster began with %v. To add a relay to the running cluster: leasehold relays add NAME PREFIX", c.Relays)
	}
	c.IPv4, c.Subscriptions = c.IPv4 || requested.IPv4, c.Subscriptions || requested.Subscriptions
	has, saved := c.names(), *c
	isNew := func(name, what string, same bool) bool { // same: the name belongs to a saved machine of the same kind
		is, known := has[name]
		if known && is != what {
			change := ""
			if same {
				change = fmt.Sprintf("; to change it, edit %s, delete %s, and run leasehold init again", filepath.Join(dir, clusterFile), filepath.Join(dir, name))
			}
			wrong("%s: there is %s already%s", what, is, change)
		}
		has[name] = what
		return !known
	}
	for _, n := range requested.Nodes {
		if isNew(n.Name, n.String(), slices.ContainsFunc(saved.Nodes, func(o Node) bool { return o.Name == n.Name })) {
			c.Nodes = append(c.Nodes, n)
		}
	}
	for _, s := range requested.Servers {
		same := func(o Server) bool { return o.Name == s.Name && o.Source == s.Source } // a certificate is for one source
		if isNew(s.Name, s.String(), slices.ContainsFunc(saved.Servers, same)) {
			c.Servers = append(c.Servers, s)
		}
	}
	addHolders := func(flag string, to *[]string, names []string) {
		for _, name := range names {
			if err := checkName(name); err != nil {
				wrong("%s: %w", flag, err)
			} else if isNew(name, flag+" "+name, false) {
				*to = append(*to, name)
			}
		}
	}
	addHolders("--operator", &c.Operators, requested.Operators)
	addHolders("--support", &c.Support, requested.Support)
	addHolders("--reader", &c.Readers, requested.Readers)
	return errors.Join(append(errs, c.check(dir))...)
}

// names maps each name in use to a description of what has that name. Names must be unique, because they are used for folders and certificate files.
func (c *Cluster) names() map[string]string {
	out := map[string]string{certificateDir: "the folder of certificates", clusterFile: "the file of that name", "ca": "an authority", "cluster-ca": "an authority"}
	for _, n := range c.Nodes {
		out[n.Name] = n.String()
	}
	for _, s := range c.Servers {
		out[s.Name] = s.String()
	}
	for _, o := range c.Operators {
		out[o] = "--operator " + o
	}
	for _, s := range c.Support {
		out[s] = "--support " + s
	}
	for _, r := range c.Readers {
		out[r] = "--reader " + r
	}
	return out
}

// check validates the cluster as a whole, and sets Founders for a new cluster.
func (c *Cluster) check(dir string) error {
	elsewhere := "" // a user who wants to add a machine may be in the wrong folder
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		elsewhere = fmt.Sprintf("there is no `%s` folder here; to add a machine to a cluster, go to the folder of the first init; for a new cluster ", dir)
	}
	if len(c.Nodes) == 0 {
		return errors.New(elsewhere + "name each node as NAME=ADDRESS, such as node1=2001:db8::1 (more: leasehold init --help)")
	}
	if len(c.voters()) == 0 {
		return errors.New(elsewhere + "name a node with a vote, too: all nodes are --non-voter")
	}
	if len(c.Relays) == 0 {
		return errors.New(elsewhere + "give --relays PREFIX: from which addresses do relays ask? Nobody else gets answers")
	}
	at := map[string]string{}
	for _, n := range c.Nodes {
		if other := at[n.Address]; other != "" {
			return fmt.Errorf("%s and %s have the same address, %s", other, n.Name, n.Address)
		}
		at[n.Address] = n.Name
	}
	if c.Founders == 0 { // an odd number, because one more voter would not tolerate more failures
		c.Founders = (min(len(c.voters()), maxFounders)-1)/2*2 + 1
	}
	return nil
}

// serverOnMachine returns the name of the DHCP server that shares the node's machine, or "" if there is none.
func (c *Cluster) serverOnMachine(n Node) string {
	for _, s := range c.Servers {
		if s.Address == n.Address {
			return s.Name
		}
	}
	return ""
}
