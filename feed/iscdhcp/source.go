package iscdhcp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/condition"
	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/internal/look"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/host"
)

// ErrConfig is wrapped by the error that New returns for an invalid Config.
var ErrConfig = errors.New("configuration of an ISC dhcpd source")

// DefaultResync is the default interval between scheduled resyncs.
const DefaultResync = time.Hour

// poll is the polling interval for a file whose changes the kernel does not report.
const poll = time.Second

// Config has the files and options of a Source.
type Config struct {
	Leases    string             // path of the lease file
	Config    string             // path of dhcpd's configuration, whose subnets become links; empty: only Links are sent
	Links     []binding.Link     // additional links; their Names are not used, because dhcpd's leases name no link
	Variables []Variable         // the variables in which dhcpd stores relay data; nil: DefaultVariables
	Resync    time.Duration      // interval between scheduled resyncs; 0: DefaultResync
	Logger    *slog.Logger       // nil: nothing is logged
	Report    func(*RecordError) // called for each record that is wholly or partly unusable; nil: the error is logged
	Host      *host.Host         // replaces the machine in this module's tests; leave it nil
}

// bell waits for a change of the lease file.
type bell = filewatch.Bell

// Source follows the lease file of dhcpd. It is a feed.Reporter and a feed.Looker.
type Source struct {
	config  Config
	newBell func() bell
	kernel  host.Kernel

	created     time.Time
	loss        loss.Record
	lastResync  int64        // time of the last resync, in seconds since 1970; 0: never
	journal     journal      // identifies the part of the lease file that was read
	marks       marks        // the marks of the lease file at the last read
	formerFiles []formerFile // lease files that were replaced; they stay open between two Runs

	closed     fs.FileInfo // the lease file's state when a writer closed it; nil if the file was written since
	standstill standstill
	lossWatch  filewatch.LossWatch

	grants     grants      // the last active block of each IPv4 address
	subOptions definitions // every sub-option that dhcpd's configuration has defined so far
	names      resolver

	looks         look.Requests[feed.Proof]
	relationships relationships

	family atomic.Int32                    // an ingestv1.Family
	name   atomic.Pointer[feed.ServerName] // nil: the configuration was never read

	problems problem.Set
	logLimit *rate.Limiter // limits the log lines about bad input

	mu     sync.Mutex
	totals Totals
}

// The problems that the source can have.
var (
	leaseFile     = problem.Problem{About: aboutLeaseFile, Code: problem.Unreachable, MissesLeases: true}
	unreadFile    = problem.Problem{About: aboutLeaseFile, Code: problem.Lagging, MissesLeases: true} // the last read failed; see incompleteTimeout
	unwrittenFile = problem.Problem{About: "dhcpd's newest leases", Code: problem.Fault, MissesLeases: true}
	stillFile     = problem.Problem{About: "dhcpd's newest leases", Code: problem.Lagging, MissesLeases: true} // unwrittenFile, before it is reported
	replacedFile  = problem.Problem{About: aboutLeaseFile, Code: problem.Notice}                               // see formerFile
	confFile      = problem.Problem{About: "dhcpd's configuration, which has the links", Code: problem.Skipped}
	skippedParts  = problem.Problem{About: "parts of dhcpd's configuration", Code: problem.Skipped}
	noRelayData   = problem.Problem{About: "dhcpd's relay data", Code: problem.NoRelayData}
	failoverPair  = problem.Problem{About: "dhcpd's failover pair", Code: problem.Notice, MissesLeases: true} // only for IPv4
	fixedHost     = problem.Problem{About: "hosts with a fixed address or prefix", Code: problem.Notice}
	hostNames     = problem.Problem{About: "the names of hosts with a fixed address", Code: problem.Notice}
	unsentLeases  = problem.Problem{About: "records of dhcpd's lease file", Code: problem.Notice}
	subOption     = problem.Problem{About: "sub-options of option 82", Code: problem.Notice}
	cache         = problem.Problem{About: "dhcpd's cache of leases", Code: problem.Notice}
)

const aboutLeaseFile = "dhcpd's lease file"

var (
	_ feed.Reporter = (*Source)(nil)
	_ feed.Looker   = (*Source)(nil)
)

// Totals has the counters of a Source, since it was created.
type Totals struct {
	Records    uint64 // records read, including those that are not leases
	Refused    uint64 // records that could not be used
	Degraded   uint64 // leases that were sent without their relay data, because it was invalid
	Statements uint64 // resyncs
	Rewrites   uint64 // times that a new lease file replaced the followed one
}

// New returns a Source for dhcpd's leases. It opens nothing. The error wraps ErrConfig.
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
		if !v.isValid() {
			return nil, fmt.Errorf("%w: variable %+v: it has no name, or a wrong Holds or Relay", ErrConfig, v)
		}
	}
	config.Resync = cmp.Or(config.Resync, DefaultResync)
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	s := &Source{config: config, created: time.Now(), grants: grants{}, subOptions: definitions{}, logLimit: loglimit.New()}
	s.loss.Log = config.Logger
	s.names.lookup = net.DefaultResolver.LookupNetIP
	s.problems.Declare(leaseFile, unwrittenFile, confFile, skippedParts, noRelayData, failoverPair, replacedFile, unsentLeases, fixedHost, hostNames, subOption, cache)
	s.newBell = func() bell { return filewatch.NewBell(config.Host, config.Leases, config.Logger) }
	s.kernel = filewatch.KernelOf(config.Host)
	return s, nil
}

// Condition returns the source's current problems, and the number of records that it has refused. The skew is always 0, because dhcpd runs on
// this machine.
func (s *Source) Condition() feed.Condition {
	c := feed.Condition{Refused: s.Totals().Refused, Measured: true, Service: s.relationships.report(time.Now())}
	return condition.With(c, s.problems.List(), s.IPv4())
}

// setProblem stores p with the text of err, or ends p if err is nil, and logs a change.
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

// reportBadRecord counts and reports a record that is unusable, wholly or in part.
func (s *Source) reportBadRecord(e *RecordError) {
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
	if s.logLimit.Allow() {
		s.config.Logger.Warn("cannot use a record of ISC dhcpd, or a field of it", "file", e.File, "line", e.Line, "lease_used", e.Kept, "error", e.Err)
	}
}

// Run sends all leases, and then each record that dhcpd appends. It makes a resync when dhcpd has rewritten its file, and every Config.Resync.
// After an error with the files it retries, and Condition reports the error. Run returns only when ctx ends or the sink fails.
func (s *Source) Run(ctx context.Context, sink feed.Sink) error {
	b := s.newBell()
	f := &follower{source: s, sink: sink, writtenAt: time.Now()}
	err := f.run(ctx, b)
	if errors.Is(context.Cause(ctx), feed.ErrOtherFamily) { // the cluster has the other family for this source: the operator may replace the file
		s.family.Store(0)
		s.problems.Put(failoverPair.With(""))
	}
	if closing := errors.Join(f.close(), b.Close()); err == nil && closing != nil {
		return fmt.Errorf("stop following dhcpd: %w", closing)
	}
	return err
}

// step reads what dhcpd has written, reports the problems, and returns the feed.Proof for this read.
func (f *follower) step(ctx context.Context) feed.Proof {
	began := time.Now()
	err := f.readChanges(ctx)
	if f.sinkErr != nil || ctx.Err() != nil { // if ctx has ended, the agent is stopping: that is not a problem
		return feed.Proof{}
	}
	f.reportReadResult(err)
	f.announce(ctx, err)
	if !f.checkWritten() {
		return feed.Proof{Unwritten: f.source.lossWatch.IsUnwritten()}
	}
	return f.prove(ctx, began, err)
}

// run follows dhcpd's lease file until ctx ends.
func (f *follower) run(ctx context.Context, b bell) error {
	for {
		looks := f.source.looks.Begin()
		looks.End(f.step(ctx))
		if f.sinkErr != nil {
			return f.sinkErr
		}
		wait := poll
		if f.hasResynced && !f.resyncDue { // an overdue resync waits until the file can be read
			wait = max(min(poll, time.Until(f.nextResync)), 0)
		}
		if _, err := b.Wait(ctx, f.source.looks.Wake(), wait); err != nil {
			return err
		}
		if f.hasResynced && !time.Now().Before(f.nextResync) {
			// A resync would end the maintenance of a stopped server. dhcpd writes a new file when it starts, which causes one.
			f.resyncDue, f.nextResync = f.resyncDue || len(f.parser.pairs) == 0 || !f.stopped(), time.Now().Add(f.source.config.Resync)
		}
	}
}
