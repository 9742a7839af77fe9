package dnsmasq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/doorbell"
	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/fsm/binding"
)

// ErrConfig is wrapped by the error of New.
var ErrConfig = errors.New("configuration of a dnsmasq source")

// DefaultResync is how often a Source states everything when nothing else asks for it.
const DefaultResync = time.Hour

// Config says what a Source follows.
type Config struct {
	Leases string          // path of the lease file
	Socket string          // path at which SendEvent finds the agent; empty: the lease file is all there is
	State  string          // path of a file in which relays and times outlive the agent; empty: they do not
	Links  []binding.Link  // leases do not name their links, so Names are of no use; none: links are not stated
	Resync time.Duration   // how often everything is stated again; 0: DefaultResync
	Logger *slog.Logger    // nil: none
	Report func(LineError) // is told of each line that cannot be used, once as long as it is there; nil: they are logged

	IPv4   bool   // feed the leases of DHCPv4, and not those of DHCPv6: dnsmasq has both in one file
	Config string // with IPv4: path of dnsmasq's configuration, whose ranges become links (see ReadConfig); empty: Links are what there is
}

// bell wakes whoever waits for the file to change.
type bell interface {
	Wait(ctx context.Context, ring <-chan struct{}, most time.Duration) (doorbell.Wakeup, error)
	Close() error
}

// Source follows dnsmasq. It is a feed.Reporter.
type Source struct {
	config  Config
	newBell func() bell

	known      *leaseTable     // of the goroutine that is in Run
	file       fs.FileInfo     // which lease file was believed last; likewise
	complained map[string]bool // the lines that could not be used when the lease file was last believed

	problems   problem.Set
	complaints *rate.Limiter // of bad input that is logged

	mu     sync.Mutex
	totals Totals
}

var _ feed.Reporter = (*Source)(nil)

// The problems that the source can have. The lease file alone decides which leases exist, so only its problem means that leases are missed.
var (
	leaseFile   = problem.Problem{About: "dnsmasq's lease file", Code: problem.Unreachable, MissesLeases: true}
	confFile    = problem.Problem{About: "dnsmasq's configuration, which has the links", Code: problem.Fault}
	eventSocket = problem.Problem{About: "the socket for dnsmasq's events", Code: problem.Fault}
	stateFile   = problem.Problem{About: "the state file", Code: problem.Fault}
)

// Totals count since the program began.
type Totals struct {
	Files      uint64 // lease files that were believed
	Unstable   uint64 // times that one was read and not believed, because it was being written
	Events     uint64 // that were remembered
	BadEvents  uint64 // that could not be read
	Refused    uint64 // lines that could not be used
	Statements uint64 // full statements
}

// New makes a Source of dnsmasq's leases, and opens nothing. The error wraps ErrConfig.
func New(config Config) (*Source, error) {
	if config.Leases == "" {
		return nil, fmt.Errorf("%w: no lease file", ErrConfig)
	}
	if config.Resync < 0 {
		return nil, fmt.Errorf("%w: resync %v, want 0 or more", ErrConfig, config.Resync)
	}
	if config.Config != "" && !config.IPv4 {
		return nil, fmt.Errorf("%w: dnsmasq's configuration is read only for IPv4", ErrConfig)
	}
	for i := range config.Links {
		if (config.Links[i].Family() == binding.IPv4) != config.IPv4 {
			return nil, fmt.Errorf("%w: link %q is of the other address family", ErrConfig, config.Links[i].Label)
		}
		if err := config.Links[i].Validate(); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrConfig, err)
		}
	}
	config.Resync = cmp.Or(config.Resync, DefaultResync)
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	s := &Source{config: config, complained: map[string]bool{}, complaints: loglimit.New()}
	s.problems.Declare(leaseFile, confFile, eventSocket, stateFile)
	s.newBell = func() bell { return doorbell.New(config.Leases, config.Logger) }
	s.known = newLeaseTable(func(err error) { s.note(stateFile, err) })
	return s, nil
}

// Condition is what keeps the source from dnsmasq, and how many lines and events it refused. dnsmasq runs on this machine: its clock
// is ours.
func (s *Source) Condition() feed.Condition {
	t := s.Totals()
	c := feed.Condition{Refused: t.Refused + t.BadEvents, Measured: true}
	c.Trouble, c.Notice, c.NoRelayData, c.Away = s.problems.List().Summary(s.config.IPv4)
	return c
}

// note stores p with the text of err, or ends p if err is nil, and logs a change.
func (s *Source) note(p problem.Problem, err error) { s.problems.Report(s.config.Logger, p, err) }

// Totals counts what was read of dnsmasq's lease file until now; it may be called at any time from any goroutine.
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

// report tells of the lines of dnsmasq's lease file that are new among those that cannot be used.
func (s *Source) report(problems []LineError) {
	now := map[string]bool{}
	for _, e := range problems {
		e.File = s.config.Leases
		now[e.text] = true
		if s.complained[e.text] {
			continue
		}
		s.count(func(t *Totals) { t.Refused++ })
		if s.config.Report != nil {
			s.config.Report(e)
		} else if s.complaints.Allow() {
			s.config.Logger.Warn("cannot use a line of dnsmasq's lease file", "file", e.File, "line", e.Line, "error", e.Err)
		}
	}
	s.complained = now
}

// badEvent is told of an event of dnsmasq's script that cannot be read.
func (s *Source) badEvent(err error) {
	s.count(func(t *Totals) { t.BadEvents++ })
	if s.complaints.Allow() {
		s.config.Logger.Warn("cannot use an event from dnsmasq; skipping it", "error", err)
	}
}

// Run states all leases of dnsmasq, then what changes, and everything again every Config.Resync. Trouble with the file and
// the socket is waited for to pass, and shown by Condition. The error is that of the sink.
func (s *Source) Run(ctx context.Context, sink feed.Sink) error {
	f := &follower{source: s, sink: sink, due: true}
	return f.run(ctx)
}
