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

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/internal/atomicfile"
)

// Cluster holds the arguments of `leasehold init`, which it saves for its later runs.
type Cluster struct {
	Name     string         `yaml:"name"`
	Founders int            `yaml:"founders"` // so many of the first voters found the cluster together; the others join them
	Relays   []netip.Prefix `yaml:"relays"`   // who gets answers on the first day
	// RelaysInPolicy says that the relays are in the cluster's policy. Version 0.2.0 wrote them into each node's file, and so its clusters go on.
	RelaysInPolicy bool `yaml:"relays_in_policy"`
	// IPv4 says that nodes answer DHCPv4 leasequery too, and that each DHCP server has a DHCPv4 server beside it.
	IPv4 bool `yaml:"ipv4,omitempty"`

	Nodes     []Node   `yaml:"nodes"`
	Servers   []Server `yaml:"dhcp_servers"`
	Operators []string `yaml:"operators"`
	Support   []string `yaml:"support,omitempty"`
	Readers   []string `yaml:"readers,omitempty"`
}

// empty reports whether there is nobody who gets files.
func (c *Cluster) empty() bool {
	return len(c.Nodes)+len(c.Servers)+len(c.Operators)+len(c.Support)+len(c.Readers) == 0
}

// desks are those who use the commands: operators and support.
func (c *Cluster) desks() []string { return slices.Concat(c.Operators, c.Support) }

// only returns the machines, operators and readers whose names keep accepts.
func (c *Cluster) only(keep func(name string) bool) *Cluster {
	drop := func(name string) bool { return !keep(name) }
	return &Cluster{
		Nodes:     slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return drop(n.Name) }),
		Servers:   slices.DeleteFunc(slices.Clone(c.Servers), func(s Server) bool { return drop(s.Name) }),
		Operators: slices.DeleteFunc(slices.Clone(c.Operators), drop),
		Support:   slices.DeleteFunc(slices.Clone(c.Support), drop),
		Readers:   slices.DeleteFunc(slices.Clone(c.Readers), drop),
	}
}

// voters are the nodes with a vote.
func (c *Cluster) voters() []Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return n.NonVoter })
}

// Operator is who administers a cluster of which no operator is named.
const Operator = "operator"

// maxFounders is how many nodes can found a cluster (cluster.bootstrap_expect).
const maxFounders = 9

// memory is the file that remembers a cluster, in the folder of all machines.
const memory = "cluster.yaml"

const memoryTitle = "# What `leasehold init` knows of this cluster. It reads this file when it adds a machine.\n"

// load reads what is known of the cluster of a folder; nothing where there is none yet.
func load(dir string) (c Cluster, err error) {
	path := filepath.Join(dir, memory)
	c, err = config.LoadInto(path, c)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return c, fmt.Errorf("read what the cluster has already: %w", err)
	}
	return c, nil
}

// save remembers the cluster in the folder.
func (c *Cluster) save(dir string) error {
	data, err := yaml.Dump(c)
	if err != nil {
		return fmt.Errorf("write down what the cluster has: %w", err)
	}
	if err := atomicfile.Write(filepath.Join(dir, memory), append([]byte(memoryTitle), data...), 0o644); err != nil {
		return fmt.Errorf("write down what the cluster has: %w", err)
	}
	return nil
}

// add adds the new arguments to the cluster saved in a folder. Known settings may be repeated but not changed, because their files are already
// written and copied.
func (c *Cluster) add(told *Cluster, dir string) error {
	var errs []error
	wrong := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Name == "" {
		c.Name = cmp.Or(told.Name, config.Default().Cluster.Name)
	} else if told.Name != "" && told.Name != c.Name {
		wrong("--name %s: the cluster is called %s", told.Name, c.Name)
	}
	if len(c.Relays) == 0 {
		c.Relays = told.Relays
	} else if len(told.Relays) > 0 && !slices.Equal(c.Relays, told.Relays) {
		wrong("--relays: the cluster began with %v. To add a relay to the running cluster: leasehold relays add NAME PREFIX", c.Relays)
	}
	c.IPv4 = c.IPv4 || told.IPv4
	has, saved := c.names(), *c
	isNew := func(name, what string, same bool) bool { // same: what has the name already is of the same kind, and has files
		is, known := has[name]
		if known && is != what {
			change := ""
			if same {
				change = fmt.Sprintf("; to change it, edit %s, delete %s, and run leasehold init again", filepath.Join(dir, memory), filepath.Join(dir, name))
			}
			wrong("%s: there is %s already%s", what, is, change)
		}
		has[name] = what
		return !known
	}
	for _, n := range told.Nodes {
		if isNew(n.Name, n.String(), slices.ContainsFunc(saved.Nodes, func(o Node) bool { return o.Name == n.Name })) {
			c.Nodes = append(c.Nodes, n)
		}
	}
	for _, s := range told.Servers {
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
	addHolders("--operator", &c.Operators, told.Operators)
	addHolders("--support", &c.Support, told.Support)
	addHolders("--reader", &c.Readers, told.Readers)
	return errors.Join(append(errs, c.check(dir))...)
}

// names says what has which name. Each is that of a folder, and of a certificate.
func (c *Cluster) names() map[string]string {
	out := map[string]string{certificates: "the folder of certificates", memory: "the file of that name", "ca": "an authority", "cluster-ca": "an authority"}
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

// check looks at the cluster as a whole, and chooses the founders of a new one.
func (c *Cluster) check(dir string) error {
	elsewhere := "" // who wants to add a machine may be in the wrong folder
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
	if c.Founders == 0 { // an odd number: one more could not be missing any more than without it
		c.Founders = (min(len(c.voters()), maxFounders)-1)/2*2 + 1
	}
	return nil
}

// beside names the DHCP server on the machine of a node; empty: none.
func (c *Cluster) beside(n Node) string {
	for _, s := range c.Servers {
		if s.Address == n.Address {
			return s.Name
		}
	}
	return ""
}
