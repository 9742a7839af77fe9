package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// ClusterVariable is the environment variable that names nodes as --cluster does.
const ClusterVariable = "LEASEHOLD_CLUSTER"

// WhichNodes is the help topic on which nodes commands ask. The help of each --cluster flag refers to it.
const WhichNodes = `A command finds the nodes of its cluster by the first of these that is set:
  --cluster HOST[:PORT],...     nodes, tried in turn; the port is 5470 unless you changed it
  LEASEHOLD_CLUSTER             the same, from the environment
  ~/.config/leasehold/client.yaml
                                the same, as "cluster: [HOST, ...]"
  /etc/leasehold/leasehold.yaml
                                the node of this machine, at its grpc.listen (LEASEHOLD_CONFIG names another file)
  /etc/leasehold/feed.yaml      for "leasehold status" alone: the nodes of this machine's agent, with its certificate
  127.0.0.1:5470                and, for the other nodes of "leasehold dev", ports 5475 and 5476
But query and watch ask as relays do: the node of this machine, or the servers that --server names.
While a node or an agent runs, its --set count as part of its file: on Linux, for root and for its own user.

If the cluster uses TLS, a command needs a certificate, from the first of these that is set:
  --cluster-cert, --cluster-key, --cluster-ca
                                PEM files, made by "leasehold tls operator"; --cluster-cert '' is for clear text
  LEASEHOLD_CLUSTER_CERT, LEASEHOLD_CLUSTER_KEY, LEASEHOLD_CLUSTER_CA
                                the same, from the environment
  ~/.config/leasehold/client.yaml
                                the same, as "tls: {certificate: FILE, key: FILE, ca: FILE}"
  /etc/leasehold/leasehold.yaml
                                the node's own, if root runs the command: enough for status, members, sources and links`

// NodesFlag is the value of --cluster: addresses of nodes, in the order in which they are tried.
type NodesFlag struct {
	Nodes *[]string // host:port
	From  string    // where the addresses came from, for messages; empty until they are set
	notes []string  // problems with the files that were searched for addresses
	hint  string    // more advice, shown if no node answers
	own   bool      // the address is from the configuration of this machine's node
	Local bool      // if --cluster is not given, ask only this machine's node
	Agent bool      // if there is no node here, the command may ask the nodes that this machine's agent feeds

	Identity         config.Identity // the certificate to present to nodes; with the zero value, clear text is used
	identityFrom     string          // where Identity came from, for messages
	usesNodeIdentity bool            // Identity is the certificate of this machine's node
	agentIdentity    config.Identity // the certificate of this machine's agent; set only if the addresses come from the agent's file
}

// AddNodesFlag adds --cluster to a command. FindNodes sets nodes before the command runs. more is appended to the flag's help.
func AddNodesFlag(c *cobra.Command, nodes *[]string, more string) *NodesFlag {
	f := &NodesFlag{Nodes: nodes}
	c.Flags().Var(f, "cluster", "gRPC addresses of nodes, host or host:port, tried in turn"+more+" (default: see leasehold help connecting)")
	f.addIdentity(c.Flags())
	return f
}

// Set parses the comma-separated addresses of --cluster. If the flag is repeated, the addresses are appended.
func (f *NodesFlag) Set(s string) error {
	nodes, err := parseNodeList(s)
	if err != nil {
		return err
	}
	*f.Nodes, f.From = append(*f.Nodes, nodes...), "--cluster"
	return nil
}

func parseNodeList(s string) (nodes []string, err error) {
	for part := range strings.SplitSeq(s, ",") {
		if strings.TrimSpace(part) == "" {
			continue
		}
		node, err := config.NodeAddress(part)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, node)
	}
	if len(nodes) == 0 {
		return nil, errors.New("no node address")
	}
	return nodes, nil
}

// Type returns the name that help shows for the value of --cluster.
func (*NodesFlag) Type() string { return "stringSlice" }

// String is the value of --cluster as Set takes it.
func (f *NodesFlag) String() string {
	if f.Nodes == nil {
		return ""
	}
	return strings.Join(*f.Nodes, ",")
}

// FindNodes finds the nodes of a command whose command line names none, and the certificate to show them.
func FindNodes(c *cobra.Command, _ []string) error {
	flag := c.Flags().Lookup("cluster")
	if flag == nil {
		return nil
	}
	f, ok := flag.Value.(*NodesFlag)
	if !ok {
		return nil
	}
	if f.From == "" && !f.Local {
		if err := f.FromUser(); err != nil {
			return err
		}
	}
	if f.From == "" {
		f.FromNode()
	}
	return f.findIdentity(c.Flags())
}

// FromUser sets the nodes from the user's settings for all commands: the environment, or else client.yaml. These settings are optional.
func (f *NodesFlag) FromUser() error {
	if s := os.Getenv(ClusterVariable); s != "" {
		nodes, err := parseNodeList(s)
		if err != nil {
			return fmt.Errorf("%s: %w", ClusterVariable, err)
		}
		*f.Nodes, f.From = nodes, ClusterVariable
		return nil
	}
	file := clientFile()
	if file == "" {
		return nil
	}
	client, err := config.LoadClient(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case errors.Is(err, fs.ErrPermission): // the file may belong to the previous user, as after su
		f.addNote(err.Error())
	case err != nil:
		return err
	case len(client.Cluster) > 0: // it may have tls alone
		*f.Nodes, f.From = client.Cluster, file
	}
	return nil
}

// UsualHosts returns the hosts of the nodes that the user has set for all commands, without loopback addresses. The result is empty if nothing
// is set, or the setting cannot be read.
func UsualHosts() (hosts []string) {
	var nodes []string
	if err := (&NodesFlag{Nodes: &nodes}).FromUser(); err != nil {
		return nil
	}
	for _, node := range nodes {
		host, _, err := net.SplitHostPort(node)
		if ip, _ := netip.ParseAddr(host); err == nil && !ip.IsLoopback() {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// clientFile returns the path of the user's client.yaml, or "" if the user has no home folder.
func clientFile() string {
	folder := os.Getenv("XDG_CONFIG_HOME")
	if !filepath.IsAbs(folder) { // as the XDG Base Directory Specification has it
		home, err := os.UserHomeDir()
		if err != nil {
			return ""
		}
		folder = filepath.Join(home, ".config")
	}
	return filepath.Join(folder, "leasehold", "client.yaml")
}

// FromNode selects this machine's node. The address comes from the node's configuration, or is the default if there is none.
func (f *NodesFlag) FromNode() {
	file := NodeFile()
	own, err := config.LocalNode(file, FindNodeSets()...)
	*f.Nodes = slices.Clone(UsualGRPC)
	if f.Local {
		*f.Nodes = (*f.Nodes)[:1]
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && f.Agent && f.fromAgent():
		return
	case errors.Is(err, fs.ErrNotExist):
		f.From = fromDefault + ", because there is no " + file
		f.hint = copyClientAdvice + "\nTo try a cluster on this machine: leasehold dev"
		if _, err := os.Stat(AgentFile()); err == nil {
			f.hint = "\n" + AgentFile() + " names the nodes that this machine's agent feeds. Only `leasehold status` asks them by itself"
		}
	case err != nil:
		*f.Nodes, f.From = (*f.Nodes)[:1], fromDefault
		f.noteReadError(err)
	default:
		*f.Nodes, f.From, f.own = []string{own.GRPC}, "grpc.listen of "+file, true
		f.hint = "\nIf this machine's node does not run, " + HowToStart()
	}
}

// fromAgent takes the nodes and the certificate from the configuration of this machine's agent. It returns false if that file is missing or cannot be loaded.
func (f *NodesFlag) fromAgent() bool {
	agent, _, err := config.LoadFeeder(AgentFile(), FindSets("feed", AgentFile()))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false
	case err != nil:
		f.noteReadError(err)
		return false
	}
	*f.Nodes, f.From, f.agentIdentity = agent.Cluster, AgentFile(), agent.TLS
	return true
}

// fromDefault is the text with which NodesFlag.From begins if the default addresses are used.
const fromDefault = "the default"

// isExtraDevAddress reports whether address is a default address other than the first. Such addresses are tried only because further nodes of
// `leasehold dev` may listen there.
func (f *NodesFlag) isExtraDevAddress(address string) bool {
	return f != nil && strings.HasPrefix(f.From, fromDefault) && address != (*f.Nodes)[0]
}

// OwnNode reports whether the address comes from the configuration of this machine's node.
func (f *NodesFlag) OwnNode() bool { return f.own }

// Unnamed returns a note on which cluster has answered, if the user named none: it may be a trial cluster on the same machine. Otherwise it
// returns "".
func (f *NodesFlag) Unnamed() string {
	if !strings.HasPrefix(f.From, fromDefault) {
		return ""
	}
	return "this is the cluster at " + f.String() + ", the default. To ask another: --cluster HOST"
}

// Advice returns one line of advice for a user whose command waits for nodes; empty if the nodes were not chosen by a command line.
func (f *NodesFlag) Advice() string {
	if f == nil || f.From == "" {
		return ""
	}
	return "Start a node, or name another with --cluster HOST (address from: " + f.From + ")" + strings.ReplaceAll(strings.TrimPrefix(f.hint, copyClientAdvice), "\n", ". ") // an agent may not use an operator's certificate
}

// Unanswered adds advice to the error of a call that has failed at all nodes: where the addresses came from, and how to name others.
func (f *NodesFlag) Unanswered(err error) error {
	if f == nil || f.From == "" { // no command line has chosen them
		return err
	}
	var b strings.Builder
	for _, n := range f.notes {
		b.WriteString("\n" + n)
	}
	var hosts []string
	for _, node := range *f.Nodes {
		if host, port, err := net.SplitHostPort(node); err == nil && port == config.GRPCPort {
			hosts = append(hosts, host)
		}
	}
	b.WriteString(MeantPorts(hosts))
	first, last := "", f.hint
	if !isUnreachable(err) {
		b.WriteString(f.certificateAdvice())
	} else if f.own { // its node most likely does not run
		first, last = f.hint, ""
	} else {
		first = "\nIf the address is right, look whether the node runs: type `systemctl status leasehold` there"
	}
	return fmt.Errorf("%w%s%s\nAddress from: %s. To name another: --cluster HOST, or %s=HOST%s", err, first, b.String(), f.From, ClusterVariable, last)
}
