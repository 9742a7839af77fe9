package kea

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// ServerConfig specifies how a Server gets the leases of one Kea, or of an HA pair. At least one of Leases, Control and Push must be set.
type ServerConfig struct {
	Leases    string           // path of the lease file to follow; may be empty
	KeaConfig string           // path of Kea's configuration file, for the links if Control does not return them; may be empty
	Control   *control.Control // client of Kea's command API; may be nil

	// IPv4 selects Kea's DHCPv4 server. If it is false, the family is learned from the lease file, the command API, the configuration file or the
	// first lease update from Kea. If one Kea control agent serves both DHCPv4 and DHCPv6, the source uses DHCPv6, unless the lease file or the
	// configuration file belongs to the DHCPv4 server.
	IPv4 bool

	Push         net.Listener // listener for the lease updates ("pushes") of Kea's HA hook; may be nil. Serve closes it
	PushUser     string       // user that Kea must send to the Push listener (HTTP basic authentication); empty: no authentication
	PushPassword string       // password of PushUser
	PushTLS      *tls.Config  // TLS configuration of the Push listener, see PushFiles; nil: plain HTTP
	// PushEarly makes the Server answer Kea's lease update as soon as the update is queued, before the cluster has acknowledged it. Kea has only
	// one request in flight on a connection, so Kea then sends faster and queues less. Use PushEarly if Kea has "wait-backup-ack": false, so that
	// no DHCP client waits for the answer. If the agent crashes, the queued updates are lost, and the next resync must restore them. So PushEarly
	// needs Leases or Control.
	PushEarly bool

	// Resync is the interval between scheduled resyncs. If it is 0, the interval is DefaultPoll with Control alone, and DefaultResync with a lease
	// file. With Control and Push, the interval is between these two values, and is chosen so that Kea spends 1 % of its time on listing leases.
	Resync time.Duration
	Page   int          // leases per page of the command API; 0: 200
	Logger *slog.Logger // nil: nothing is logged

	now func() time.Time
}

// DefaultResync is the default interval between scheduled resyncs, if the source also receives the changes between resyncs.
const DefaultResync = time.Hour

// Server is a feed.Source that follows a running Kea. It combines up to three inputs: the lease file, the lease lists of Kea's command API, and
// the lease updates ("pushes") of Kea's HA hook. For the pushes, the Server acts as a backup peer of Kea. Resyncs come from the command API if
// it is configured, and otherwise from the lease file. If a line of the lease file cannot be read, the Server gets that lease from the command
// API.
//
// Two methods run concurrently: the program calls Serve once, and the agent calls Run. Pushes that arrive between two calls of Run are queued.
type Server struct {
	config                   ServerConfig
	family                   *scan.SourceFamily
	sooner                   bool // see pages.PageReaderConfig
	log                      *slog.Logger
	queue                    *queue
	breaker                  breaker
	clock                    clock // Kea's clock, as its pushes show it
	written                  clock // Kea's clock, as its lease file and its lists show it; some may be old, because an operator has added them
	steps                    clockSteps
	counter                  serverCounter
	complaints               *rate.Limiter // limits the log lines about bad input
	arbiter                  *arbiter
	lookup                   *leaseLookup
	strays                   strays          // only the pump uses it, except for strays.notice
	foreigners               foreigners      // servers of the other family that push to this agent
	senders                  senders         // the hosts that push to this agent
	large                    chan struct{}   // semaphore for long requests
	listed                   control.Memory  // the memory of the resyncs from the command API
	inForce                  pages.Ledger    // what Kea's next list should have
	followed                 leasefile.Past  // what earlier runs knew of the lease file
	memory                   uint64          // memory of the latest resync that had one; only Run uses it
	sql                      bool            // see record.ResyncStart; only Run uses it
	ahead                    *time.Duration  // skew when checkClock was called last; only Run uses it
	subnets                  map[string]bool // the ids that links or leases have had; only Run uses it
	subnetAdded              bool            // a lease has added one; only Run uses it
	unpushed                 atomic.Bool     // with pushes alone: Kea's configuration file turns them off
	lostPushes, mendedPushes atomic.Uint64   // number of lost pushes, and its value when the last complete resync began
	unread                   unreadLeases
	heard                    pushSpan                     // only Run uses it
	lastLook                 atomic.Pointer[time.Time]    // when the cluster last asked for a look; nil: never
	setup                    atomic.Pointer[record.Setup] // as it was read last; nil: not tried yet
	budget                   lookBudget                   // only Look uses it
	pending                  []*pendingPush               // pushes that were sent and are not acknowledged, in order; only Run uses it

	mu      sync.Mutex
	readers []*readerRun // of the present run
	running *pump        // of the present run; nil: there was none
}

// NewServer returns a source that follows a running Kea. It starts nothing and opens nothing. The error wraps ErrConfig.
func NewServer(config ServerConfig) (*Server, error) {
	if config.Leases == "" && config.Control == nil && config.Push == nil {
		return nil, fmt.Errorf("%w: neither a lease file, nor Kea's command API, nor a listener for pushes", scan.ErrConfig)
	}
	if config.PushUser == "" && config.PushPassword != "" {
		return nil, fmt.Errorf("%w: pushes have a password but no user", scan.ErrConfig)
	}
	if config.PushEarly && config.Leases == "" && config.Control == nil {
		return nil, fmt.Errorf("%w: pushes can be answered early only with a lease file or Kea's command API, which replace lost pushes", scan.ErrConfig)
	}
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	if config.now == nil {
		config.now = time.Now
	}
	sooner := config.Resync <= 0
	if sooner {
		config.Resync = DefaultResync
		if config.Leases == "" && config.Push == nil {
			config.Resync = control.DefaultPoll
		}
	}
	s := &Server{
		config: config, family: newFamily(config), sooner: sooner, log: config.Logger, queue: newQueue(), subnets: map[string]bool{},
		arbiter: newArbiter(config.Leases != "", config.Control != nil),
		lookup:  newLeaseLookup(), large: make(chan struct{}, pushLarge), complaints: loglimit.New(),
	}
	return s, nil
}

var _ feed.Reporter = (*Server)(nil)

// Run sends Kea's leases and then their changes, until ctx ends. See feed.Source.
func (s *Server) Run(ctx context.Context, sink feed.Sink) error {
	s.readFamily()
	ctx, cancel := context.WithCancel(ctx)
	defer func() { s.reconsider(context.Cause(ctx)) }()
	p, readers := newPump(s, sink), s.newReaders()
	p.ways, p.ended = readers, ctx.Done()
	if len(readers) == 0 { // pushes alone
		feed.WithoutResync(sink)
	}
	s.mu.Lock()
	s.readers, s.running = readers, p // nobody else writes them
	s.mu.Unlock()
	var group sync.WaitGroup
	for _, w := range readers {
		group.Go(func() { w.run(ctx, s.log) })
	}
	if s.config.Control != nil {
		group.Go(func() { s.lookup.run(ctx, s.config.Control, s.warnLimited, p.answers) })
	}
	defer group.Wait()
	defer cancel()
	return p.run(ctx)
}

// Condition returns the current state of the source and of Kea. It is safe for concurrent use.
func (s *Server) Condition() feed.Condition {
	s.steps.look(s.config.now()) // the agent asks every few seconds, also while the pump waits for the cluster
	c := feed.Condition{Refused: s.counter.read().Refused}
	c.Skew, c.Measured = s.skew()
	if s.config.Control != nil {
		if state := s.config.Control.PairState.Load(); state != nil {
			c.PairState = *state
		}
	}
	if setup := s.setup.Load(); setup != nil {
		c.Unstored = setup.Unstored
	}
	problems := s.problems()
	c.Trouble, c.Notice, c.NoRelayData, c.Away = problems.Summary(s.IPv4())
	c.RelayNotice, c.OtherNotice = problems.NoticeParts()
	return c
}

// warnLimited logs a warning with a rate limit. It is for events that any peer can cause.
func (s *Server) warnLimited(message string, args ...any) {
	if s.complaints.AllowN(s.config.now(), 1) {
		s.log.Warn(message, args...)
	}
}

// pushMissed records that a push was lost, so that a resync follows.
func (s *Server) pushMissed() {
	s.lostPushes.Add(1)
	s.breaker.miss()
	s.queue.wake()
}

// skew returns Kea's clock minus this machine's clock: as the command API reports it, or else as estimated from the pushes.
func (s *Server) skew() (time.Duration, bool) {
	if s.config.Control != nil {
		if d, ok := s.config.Control.Skew(); ok {
			return d, true
		}
	}
	d, ok := s.clock.skew()
	if written, known := s.written.skew(); known {
		d = max(d, min(written, 0)) // all pushes are late: the lease file shows that Kea's clock is not so far behind
	}
	return d, ok
}

// significantSkew returns the skew, or 0 if it is so small that it may come from Kea's rounding.
func (s *Server) significantSkew() time.Duration {
	const least = 2 * time.Second
	if d, ok := s.skew(); ok && d.Abs() > least {
		return d
	}
	return 0
}
