package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/leasehold/leasehold/cluster/health"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/connlimit"
	"github.com/leasehold/leasehold/internal/dnscache"
	"github.com/leasehold/leasehold/internal/host"
)

// restartPause is the pause before an agent starts again after the cluster has refused it (too many sources, or an invalid name).
const restartPause = time.Minute

// otherFamilyPause is used instead of restartPause if the agent ended because its source sent leases of the wrong address family. The pause is
// short, because an operator may be about to restore the right lease file.
const otherFamilyPause = 5 * time.Second

// stopTimeout is the longest time that the agent may take to shut down. The agent reports this time to systemd.
const stopTimeout = 20 * time.Second

// FeederProcess is a process that feeds a cluster from DHCP servers: an agent for each source.
type FeederProcess struct {
	cfg         config.Feeder
	host        *host.Host
	Log         *slog.Logger
	Version     string // the version of this program
	Advice      string // the advice to log while no node accepts the feed; if empty, a default advice is used
	Sources     []FeederSource
	metrics     *feed.Metrics
	credentials *mtls.Credentials // the agent's certificate; if nil, the agent connects without TLS
	listener    net.Listener      // the HTTP listener; nil if HTTP is off
	names       dnscache.Cache
	health      *health.Server
	Supervisor  daemon.SystemdNotifier
	Running     *runningAgents
}

// FeederSource is an opened source of the configuration, with its listener.
type FeederSource struct {
	Name       string
	source     feed.Source
	persistent *feed.PersistentSource      // wraps source, and restarts it when needed
	serve      func(context.Context) error // runs the source's listener until ctx ends; nil if it has none
	close      func() error                // releases what the source has opened; may be nil
}

// AssembleFeeder opens every socket and builds everything, on the machine h. It starts nothing.
func AssembleFeeder(cfg config.Feeder, h *host.Host, log *slog.Logger) (_ *FeederProcess, err error) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	daemon.RegisterLogMetric(registry, log)
	f := &FeederProcess{cfg: cfg, host: h, names: dnscache.Cache{Host: h}, Log: log, metrics: feed.NewMetrics(registry), Running: NewRunning(len(cfg.Sources)), Supervisor: daemon.SystemdNotifier{Log: log}}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.close())
		}
	}()
	if c := cfg.TLS.Credentials(); cfg.TLS != (config.Identity{}) {
		c.Logger, c.Metrics = log.With("part", "tls"), mtls.NewMetrics(registry)
		if f.credentials, err = mtls.Load(c); errors.Is(err, fs.ErrNotExist) && cfg.Instance != "" { // `leasehold init` always writes the instance
			return nil, fmt.Errorf("%w. If `leasehold init` wrote this configuration, it also wrote that file: copy the folder "+
				"cluster/%s/etc/leasehold/feed-tls from the machine where it ran to /etc/leasehold on this machine", err, cfg.Instance)
		} else if err != nil {
			return nil, err
		}
	}
	servers := kea.NewMetrics(registry)
	for _, c := range cfg.Sources {
		about := log.With("source", c.Name)
		s, err := openSource(c, cfg.Cluster, f.credentials, h, about)
		if err != nil {
			return nil, fmt.Errorf("source %q: %w", c.Name, err)
		}
		s.persistent = feed.Persistent(watchMount(watchKea(s.source, c, h, about), c, about), about)
		if server, ok := s.source.(*kea.Server); ok {
			servers.Follow(c.Name, server)
		}
		f.Sources = append(f.Sources, s)
	}
	if cfg.HTTP.Listen == "" {
		return f, nil
	}
	if f.listener, err = net.Listen("tcp", cfg.HTTP.Listen); err != nil {
		if errors.Is(err, syscall.EADDRINUSE) {
			err = fmt.Errorf("%w: a second agent on a machine needs an http.listen of its own", err)
		}
		return nil, fmt.Errorf("listen for http: %w", err)
	}
	f.listener = connlimit.New("http", daemon.HTTPLimit(daemon.OpenFiles()), log, connlimit.NewMetrics(registry)).Listener(f.listener)
	f.health = health.New(f.notReadyReasons, nil, registry, log.With("part", "http"))
	if cfg.HTTP.Pprof {
		f.health.ServeProfiles()
	}
	return f, nil
}

// close closes all sources and the HTTP listener. It is no error if the HTTP server has already closed its listener.
func (f *FeederProcess) close() error {
	var errs []error
	for _, s := range f.Sources {
		if s.close != nil {
			errs = append(errs, s.close())
		}
	}
	if f.listener != nil {
		if err := f.listener.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Run feeds until ctx ends. A signal on hangup starts a resync of every source.
func (f *FeederProcess) Run(ctx context.Context, hangup <-chan os.Signal) (err error) {
	defer func() { err = errors.Join(err, f.close()) }()
	failed := make(chan *daemon.Service, len(f.Sources)+2)
	servers := f.startServices(failed)
	agents, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var running sync.WaitGroup
	for i := range f.Sources {
		running.Go(func() { f.runSource(agents, i) })
	}
	running.Go(func() { f.names.Run(agents, func() []string { return f.cfg.Cluster }, f.Log) })
	running.Go(func() { f.WatchReadiness(agents) })
	running.Go(func() { f.resyncOnHangup(agents, hangup) })
	f.Supervisor.Started()
	select {
	case <-ctx.Done():
	case broken := <-failed:
		f.Log.Error("a part of the agent failed; stopping", "part", broken.Name, "error", broken.Err)
	}
	f.Supervisor.Stopping(stopTimeout)
	for _, s := range servers { // before the agents stop, so that accepted requests still get their answers
		err = errors.Join(err, s.Stop())
	}
	cancel()
	running.Wait()
	return err
}

// resyncOnHangup starts a resync of every source at each SIGHUP, until ctx ends.
func (f *FeederProcess) resyncOnHangup(ctx context.Context, hangup <-chan os.Signal) {
	for {
		select {
		case <-hangup:
			f.Log.Info("SIGHUP: every source sends all leases again; the configuration is read only at the next start")
			for _, s := range f.Sources {
				s.persistent.Again()
			}
		case <-ctx.Done():
			return
		}
	}
}

// startServices starts all listeners, and the service that reloads changed certificates.
func (f *FeederProcess) startServices(failed chan<- *daemon.Service) (servers []*daemon.Service) {
	if f.credentials != nil {
		servers = append(servers, daemon.Start("tls", failed, f.credentials.Run))
	}
	if f.health != nil {
		servers = append(servers, daemon.Start("http", failed, func(c context.Context) error { return f.health.Run(c, f.listener) }))
	}
	for _, s := range f.Sources {
		if s.serve != nil {
			servers = append(servers, daemon.Start("source "+s.Name, failed, s.serve))
		}
	}
	return servers
}

// runSource runs an agent for source i until ctx ends, and restarts it after a pause. An agent ends by itself if the cluster refuses it, or
// if its source has sent everything.
func (f *FeederProcess) runSource(ctx context.Context, i int) {
	s := f.Sources[i]
	log := f.Log.With("source", s.Name)
	for logged := (time.Time{}); ; {
		c := FeedConfig(s.Name, f.cfg.Cluster, 0, f.Log, nil) // the agent names its source itself
		c.Instance, c.Metrics, c.DialOptions, c.Advice = f.cfg.Instance, f.metrics, append(Dial(f.credentials), rpc.WithNames(&f.names)), f.Advice
		c.Host, c.Version = f.host, f.Version
		if own := f.credentials; own != nil {
			c.Certificate = func() (time.Time, time.Duration) { return own.NotAfter(), certificate.Lifetime(own.Certificate()) }
		}
		agent, err := feed.New(c, s.persistent)
		if err != nil {
			log.Error("cannot start the source's agent", "error", err)
			return
		}
		err = f.Running.Run(ctx, i, agent)
		if ctx.Err() != nil {
			return
		}
		wait := restartPause
		if errors.Is(err, feed.ErrOtherFamily) {
			wait = otherFamilyPause
		}
		if time.Since(logged) >= restartPause {
			logged = time.Now()
			log.Error("the source's agent failed; starting it again after a pause", "error", err, "wait", wait)
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return
		}
	}
}
