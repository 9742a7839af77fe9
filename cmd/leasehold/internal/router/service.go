package router

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/internal/dnscache"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/requestor"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// Kernel is the part of *kernel.Kernel that the service uses. Tests replace it.
type Kernel interface {
	Update() (table.Update, error)
	Routes() ([]table.Route, error)
	Apply([]table.Change) (failed map[int]error, err error)
	Watch(ctx context.Context, changed func()) error
	FailedNeighbours() (map[table.NextHop]bool, error)
	Lookup(to netip.Addr, from int) (table.Path, error)
}

// service maintains the kernel routes for the delegated prefixes of one router.
type service struct {
	cfg     config.Routes
	kernel  Kernel
	proc    fs.FS // the files of /proc
	log     *slog.Logger
	out     *output
	metrics *metrics
	dryRun  bool
	names   dnscache.Cache

	// Only the goroutine that sends queries uses these fields.
	servers        []string // the servers' addresses; a server that fails is moved to the end
	client         requestor.Config
	unknown        []netip.Prefix // links that the server did not know in the last round
	trouble        string         // why the last round failed
	inGrace        bool           // whether the last round kept routes of leases that had run out (see table.Config.Grace)
	refusesClients bool           // whether the servers refuse this router's queries by client-id
	unlistedQueue  []netip.Prefix // the links that askUnlisted has yet to query; they belong to interfaces that the configuration does not list

	// Only the goroutine that installs routes uses these fields.
	silent         map[table.Route]bool
	refused        map[netip.Prefix]bool // the prefixes whose refusal was already reported
	overdue        bool                  // whether the last log message on this subject said that leases are overdue
	kernelErrorLog rate.Sometimes        // limits how often errors of the kernel are logged
	paths          pathCheck
	findings       findingLog

	// askingLinks is full while new links are queried during a subscription. Changes from the subscription wait for it. So they are applied
	// after the answers, and an older answer cannot overwrite them. It is no mutex, because waiting for one stops the clock of testing/synctest.
	askingLinks chan struct{}

	mu        sync.Mutex
	table     *table.Table
	lastRound *round                                // nil until the first round is over
	unlisted  map[netip.Prefix][]table.Route        // by the link of an unlisted interface: routes that some of its customers need
	partialAt map[netip.Prefix]map[string]time.Time // by link and server: when the last partial answer was read

	exchanges      chan *table.Exchange // the clients' exchanges with the DHCP server, as readReplies observes them at the relay
	newClients     chan newClient       // the clients that have just got a prefix for which the table has no lease yet
	tableChanged   chan struct{}        // signals that the table has changed
	kernelChanged  chan struct{}        // signals that the kernel's interfaces or routes have changed
	newLinks       chan struct{}        // signals that there may be a link that has not been queried yet
	unlocatedLease chan struct{}        // signals that the subscription has reported a lease that may be behind this router
	firstRoundDone chan struct{}        // closed when the first round is over
	alive          chan struct{}        // the install loop receives from it, which proves that the loop is not stuck
	ready          chan struct{}
	readyOnce      sync.Once
}

func newService(cfg config.Routes, k Kernel, log *slog.Logger, out *output) (*service, error) {
	s := &service{
		cfg: cfg, kernel: k, log: log, out: out, metrics: newMetrics(), table: table.New(tableConfig(&cfg)), proc: os.DirFS("/proc"),
		paths: pathCheck{diverted: map[table.Route]table.Path{}}, unlisted: map[netip.Prefix][]table.Route{},
		partialAt: map[netip.Prefix]map[string]time.Time{},
		silent:    map[table.Route]bool{}, refused: map[netip.Prefix]bool{}, kernelErrorLog: rate.Sometimes{Interval: time.Minute},
		tableChanged: make(chan struct{}, 1), kernelChanged: make(chan struct{}, 1), newLinks: make(chan struct{}, 1),
		unlocatedLease: make(chan struct{}, 1), firstRoundDone: make(chan struct{}), alive: make(chan struct{}), ready: make(chan struct{}),
		askingLinks: make(chan struct{}, 1), exchanges: make(chan *table.Exchange, mostExchanges), newClients: make(chan newClient, mostNewClients),
	}
	s.client = requestor.Config{ClientID: cli.NewDUID(), Tolerant: true, Rounds: 1, Patience: nextServerDelay, DataTimeout: dataTimeout, Lookup: s.lookup}
	s.client.Device = cfg.ServersVRF
	s.client.MaxAnswer = int64(cfg.MaxAnswerMiB) << 20
	s.client.SpoolMemory = int(min(s.client.MaxAnswer, math.MaxInt)) // a router may have no disk to spare
	for _, given := range cfg.Servers {
		server, err := requestor.ServerAddress(given) // the form in which failed attempts name the server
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

// setDryRun makes the service change no route. Its queries become trials, so that they do not change what the cluster says of this relay.
func (s *service) setDryRun() { s.dryRun, s.client.ClientID = true, querylog.TrialDUID() }

// lookup resolves the name of a server. It also passes the addresses to s.table, which gives no route to a prefix that contains a server's address.
func (s *service) lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	addresses, err := s.names.Lookup(ctx, host)
	for _, a := range addresses {
		s.withTable(func(t *table.Table) { t.AddServer(a) })
	}
	return addresses, err
}

// Ready returns a channel that is closed when the first routes are installed. They come from the state file, or else from the first round,
// even if no server has answered.
func (s *service) Ready() <-chan struct{} { return s.ready }

func (s *service) setReady() { s.readyOnce.Do(func() { close(s.ready) }) }

// Run keeps the routes until ctx ends, and then leaves them in the kernel. It returns an error if it cannot watch the kernel or print.
func (s *service) Run(ctx context.Context) error {
	saved, err := readState(s.cfg.StateFile, time.Now())
	if err != nil {
		s.log.Warn("cannot read the state file; routes come when a server has answered", "error", err)
	}
	for err := s.initTable(saved, saved); err != nil; err = s.initTable(saved, saved) {
		if s.handleKernelError(err); !pause(ctx, kernelErrorPause) {
			return nil
		}
	}
	if err := s.install(); err != nil {
		s.handleKernelError(err)
	}
	if err := s.out.flush(); err != nil {
		return err
	}
	if slices.ContainsFunc(saved, func(l *table.Lease) bool { return !l.Ended }) {
		s.log.Info("restored the state file", "leases", len(s.table.Leases()), "routes", s.table.Counts().Installed)
		s.setReady()
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	var watchErr error
	servers := slices.Clone(s.servers) // follow reorders them
	restored := s.table.Version()      // before follow can change it
	running.Go(func() { s.names.Run(ctx, func() []string { return servers }, s.log) })
	running.Go(func() { s.follow(ctx) })
	running.Go(func() { s.keepStateFile(ctx, restored) })
	running.Go(func() {
		defer cancel()
		if err := s.kernel.Watch(ctx, func() { notify(s.kernelChanged) }); ctx.Err() == nil {
			watchErr = fmt.Errorf("watch the kernel's links and routes: %w", err)
		}
	})
	err = s.keepInstalled(ctx)
	cancel()
	running.Wait()
	return errors.Join(err, watchErr)
}

// initTable fills the table at the start. It reads the kernel's routes. Then it restores only the DHCP server's replies from the list "replied", and the leases
// themselves from the list "saved".
func (s *service) initTable(replied, saved []*table.Lease) error {
	if err := s.readKernel(true); err != nil {
		return err
	}
	s.table.RestoreReplies(replied)
	s.table.Restore(saved, time.Now())
	return nil
}

// withTable runs f while no other goroutine uses the table.
func (s *service) withTable(f func(*table.Table)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.table)
}

func notify(c chan<- struct{}) {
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

// tableConfig returns the settings that package table needs to compute the routes.
func tableConfig(r *config.Routes) table.Config {
	c := table.Config{
		Interfaces: r.Interfaces, IDsAreNames: r.InterfaceIDs.Names, IDs: r.FixedIDs(), Unreachable: r.Unreachable, Metric: r.Metric,
		Upstream: r.UpstreamRelays, Grace: r.Grace, SubscriberAddresses: r.SubscriberAddresses,
	}
	for _, l := range r.FurtherLinks {
		c.Further = append(c.Further, table.FurtherLink(l))
	}
	return c
}
