package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/internal/shell"
)

// demoTimeout bounds the whole demonstration.
const demoTimeout = 3 * time.Minute

// demoFlags holds the flags of the demo command.
type demoFlags struct {
	leases, keaConfig string
	generated         int
	keep              bool
}

// DemoCommand is `leasehold demo`.
func DemoCommand() *cobra.Command {
	var f demoFlags
	c := &cobra.Command{
		Use:   "demo",
		Short: "Show a cluster: feed it, ask it, kill its leader in the middle of an answer",
		Long: "Start three nodes on this machine, feed them the leases of a real Kea, and ask every node by every query type, over TCP\n" +
			"and UDP. Then subscribe to the changes of a link, feed many more leases behind one relay, and kill the leader in the\n" +
			"middle of that relay's answer: the answer completes and the subscription continues at another node. At last kill a second\n" +
			"node, and get the relay's leases from the one that is left. Exit status 0 only if all of this worked. Everything is\n" +
			"removed at the end.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd.Context(), cmd.OutOrStdout()) },
	}
	fl := c.Flags()
	fl.StringVar(&f.leases, "kea-leases", "", "another Kea's lease file, with the same clients (default: the one built into the program)")
	fl.StringVar(&f.keaConfig, "kea-config", "", "the configuration of that Kea")
	fl.IntVar(&f.generated, "generated", 200_000, "how many leases to generate behind one relay")
	fl.BoolVar(&f.keep, "keep", false, "keep the cluster's folder")
	return c
}

// demo is one run of the demonstration.
type demo struct {
	demoFlags
	ctx     context.Context
	out     io.Writer
	start   time.Time
	cluster *localcluster.Cluster

	follower     *demoFollower
	killedServer string // leasequery address of the killed node
}

func (f *demoFlags) run(ctx context.Context, out io.Writer) (err error) {
	defer cli.IgnoreSIGPIPE()()
	interrupted := ctx
	ctx, cancel := context.WithTimeoutCause(ctx, demoTimeout, fmt.Errorf("the demonstration took longer than %v", demoTimeout))
	defer cancel()
	dir, err := os.MkdirTemp("", "leasehold-demo-")
	if err != nil {
		return fmt.Errorf("make a folder for the cluster: %w", err)
	}
	if f.keep {
		fmt.Fprintf(out, "everything is kept in %s\n", dir)
	} else {
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	cluster, err := localcluster.New(localcluster.Config{Binary: binary, Dir: dir, Nodes: 3, Set: []string{"active.enabled=true", "active.insecure=true"}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	leases, keaConfig, err := kea.WriteRecorded(dir)
	if err != nil {
		return err
	}
	f.leases, f.keaConfig = cmp.Or(f.leases, leases), cmp.Or(f.keaConfig, keaConfig)
	d := &demo{demoFlags: *f, ctx: ctx, out: out, start: time.Now(), cluster: cluster}
	defer func() { d.follower.close() }()
	for _, step := range []func() error{d.startCluster, d.feedKea, d.queryAllNodes, d.subscribe, d.feedGenerated, d.killTheLeader, d.checkSubscriptionResumes, d.askTheLastNode} {
		if err := step(); err != nil {
			if interrupted.Err() != nil {
				return errors.New("interrupted; the nodes are stopped")
			}
			return err
		}
	}
	d.logf("everything worked")
	fmt.Fprintf(out, "\nTo look at such a cluster yourself: %s dev --sample\n", shell.Word(os.Args[0]))
	return nil
}

// logf prints a line of the demo, with the time since its start.
func (d *demo) logf(format string, args ...any) {
	fmt.Fprintf(d.out, "%6.2f s  %s\n", time.Since(d.start).Seconds(), fmt.Sprintf(format, args...))
}

func (d *demo) startCluster() error {
	if err := d.cluster.Start(d.ctx); err != nil {
		return err
	}
	d.logf("three nodes are ready: %s", d.cluster.Describe())
	return nil
}
