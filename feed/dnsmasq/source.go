package dnsmasq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/condition"
	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/internal/look"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/host"
)

// ErrConfig is wrapped by the error that New returns for an invalid Config.
var ErrConfig = errors.New("configuration of a dnsmasq source")

// DefaultResync is the default interval between scheduled resyncs.
const DefaultResync = time.Hour

// Config has the files and options of a Source.
type Config struct {
	Leases string          // path of the lease file
	Socket string          // path of the unix socket for SendEvent; empty: only the lease file is read
	State  string          // path of a file that keeps relay data and times across restarts; empty: they are not kept
	Links  []binding.Link  // links to send, if any; their Names are not used, because dnsmasq's leases name no link
	Resync time.Duration   // interval between scheduled resyncs; 0: DefaultResync
	Logger *slog.Logger    // nil: nothing is logged
	Report func(LineError) // called once for each unusable line, even if the file is read again; nil: the error is logged

	IPv4   bool   // send the DHCPv4 leases instead of the DHCPv6 leases; dnsmasq has both in one file
	Config string // only with IPv4: path of dnsmasq's configuration, whose ranges become links (see ReadConfig); empty: only Links are sent

	Host *host.Host // replaces the machine in this module's tests; leave it nil
}

// bell waits for a change of the lease file.
type bell = filewatch.Bell

// Source follows the lease file and the events of dnsmasq. It is a feed.Reporter and a feed.Looker.
type Source struct {
	config     Config
	newBell    func() bell
	kernel     host.Kernel
	lossWatch  filewatch.LossWatch
	standstill standstill

	known         *leaseTable     // only the goroutine of Run uses it
	file          fs.FileInfo     // the lease file that was accepted last; only the goroutine of Run uses it
	former        *formerFiles    // watches replaced lease files; it is kept between Runs, because a deleted file cannot be watched again
	reportedLines map[string]bool // the unusable lines of the accepted file

	looks    look.Requests[feed.Proof]
	problems problem.Set
	logLimit *rate.Limiter // limits the log lines about bad input

	mu     sync.Mutex
	totals Totals
}

var (
	_ feed.Reporter = (*Source)(nil)
	_ feed.Looker   = (*Source)(nil)
)

// The problems that the source can have. The lease file alone decides which leases exist, so only its problems mean that leases are missed.
var (
	leaseFile     = problem.Problem{About: "dnsmasq's lease file", Code: problem.Unreachable, MissesLeases: true}
	unwrittenFile = problem.Problem{About: "dnsmasq's newest leases", Code: problem.Fault, MissesLeases: true}
	unsentLeases  = problem.Problem{About: "lines of dnsmasq's lease file", Code: problem.Notice}
	confFile      = problem.Problem{About: "dnsmasq's configuration, which has the links", Code: problem.Skipped}
	eventSocket   = problem.Problem{About: "the socket for dnsmasq's events", Code: problem.Fault}
	stateFile     = problem.Problem{About: "the state file", Code: problem.Fault}
)

// Totals has the counters of a Source, since it was created.
type Totals struct {
	Files      uint64 // versions of the lease file that were accepted
	Unstable   uint64 // times that the file was read and not accepted, because it was being written
	Events     uint64 // events that were stored
	BadEvents  uint64 // events that could not be read
	Refused    uint64 // lines that could not be used
	Statements uint64 // resyncs
}

// New returns a Source for dnsmasq's leases. It opens nothing. The error wraps ErrConfig.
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
	s := &Source{config: config, reportedLines: map[string]bool{}, logLimit: loglimit.New()}
	s.kernel, s.former = filewatch.KernelOf(config.Host), &formerFiles{}
	runtime.AddCleanup(s, (*formerFiles).close, s.former)
	s.problems.Declare(leaseFile, unwrittenFile, confFile, eventSocket, stateFile, unsentLeases)
	s.newBell = func() bell { return filewatch.NewBell(config.Host, config.Leases, config.Logger) }
	s.known = newLeaseTable(func(err error) { s.setProblem(stateFile, err) })
	s.known.loss.Log = config.Logger
	return s, nil
}

// Condition returns the source's current problems, and the number of lines and events that it has refused. The skew is always 0, because dnsmasq
// runs on this machine.
func (s *Source) Condition() feed.Condition {
	t := s.Totals()
	c := feed.Condition{Refused: t.Refused + t.BadEvents, Measured: true}
	return condition.With(c, s.problems.List(), s.config.IPv4)
}

// setProblem stores p with the text of err, or clears p if err is nil. It logs each change.
func (s *Source) setProblem(p problem.Problem, err error) { s.problems.Report(s.config.Logger, p, err) }

// Totals returns the source's counters. It is safe for concurrent use.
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

// report counts and reports the unusable lines that the previous version of the lease file did not have.
func (s *Source) report(problems []LineError) {
	now := map[string]bool{}
	for _, e := range problems {
		e.File = s.config.Leases
		now[e.text] = true
		if s.reportedLines[e.text] {
			continue
		}
		s.count(func(t *Totals) { t.Refused++ })
		if s.config.Report != nil {
			s.config.Report(e)
		} else if s.logLimit.Allow() {
			s.config.Logger.Warn("cannot use a line of dnsmasq's lease file", "file", e.File, "line", e.Line, "error", e.Err)
		}
	}
	s.reportedLines = now
}

// badEvent counts and logs an event of dnsmasq's script that cannot be read.
func (s *Source) badEvent(err error) {
	s.count(func(t *Totals) { t.BadEvents++ })
	if s.logLimit.Allow() {
		s.config.Logger.Warn("cannot use an event from dnsmasq; skipping it", "error", err)
	}
}

// Run sends all leases of dnsmasq, then their changes, and a resync every Config.Resync. After an error with a file or the socket it retries,
// and Condition reports the error. Run returns only when ctx ends or the sink fails.
func (s *Source) Run(ctx context.Context, sink feed.Sink) error {
	f := &follower{source: s, sink: sink, resyncDue: true}
	return f.run(ctx)
}
