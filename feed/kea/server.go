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
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// ServerConfig says how a Server comes by the leases of one Kea, or of an HA pair: at least one of Leases, Control and Push is there.
type ServerConfig struct {
	Leases    string           // the lease file, which is followed; empty: none
	KeaConfig string           // Kea's configuration file: its subnets become links where Control does not tell them; empty: none
	Control   *control.Control // Kea's command API; nil: none

	// IPv4 says that it is Kea's DHCPv4 server. Without it, the lease file, Kea itself, the configuration file or the first push tell
	// which it is. A control agent that stands before both servers is asked for the DHCPv6 server, unless a file is of the other.
	IPv4 bool

	Push         net.Listener // where Kea's HA hook sends what changes; nil: none. Serve closes it
	PushUser     string       // of basic authentication; empty: none is asked for
	PushPassword string
	PushTLS      *tls.Config // nil: in clear; see PushFiles
	// PushEarly answers a push when it is kept, not when the cluster has it. Kea has one request in flight on a connection, so that it
	// pushes faster then, and keeps less itself. It is for wait-backup-ack false, where nobody waits for the answer: what an agent that
	// crashes has not passed on, its first full statement makes good. So it needs Leases or Control.
	PushEarly bool

	// Resync is between full statements that nothing asks for. 0: DefaultPoll with pages alone, DefaultResync with a lease file; with pages
	// and pushes between the two, as long as it takes for Kea to be busy with pages for a hundredth of its time.
	Resync time.Duration
	Page   int          // leases asked for at once; 0: 200
	Logger *slog.Logger // nil: none

	now func() time.Time
}

// How often everything is stated again when nothing else asks for it.
const (
	DefaultResync = time.Hour // when changes are told too
)

// Server is a feed.Source that joins all ways by which Kea tells its leases: the pushes of its HA hook, to which it is a backup peer;
// the lease file, followed; and pages of its command API. Where there is a lease file it gives the full statements, and the pages
// help out when it has a line that nobody can read.
//
// Two methods are to be run beside each other: Serve once, for as long as the program runs, and Run by the agent. Between two runs
// pushes are kept.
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
	complaints               *rate.Limiter // of bad input that is logged
	arbiter                  *arbiter
	lookup                   *leaseLookup
	strays                   strays          // the pump's, but for notice
	foreigners               foreigners      // of the listener for pushes
	senders                  senders         // who pushes to the same listener
	large                    chan struct{}   // a place for each long request that is being taken
	listed                   control.Memory  // of Kea's own lists
	inForce                  pages.Ledger    // what Kea's next list should have
	followed                 leasefile.Past  // what earlier runs knew of the lease file
	memory                   uint64          // of the newest statement that had one; only Run uses it
	sql                      bool            // see record.ResyncStart; only Run uses it
	ahead                    *time.Duration  // skew when checkClock was called last; only Run uses it
	subnets                  map[string]bool // the ids that links or leases have had; only Run uses it
	subnetAdded              bool            // a lease has added one; only Run uses it
	unpushed                 atomic.Bool     // with pushes alone: Kea's configuration file turns them off
	lostPushes, mendedPushes atomic.Uint64   // how often a push was missed, and that number when the last complete statement began
	pending                  []*pendingPush  // what was stated and is not known to be acknowledged, in order; Run's

	mu      sync.Mutex
	readers []*readerRun // of the present run
}

// NewServer makes the live source of Kea's leases; it starts nothing and opens nothing. The error wraps ErrConfig.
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
		config: config, sooner: sooner, log: config.Logger, queue: newQueue(), subnets: map[string]bool{},
		arbiter: newArbiter(config.Leases != "", config.Control != nil),
		lookup:  newLeaseLookup(), large: make(chan struct{}, pushLarge), complaints: loglimit.New(),
	}
	if s.family = new(scan.SourceFamily); config.Control != nil {
		s.family = &config.Control.Family
	}
	if config.IPv4 {
		s.family.Set(scan.IPv4)
	}
	return s, nil
}

var _ feed.Reporter = (*Server)(nil)

// Run states what Kea has and what changes, until ctx ends. See feed.Source.
func (s *Server) Run(ctx context.Context, sink feed.Sink) error {
	s.readFamily()
	ctx, cancel := context.WithCancel(ctx)
	defer func() { s.reconsider(context.Cause(ctx)) }()
	p, readers := newPump(s, sink), s.newReaders()
	s.mu.Lock()
	s.readers = readers // nobody else writes it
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

// Condition is how the following of Kea goes now; it may be called at any time from any goroutine.
func (s *Server) Condition() feed.Condition {
	s.steps.look(s.config.now()) // the agent asks every few seconds, also while the pump waits for the cluster
	c := feed.Condition{Refused: s.counter.read().Refused}
	c.Skew, c.Measured = s.skew()
	if s.config.Control != nil {
		if state := s.config.Control.PairState.Load(); state != nil {
			c.PairState = *state
		}
	}
	c.Trouble, c.Notice, c.NoRelayData, c.Away = s.problems().Summary(s.IPv4())
	return c
}

// warnLimited warns of what others cause, such as who connects in place of Kea, within limits.
func (s *Server) warnLimited(message string, args ...any) {
	if s.complaints.AllowN(s.config.now(), 1) {
		s.log.Warn(message, args...)
	}
}

// pushMissed notes that a push of Kea was missed: a full statement makes it good.
func (s *Server) pushMissed() {
	s.lostPushes.Add(1)
	s.breaker.miss()
	s.queue.wake()
}

// skew is Kea's clock minus ours: as Kea says, else as its pushes tell.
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

// significantSkew is the skew that is worth correcting: a smaller one cannot be told from how Kea rounds.
func (s *Server) significantSkew() time.Duration {
	const least = 2 * time.Second
	if d, ok := s.skew(); ok && d.Abs() > least {
		return d
	}
	return 0
}
