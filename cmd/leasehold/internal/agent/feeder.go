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
	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/connlimit"
	"github.com/leasehold/leasehold/internal/dnscache"
)

// feederPause is how long an agent rests that the cluster refuses (too many sources, a name that it does not take).
const feederPause = time.Minute

// familyPause is the same where the cluster has the other address family for the source: somebody may be putting the right file back.
const familyPause = 5 * time.Second

// feederStop is how long a stop may take at the most, for systemd to know.
const feederStop = 20 * time.Second

// FeederProcess is a process that feeds a cluster from DHCP servers: an agent for each source.
type FeederProcess struct {
	cfg         config.Feeder
	Log         *slog.Logger
	Advice      string // what the log advises while no node accepts the feed; empty: to start one, or to correct the addresses
	Sources     []FeederSource
	metrics     *feed.Metrics
	credentials *mtls.Credentials // what nodes are shown; nil: they are spoken to in clear text
	listener    net.Listener      // nil where HTTP is off
	names       dnscache.Cache
	health      *health.Server
	Supervisor  daemon.SystemdNotifier
	Running     *running
}

// FeederSource is a source of the configuration with what it listens on.
type FeederSource struct {
	Name   string
	source feed.Source
	again  *feed.PersistentSource      // the source, begun again whenever it is due
	serve  func(context.Context) error // what it listens with, until ctx ends; nil: with nothing
	close  func() error                // closes what it opened; nil: nothing
}

// AssembleFeeder opens every socket and builds everything. It starts nothing.
func AssembleFeeder(cfg config.Feeder, log *slog.Logger) (_ *FeederProcess, err error) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	daemon.RegisterLogMetric(registry, log)
	f := &FeederProcess{cfg: cfg, Log: log, metrics: feed.NewMetrics(registry), Running: NewRunning(len(cfg.Sources)), Supervisor: daemon.SystemdNotifier{Log: log}}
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
		s, err := openSource(c, cfg.Cluster, f.credentials, about)
		if err != nil {
			return nil, fmt.Errorf("source %q: %w", c.Name, err)
		}
		s.again = feed.Persistent(watchMount(watchKea(s.source, c, about), c, about), about)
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
	f.health = health.New(f.reasons, nil, registry, log.With("part", "http"))
	if cfg.HTTP.Pprof {
		f.health.ServeProfiles()
	}
	return f, nil
}

// close closes what was opened. What runs has closed its own by then, which is no error.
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

// Run feeds until ctx ends. At a hangup every source states everything again.
func (f *FeederProcess) Run(ctx context.Context, hangup <-chan os.Signal) (err error) {
	defer func() { err = errors.Join(err, f.close()) }()
	failed := make(chan *daemon.Service, len(f.Sources)+2)
	servers := f.serve(failed)
	agents, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var running sync.WaitGroup
	for i := range f.Sources {
		running.Go(func() { f.feed(agents, i) })
	}
	running.Go(func() { f.names.Run(agents, func() []string { return f.cfg.Cluster }, f.Log) })
	running.Go(func() { f.WatchReadiness(agents) })
	running.Go(func() { f.again(agents, hangup) })
	f.Supervisor.Started()
	select {
	case <-ctx.Done():
	case broken := <-failed:
		f.Log.Error("a part of the agent failed; stopping", "part", broken.Name, "error", broken.Err)
	}
	f.Supervisor.Stopping(feederStop)
	for _, s := range servers { // while agents run: what they have taken is still answered
		err = errors.Join(err, s.Stop())
	}
	cancel()
	running.Wait()
	return err
}

// again has every source state everything again at each hangup, until ctx ends.
func (f *FeederProcess) again(ctx context.Context, hangup <-chan os.Signal) {
	for {
		select {
		case <-hangup:
			f.Log.Info("SIGHUP: every source sends all leases again; the configuration is read only at the next start")
			for _, s := range f.Sources {
				s.again.Again()
			}
		case <-ctx.Done():
			return
		}
	}
}

// serve starts everything that listens, and what reads changed certificates.
func (f *FeederProcess) serve(failed chan<- *daemon.Service) (servers []*daemon.Service) {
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

// feed runs an agent for a source until ctx ends. One that ends by itself was refused, or its source has said everything.
func (f *FeederProcess) feed(ctx context.Context, i int) {
	s := f.Sources[i]
	log := f.Log.With("source", s.Name)
	for logged := (time.Time{}); ; {
		c := FeedConfig(s.Name, f.cfg.Cluster, 0, f.Log, nil) // the agent names its source itself
		c.Instance, c.Metrics, c.DialOptions, c.Advice = f.cfg.Instance, f.metrics, append(Dial(f.credentials), rpc.WithNames(&f.names)), f.Advice
		if own := f.credentials; own != nil {
			c.Certificate = func() (time.Time, time.Duration) { return own.NotAfter(), certificate.Lifetime(own.Certificate()) }
		}
		agent, err := feed.New(c, s.again)
		if err != nil {
			log.Error("cannot start the source's agent", "error", err)
			return
		}
		err = f.Running.Run(ctx, i, agent)
		if ctx.Err() != nil {
			return
		}
		wait := feederPause
		if errors.Is(err, feed.ErrOtherFamily) {
			wait = familyPause
		}
		if time.Since(logged) >= feederPause {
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
