package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
)

// ServerCommand is `leasehold server`.
func ServerCommand(version string) *cobra.Command {
	var file string
	var sets []string
	c := &cobra.Command{
		Use:   "server [--config FILE]",
		Short: "Run a node of a cluster",
		Long: "Run a node of a cluster. SIGTERM or an interrupt stops it in order: it reports that it is not ready, hands over\n" +
			"leadership, still answers for drain.delay while virtual addresses move, gives running answers drain.timeout to end, and\n" +
			"closes its log. A second signal ends the delay, a third the running answers. The node stays a member; `leasehold leave`\n" +
			"removes it.\n\n" +
			"SIGHUP reads the configuration and the TLS files again. Who may ask, what they see, limits and log.level change at once,\n" +
			"for open connections too. If the file has a mistake, nothing changes. The log names what waits for the next start.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, warnings, err := config.Load(file, sets)
			if errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%w\ndocs/automation.md has a configuration to begin with, and `leasehold config reference` prints every key.\n"+
					"To try a cluster on this machine, without any: leasehold dev", err)
			}
			if err != nil {
				return err
			}
			from := &configOrigin{file: file, sets: sets}
			log := daemon.NewLogger(cmd.ErrOrStderr(), cfg.Log, &from.level)
			defer daemon.FlushLog(log)
			for _, w := range warnings {
				log.Warn("configuration", "file", file, "problem", w.String())
			}
			return runServer(cmd.Context(), cfg, from, version, log)
		},
	}
	c.Annotations = map[string]string{daemon.Reloads: "SIGHUP"}
	cli.AddNodeFile(c.Flags(), &file, &sets)
	return c
}

// runServer runs a node until ctx ends, then stops it in order.
func runServer(ctx context.Context, cfg config.Config, from *configOrigin, version string, log *slog.Logger) error {
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)
	if err := relaxTimers(); err != nil {
		log.Debug("cannot set the timer slack; the node will use more processor time", "error", err)
	}
	n, err := Assemble(cfg, Environment{Version: version, Listen: func() (Listeners, error) { return listen(ctx, cfg, log) }}, log)
	if err != nil {
		return err
	}
	if err := collectRaftMetrics(n.raftMetrics); err != nil {
		n.listeners.close()
		return errors.Join(err, n.pool.Close())
	}
	n.origin = from
	log.Info("node is starting", "name", cfg.Name, "id", n.node.ID(), "version", version, "leasequery", n.listeners.Leasequery.Addr().String(),
		"grpc", n.listeners.GRPC.Addr().String(), "http", n.listeners.HTTP.Addr().String())
	defer daemon.SaveMemory(log, 32<<20)()
	stopSignals := make(chan os.Signal, 2)
	defer signal.Stop(stopSignals)
	return n.Run(ctx, hangup, func() <-chan os.Signal {
		signal.Notify(stopSignals, os.Interrupt, syscall.SIGTERM) // not sooner: the first signal ends ctx
		return stopSignals
	})
}

// services are the servers of the process.
type services struct {
	http, rpc, node *daemon.Service
	bulk, udp       []*daemon.Service // each list has one server for each address family that is enabled
	tls             *daemon.Service   // nil where TLS with relays is off
	clusterTLS      *daemon.Service   // nil where TLS on the cluster's own ports is off
}

// Run runs all services of the process until ctx ends, and then stops them in order. A signal on hangup reloads the configuration. When the stop
// begins, Run calls stopping; each signal on its result shortens the stop.
func (n *Process) Run(ctx context.Context, hangup <-chan os.Signal, stopping func() <-chan os.Signal) error {
	failed := make(chan *daemon.Service, 10)
	p := services{
		http: daemon.Start("http", failed, func(c context.Context) error { return n.health.Run(c, n.listeners.HTTP) }),
		rpc:  daemon.Start("grpc", failed, func(c context.Context) error { return n.rpc.Run(c, n.listeners.GRPC) }),
		node: daemon.Start("node", failed, n.node.Run),
		bulk: []*daemon.Service{daemon.Start("bulk leasequery", failed, func(c context.Context) error { return n.bulk.Run(c, n.listeners.Leasequery) })},
	}
	if n.tls != nil {
		p.tls = daemon.Start("TLS files", failed, n.tls.Run)
	}
	if n.security.credentials != nil {
		p.clusterTLS = daemon.Start("TLS files of the cluster", failed, n.security.credentials.Run)
	}
	if n.udp != nil {
		p.udp = append(p.udp, daemon.Start("leasequery over UDP", failed, func(c context.Context) error { return n.udp.Serve(c, n.listeners.UDP...) }))
	}
	if n.bulk4 != nil {
		n.log.Info("listening for DHCPv4 leasequery", "address", n.listeners.TCP4.Addr().String())
		p.bulk = append(p.bulk, daemon.Start("DHCPv4 bulk leasequery", failed, func(c context.Context) error { return n.bulk4.Run(c, n.listeners.TCP4) }))
		p.udp = append(p.udp, daemon.Start("DHCPv4 leasequery over UDP", failed, func(c context.Context) error { return n.udp4.Serve(c, n.listeners.UDP4) }))
	}
	watch, endWatch := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() { n.watchReadiness(watch) })
	watching.Go(func() { n.reloadOnHangup(watch, hangup) })
	watching.Go(func() { n.watchGossipKeys(watch) })
	watching.Go(func() { n.security.revocations.FetchWhileBehind(watch) })
	watching.Go(func() { n.administration.FollowLeadership(watch) })
	watching.Go(func() { n.relays.Run(watch) })
	watching.Go(func() { n.answered.Run(watch) })
	watching.Go(func() { n.ingest.FollowAgents(watch) })
	watching.Go(func() { n.nodePolicy.store.StoreFirst(watch, n.node, n.log) })
	watching.Go(func() { n.monitor.Run(watch) })
	n.systemd.Started()
	var stopSignals <-chan os.Signal
	select {
	case <-ctx.Done():
		stopSignals = stopping()
		n.drain(stopSignals, failed)
	case broken := <-failed:
		stopSignals = stopping()
		n.handleServiceFailure(broken)
	}
	err := n.stopAll(p, stopSignals)
	n.endingAnswers.Wait()
	endWatch()
	watching.Wait()
	n.log.Info("node has stopped", "took", n.drainDuration().Round(time.Millisecond))
	return errors.Join(err, n.pool.Close(), n.security.audit.Close())
}

// watchReadiness reports the node's readiness, as /readyz shows it, to the gRPC health service and to systemd. It also serves systemd's watchdog.
func (n *Process) watchReadiness(ctx context.Context) {
	var alive <-chan time.Time
	if every := n.systemd.Watchdog(); every > 0 {
		ticker := time.NewTicker(every)
		defer ticker.Stop()
		alive = ticker.C
	}
	for {
		changed := n.node.ReadinessChanged()
		reasons := n.node.Reasons()
		n.rpc.SetServing(len(reasons) == 0)
		n.systemd.Status(reasons)
		select {
		case <-changed:
		case <-alive:
			n.systemd.Alive()
		case <-ctx.Done():
			return
		}
	}
}
