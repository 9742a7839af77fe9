package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/sample"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/ui"
	"github.com/leasehold/leasehold/fsm/binding"
)

// devReadyTimeout is how long a cluster on this machine may take to be ready.
const devReadyTimeout = time.Minute

// devFlags holds the flags of the dev command.
type devFlags struct {
	dir   string
	nodes int
	kea   []string
	shift bool

	sample, ipv4 bool

	shiftGiven bool // whether the command line has --shift-times
	temporary  bool // whether dir was made for this run
	set        []string
}

// Command returns the command `leasehold dev`.
func Command() *cobra.Command {
	var f devFlags
	c := &cobra.Command{
		Use:   "dev [--data-dir FOLDER]",
		Short: "Run a cluster on this machine, on loopback",
		Long: "Run a cluster on this machine, each node as a process with its own loopback ports. When all nodes are ready and have the\n" +
			"leases of every file, the command prints their addresses, which are also in cluster.json in its folder. An interrupt stops\n" +
			"the nodes. A killed node stays down until you start it: `leasehold server --config FILE`, with its file.\n\n" +
			"Last it prints the address of the page (see `leasehold ui`), for one browser.\n\n" +
			"With --sample the cluster serves a small network. The agents kea-a and kea-b feed made-up clients that renew, come and go.\n" +
			"Five relays, such as bng-7, ask for their leases and subscribe, from 127.0.0.1 to 127.0.0.5. Where loopback has only the first\n" +
			"of these addresses, as on macOS, only bng-7 asks. The clients also have IPv4 addresses, from kea-a-ipv4 and kea-b-ipv4.\n" +
			"An archive records them in history.db in the cluster's folder, for the page and for `leasehold history --file`.\n\n" +
			"Without --data-dir everything is in a temporary folder, which is removed at the end.\n\n" +
			"Any program on this machine may ask everything and subscribe, over TCP and UDP. If the ports are free, the first three\n" +
			"nodes have the addresses that commands ask by default. --set changes the configuration of all nodes.",
		Example: "  leasehold dev --sample\n" +
			"  leasehold dev --kea-leases /var/lib/kea/kea-leases6.csv\n" +
			"  leasehold dev --data-dir /tmp/leasehold --set bulk.max_connections=200",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.shiftGiven = cmd.Flags().Changed("shift-times")
			return f.run(cmd.Context(), cmd.OutOrStdout())
		},
	}
	fl := c.Flags()
	fl.StringVar(&f.dir, "data-dir", "", "folder for everything the cluster keeps (default: a temporary one)")
	fl.IntVar(&f.nodes, "nodes", 3, "how many nodes")
	fl.StringArrayVar(&f.kea, "kea-leases", nil, "a Kea lease file to feed once, as source dev (leasehold feed kea follows one)")
	fl.BoolVar(&f.sample, "sample", false, "run a small network: relays that ask and subscribe, and clients that come and go")
	fl.BoolVar(&f.ipv4, "ipv4", false, "also answer DHCPv4 leasequery, as with --sample")
	fl.BoolVar(&f.shift, "shift-times", false, "feed the files as if their newest transaction were now")
	fl.StringArrayVar(&f.set, "set", nil, "configuration key=value for every node")
	c.MarkFlagsMutuallyExclusive("sample", "kea-leases")
	return c
}

func (f *devFlags) run(ctx context.Context, out io.Writer) (err error) {
	defer cli.IgnoreSIGPIPE()()
	for _, s := range f.set {
		if key, at, _ := strings.Cut(s, "="); f.nodes > 1 && strings.HasSuffix(strings.TrimSuffix(key, "_ipv4"), ".listen") && !strings.HasSuffix(at, ":0") {
			return fmt.Errorf("--set %s: all %d nodes would listen there; add --nodes 1", s, f.nodes)
		}
	}
	for _, file := range f.kea {
		if err := checkReadable(file); err != nil {
			return fmt.Errorf("--kea-leases: %w", err)
		}
	}
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	if f.temporary = f.dir == ""; f.temporary {
		if f.dir, err = os.MkdirTemp("", "leasehold-dev-"); err != nil {
			return fmt.Errorf("make a folder for the cluster: %w", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(f.dir)) }()
	}
	cluster, err := localcluster.New(localcluster.Config{Binary: binary, Dir: f.dir, Nodes: f.nodes, Usual: true, ManyRelays: f.sample, IPv4: f.sample || f.ipv4, Set: f.settings()})
	if err != nil {
		return err
	}
	started := false
	defer func() {
		err = errors.Join(err, cluster.Close())
		if !started { // so that the user can run the same command again
			err = errors.Join(err, cluster.Discard())
		}
	}()
	ready, cancel := context.WithTimeoutCause(ctx, devReadyTimeout, fmt.Errorf("not ready within %v", devReadyTimeout))
	defer cancel()
	if err := cluster.Start(ready); err != nil {
		return ignoreIfInterrupted(ctx, err)
	}
	if err := f.feed(ctx, cluster, out); err != nil {
		return ignoreIfInterrupted(ctx, err)
	}
	return ignoreIfInterrupted(ctx, f.serve(ctx, cluster, out, func() { started = true }))
}

// settings returns the configuration of all nodes, as key=value.
func (f *devFlags) settings() []string {
	// After a restart, `leasehold dev` feeds leases only when the nodes are ready. So the nodes must not wait long for agents.
	set := []string{"active.enabled=true", "active.insecure=true", "cluster.await_agents=30s"}
	if f.sample { // add the sample's connections to the default of ten, because all its relays may move to one node
		set = append(set, fmt.Sprint("bulk.max_connections=", 10+sample.MaxConnections))
	}
	return append(set, f.set...)
}

// serve starts the web UI for a ready cluster, and the sample network if --sample is set. It prints the addresses of the nodes and of the UI. It
// returns when ctx ends, or when the sample network or the UI fails.
func (f *devFlags) serve(ctx context.Context, cluster *localcluster.Cluster, out io.Writer, started func()) error {
	lease, err := anyLease(ctx, cluster)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer fail(nil)
	var network *sample.Network
	var history string
	if f.sample {
		network, lease = sample.New(cluster, out), sample.Lease
		running.Go(func() { fail(network.Run(ctx)) })
		select {
		case <-network.Ready():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		history = filepath.Join(f.dir, "history.db")
		running.Go(func() { fail(runArchive(ctx, cluster.GRPC(), history)) })
	}
	listener, err := ui.ListenLoopback("127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen for the page: %w", err)
	}
	page := ui.New(ui.Config{Nodes: cluster.GRPC(), Listener: listener, History: history, Out: out, Log: slog.New(slog.DiscardHandler)})
	running.Go(func() { fail(page.Run(ctx)) })
	if err := cluster.WriteFile(); err != nil {
		return err
	}
	started()
	if network != nil {
		fmt.Fprintln(out, network.Describe())
	}
	fmt.Fprintf(out, "%s ready; %s/cluster.json says where to reach the cluster\n", binding.FormatCount(len(cluster.Nodes), "node is", "nodes are"), f.dir)
	for _, n := range cluster.Nodes {
		fmt.Fprintf(out, "  %s  pid %d  leasequery %s  grpc %s  http %s\n", n.Name, n.PID, n.LeasequeryTCP, n.GRPC, n.HTTP)
	}
	if at := cluster.DHCPv4(); len(at) > 0 {
		fmt.Fprintf(out, "They answer DHCPv4 leasequery at %s\n", strings.Join(at, ","))
	}
	printHints(out, cluster, lease)
	fmt.Fprint(out, "Ctrl-C stops the nodes")
	if f.temporary {
		fmt.Fprintf(out, ", and removes %s (--data-dir keeps it)", f.dir)
	}
	fmt.Fprintf(out, "\n\nOpen the page in your browser:\n\n  %s\n\n", page.URL())
	reportExits(ctx, out, cluster)
	fmt.Fprintln(out, "stopping")
	return context.Cause(ctx)
}

// checkReadable returns an error if a lease file cannot be read. It only opens regular files, because a pipe can be opened only once.
func checkReadable(file string) error {
	info, err := os.Stat(file)
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	opened, err := os.Open(file)
	if err != nil {
		return err
	}
	return opened.Close()
}

// staleRatio is the limit for expired leases per active lease. A lease file above this limit counts as old, and is fed with its times shifted.
const staleRatio = 9

// feed sends the lease files, if there are any, to the cluster. If nearly all leases have expired, it sends them again with their times
// shifted to now, because an empty cluster is of no use for a trial. --shift-times=false prevents this.
func (f *devFlags) feed(ctx context.Context, cluster *localcluster.Cluster, out io.Writer) error {
	job := agent.KeaImport{Files: f.kea, Once: true, Shift: f.shift, Source: "dev", Cluster: cluster.GRPC(), Out: out, Quiet: true}
	if len(job.Files) == 0 {
		return nil
	}
	read, err := job.Run(ctx)
	if err != nil || job.Shift || f.shiftGiven || read.Expired <= staleRatio*read.Leases {
		return err
	}
	fmt.Fprintln(out, "nearly all of these leases have run out: they are fed again as if the newest transaction were now (--shift-times=false keeps the times)")
	job.Shift = true
	_, err = job.Run(ctx)
	return err
}

// ignoreIfInterrupted returns err, or nil if an interrupt has ended ctx.
func ignoreIfInterrupted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}
