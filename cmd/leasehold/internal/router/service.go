package router

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/internal/dnscache"
	"github.com/leasehold/leasehold/protocol/requestor"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// router is the kernel: *kernel.Kernel.
type router interface {
	Update() (table.Update, error)
	Routes() ([]table.Route, error)
	Apply([]table.Change) (failed map[int]error, err error)
	Watch(ctx context.Context, changed func()) error
	FailedNeighbours() (map[table.NextHop]bool, error)
}

// service keeps the routes of one router.
type service struct {
	cfg     config.Routes
	kernel  router
	log     *slog.Logger
	out     *output
	metrics *metrics
	dryRun  bool
	names   dnscache.Cache

	// Of the goroutine that asks.
	servers []string // the one that works comes first
	client  requestor.Config
	unknown []netip.Prefix // links that the server did not know in the last round
	trouble string         // why the last round failed

	// Of the goroutine that installs.
	silent  map[table.Route]bool
	refused map[netip.Prefix]bool // reported already
	overdue bool                  // reported already
	failing rate.Sometimes        // logs errors of the kernel

	// asking is held while new links are asked for beside the subscription. What that reports afterwards is at least as new as the answers.
	asking sync.Mutex

	mu    sync.Mutex
	table *table.Table

	dirty     chan struct{} // the table has changed
	stale     chan struct{} // the kernel has changed
	newLinks  chan struct{} // there may be a link that nobody has asked for
	nowhere   chan struct{} // the subscription has reported a lease that may be this router's
	asked     chan struct{} // closed when the first round is over
	alive     chan struct{} // read as long as routes are installed
	ready     chan struct{}
	readyOnce sync.Once
}

func newService(cfg config.Routes, k router, log *slog.Logger, out *output) (*service, error) {
	s := &service{
		cfg: cfg, kernel: k, log: log, out: out, metrics: newMetrics(), table: table.New(cfg.Table()),
		silent: map[table.Route]bool{}, refused: map[netip.Prefix]bool{}, failing: rate.Sometimes{Interval: time.Minute},
		dirty: make(chan struct{}, 1), stale: make(chan struct{}, 1), newLinks: make(chan struct{}, 1),
		nowhere: make(chan struct{}, 1), asked: make(chan struct{}), alive: make(chan struct{}), ready: make(chan struct{}),
	}
	s.client = requestor.Config{ClientID: cli.NewDUID(), Tolerant: true, Rounds: 1, Patience: patience, DataTimeout: dataTimeout, Lookup: s.lookup}
	s.client.MaxAnswer = int64(cfg.MaxAnswerMiB) << 20
	s.client.SpoolMemory = int(min(s.client.MaxAnswer, math.MaxInt)) // a router may have no disk to spare
	for _, given := range cfg.Servers {
		server, err := requestor.ServerAddress(given) // as failed attempts name it
		if err != nil {
			return nil, err
		}
		if at, err := netip.ParseAddrPort(server); err == nil {
			s.table.AddServer(at.Addr())
		}
		s.servers = append(s.servers, server)
	}
	if t := cfg.TLS; t.Certificate != "" {
		var err error
		if s.client.TLS, err = starttls.NewClient(starttls.ClientFiles{CA: t.CA, Certificate: t.Certificate, Key: t.Key, ServerName: t.ServerName}); err != nil {
			return nil, fmt.Errorf("read the files of tls: %w", err)
		}
	}
	return s, nil
}

// lookup resolves the name of a server, and keeps routes away from its addresses.
func (s *service) lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	addresses, err := s.names.Lookup(ctx, host)
	for _, a := range addresses {
		s.with(func(t *table.Table) { t.AddServer(a) })
	}
	return addresses, err
}

// Ready is closed when the first table stands: that of the state file, or else that of the first round, even if no server has answered.
func (s *service) Ready() <-chan struct{} { return s.ready }

func (s *service) setReady() { s.readyOnce.Do(func() { close(s.ready) }) }

// Run keeps the routes until ctx ends, and then leaves them in the kernel. It returns an error if it cannot watch the kernel or print.
func (s *service) Run(ctx context.Context) error {
	saved, err := readState(s.cfg.StateFile, time.Now())
	if err != nil {
		s.log.Warn("cannot read the state file; routes come when a server has answered", "error", err)
	}
	for err := s.begin(saved); err != nil; err = s.begin(saved) {
		if s.kernelFailed(err); !pause(ctx, kernelPause) {
			return nil
		}
	}
	if err := s.install(); err != nil {
		s.kernelFailed(err)
	}
	if err := s.out.flush(); err != nil {
		return err
	}
	if len(saved) > 0 {
		s.log.Info("restored the state file", "leases", len(s.table.Leases()), "routes", s.table.Counts().Installed)
		s.setReady()
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	var watchErr error
	servers := slices.Clone(s.servers) // follow reorders them
	running.Go(func() { s.names.Run(ctx, func() []string { return servers }, s.log) })
	running.Go(func() { s.follow(ctx) })
	running.Go(func() { s.keepState(ctx) })
	running.Go(func() {
		defer cancel()
		if err := s.kernel.Watch(ctx, func() { signal(s.stale) }); ctx.Err() == nil {
			watchErr = fmt.Errorf("watch the kernel's links and routes: %w", err)
		}
	})
	err = s.keepInstalled(ctx)
	cancel()
	running.Wait()
	return errors.Join(err, watchErr)
}

// begin makes the first table, of the kernel's routes and the saved leases.
func (s *service) begin(saved []*table.Lease) error {
	if err := s.readKernel(true); err != nil {
		return err
	}
	s.table.Restore(saved, time.Now())
	return nil
}

// with runs f while no other goroutine uses the table.
func (s *service) with(f func(*table.Table)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.table)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// pause waits for d, and returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
