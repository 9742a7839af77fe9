package iscdhcp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/doorbell"
	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/fsm/binding"
)

// ErrConfig is wrapped by the error of New.
var ErrConfig = errors.New("configuration of an ISC dhcpd source")

// DefaultResync is how often a Source states everything when nothing else asks for it.
const DefaultResync = time.Hour

// poll is how often the file is looked at when the kernel does not tell of changes.
const poll = time.Second

// Config says what a Source follows.
type Config struct {
	Leases    string             // path of the lease file
	Config    string             // path of dhcpd's configuration, whose subnets become links; empty: Links are what there is
	Links     []binding.Link     // links beside those of Config; leases do not name their links, so Names are of no use
	Variables []Variable         // nil: DefaultVariables
	Resync    time.Duration      // how often everything is stated again; 0: DefaultResync
	Logger    *slog.Logger       // nil: none
	Report    func(*RecordError) // is told of each record that cannot be used or not wholly; nil: they are logged
}

// bell wakes whoever waits for the file to change.
type bell interface {
	Wait(ctx context.Context, ring <-chan struct{}, most time.Duration) (doorbell.Wakeup, error)
	Close() error
}

// Source follows the lease file of dhcpd. It is a feed.Reporter.
type Source struct {
	config  Config
	newBell func() bell

	memory  uint64  // see feed.Statement
	stated  int64   // when everything was stated last, in seconds since 1970; 0: never
	journal journal // what was read of the lease file
	marks   marks   // of the lease file, as it was read last
	skipped string  // what was logged last of the parts of the configuration that are no links
	aside   []aside // lease files that were replaced; they stay open between two Runs

	grants grants // of IPv4

	family atomic.Int32 // an ingestv1.Family

	problems   problem.Set
	complaints *rate.Limiter // of bad input that is logged

	mu     sync.Mutex
	totals Totals
}

// The problems that the source can have.
var (
	leaseFile    = problem.Problem{About: aboutLeaseFile, Code: problem.Unreachable, MissesLeases: true}
	unreadFile   = problem.Problem{About: aboutLeaseFile, Code: problem.Lagging, MissesLeases: true} // the last read failed; see unsettled
	replacedFile = problem.Problem{About: aboutLeaseFile, Code: problem.Notice}                      // see aside
	confFile     = problem.Problem{About: "dhcpd's configuration, which has the links", Code: problem.Fault}
	failoverPair = problem.Problem{About: "dhcpd's failover pair", Code: problem.Notice, MissesLeases: true} // only for IPv4
	fixedHost    = problem.Problem{About: "hosts with a fixed address or prefix", Code: problem.Notice}
	cache        = problem.Problem{About: "dhcpd's cache of leases", Code: problem.Notice}
)

const aboutLeaseFile = "dhcpd's lease file"

var _ feed.Reporter = (*Source)(nil)

// Totals count since the program began.
type Totals struct {
	Records    uint64 // read, also those that are no leases
	Refused    uint64 // that could not be used
	Degraded   uint64 // leases that were used without their relay data, because it could not be
	Statements uint64 // full statements
	Rewrites   uint64 // files that took the place of the one that was followed
}

// New makes a Source of dhcpd's leases, and opens nothing. The error wraps ErrConfig.
func New(config Config) (*Source, error) {
	if config.Leases == "" {
		return nil, fmt.Errorf("%w: no lease file", ErrConfig)
	}
	if config.Resync < 0 {
		return nil, fmt.Errorf("%w: resync %v, want 0 or more", ErrConfig, config.Resync)
	}
	for i := range config.Links {
		if err := config.Links[i].Validate(); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrConfig, err)
		}
	}
	if config.Variables == nil {
		config.Variables = DefaultVariables()
	}
	for _, v := range config.Variables {
		if v.Name == "" || v.Holds > RelayID || v.Holds > HopCount && (v.Relay < 1 || v.Relay > MaxRelays) || v.Holds <= HopCount && v.Relay != 0 {
			return nil, fmt.Errorf("%w: variable %+v: it has no name, or a wrong Holds or Relay", ErrConfig, v)
		}
	}
	config.Resync = cmp.Or(config.Resync, DefaultResync)
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	s := &Source{config: config, grants: grants{}, complaints: loglimit.New()}
	s.problems.Declare(leaseFile, confFile, failoverPair, replacedFile, fixedHost, cache)
	s.newBell = func() bell { return doorbell.New(config.Leases, config.Logger) }
	return s, nil
}

// Condition is what keeps the source from the files, and how many records it refused. dhcpd runs on this machine: its clock is ours.
func (s *Source) Condition() feed.Condition {
	c := feed.Condition{Refused: s.Totals().Refused, Measured: true}
	c.Trouble, c.Notice, c.NoRelayData, c.Away = s.problems.List().Summary(s.IPv4())
	return c
}

// note stores p with the text of err, or ends p if err is nil, and logs a change.
func (s *Source) note(p problem.Problem, err error) { s.problems.Report(s.config.Logger, p, err) }

// Totals counts what was read of dhcpd's lease file until now; it may be called at any time from any goroutine.
func (s *Source) Totals() Totals {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.totals
}

func (s *Source) count(f func(*Totals)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.totals)
}

// bad is told of a record of dhcpd's that cannot be used.
func (s *Source) bad(e *RecordError) {
	s.count(func(t *Totals) {
		if e.Kept {
			t.Degraded++
		} else {
			t.Refused++
		}
	})
	if s.config.Report != nil {
		s.config.Report(e)
		return
	}
	if s.complaints.Allow() {
		s.config.Logger.Warn("cannot use a record of ISC dhcpd, or a field of it", "file", e.File, "line", e.Line, "lease_used", e.Kept, "error", e.Err)
	}
}

// Run states everything, then what dhcpd appends, and everything again when it has rewritten its file and every Config.Resync.
// Trouble with the files is waited for to pass, and shown by Condition. The error is that of the sink.
func (s *Source) Run(ctx context.Context, sink feed.Sink) error {
	b := s.newBell()
	f := &follower{source: s, sink: sink}
	err := f.run(ctx, b)
	if errors.Is(context.Cause(ctx), feed.ErrOtherFamily) { // the cluster has the other family for this source: somebody may put the right file in place
		s.family.Store(0)
		s.problems.Put(failoverPair.With(""))
	}
	if closing := errors.Join(f.close(), b.Close()); err == nil && closing != nil {
		return fmt.Errorf("stop following dhcpd: %w", closing)
	}
	return err
}

// run follows dhcpd's lease file until ctx ends.
func (f *follower) run(ctx context.Context, b bell) error {
	for {
		err := f.look(ctx)
		if f.sunk != nil {
			return f.sunk
		}
		if ctx.Err() == nil { // if ctx has ended, the agent was told to stop: that is no trouble
			f.tell(err)
		}
		wait := poll
		if f.stated && !f.due { // one that is due, and still not made, waits for the file
			wait = max(min(poll, time.Until(f.next)), 0)
		}
		why, err := b.Wait(ctx, nil, wait)
		if err != nil {
			return err
		}
		if why == doorbell.Rung || f.stated && !time.Now().Before(f.next) {
			f.due = true
		}
	}
}
