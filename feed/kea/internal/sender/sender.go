// Package sender is the goroutine that sends the leases of all inputs to the cluster, and answers the cluster's looks. It knows the inputs only by
// their roles (package input). Package merge makes the decisions; this package does the I/O, and converts rows to the cluster's messages.
package sender

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/service"
	"github.com/leasehold/leasehold/feed/kea/internal/strays"
)

// The problems of a Sender.
var (
	pushesOff  = problem.Problem{About: control.AboutPushes, Code: problem.Fault, Text: control.ErrNoUpdates.Error()}
	pushesLost = problem.Problem{About: control.AboutPushes, Code: problem.Lagging, MissesLeases: true, Text: "a push was lost since the last resync"}
	listLate   = problem.Problem{About: "queries that need all of Kea's leases", Code: problem.Notice,
		Text: "DHCPv4 answers were held back in the last minute, because Kea could not list its leases in time: give the agent leases or database"}
)

// Config has the inputs of a Sender. Those of a role that Roles does not have are not used. Each run creates its own Journal and Lister.
type Config struct {
	Roles      input.Roles
	NewJournal func() input.Journal
	NewLister  func() input.Lister
	Asker      input.Asker
	Pusher     input.Pusher // never nil; without the role it has no pushes

	Kea            *keastate.State
	Report         *input.Reporter
	ResyncInterval time.Duration
	EarlyAnswers   bool // Kea does not wait until the cluster has acknowledged a push
}

// Sender has what outlives a run.
type Sender struct {
	Config
	Service *service.Checker

	// Only the goroutine of the current run uses these fields.
	Merge       *merge.Merge
	pending     []pendingPush   // sent and not acknowledged, in order
	subnets     map[string]bool // the subnet ids seen so far in links or leases
	loss        loss.Record
	overwritten map[input.LeaseID]bool // the last input.Begin.Overwritten that had any
	cached      map[netip.Prefix]cachedLease

	strays     strays.Counter
	repaired   atomic.Uint64 // how many pushes had been lost when the last complete resync began; that resync has repaired them
	pushesOff  atomic.Bool   // true if pushes are the only input, and Kea's configuration file turns them off
	configured problem.Set   // the problems in Kea's configuration; used only if no input reads that configuration
	current    atomic.Pointer[Run]
	lastLate   atomic.Pointer[time.Time] // the start of the last call of Look that did not get a new list of Kea's leases in time
	hurried    time.Time                 // when Look last requested a list of Kea's leases ahead of schedule; only Look uses this field
}

// New returns a Sender. It starts nothing.
func New(c Config) *Sender {
	return &Sender{Config: c, Service: service.NewChecker(c.Kea), Merge: merge.New(c.Roles), subnets: map[string]bool{}, loss: loss.Record{Log: c.Kea.Log},
		cached: map[netip.Prefix]cachedLease{}}
}

// Run starts the inputs, and sends their leases to sink until ctx ends or sink fails.
func (s *Sender) Run(ctx context.Context, sink feed.Sink) error {
	if !s.Roles.CanResync() {
		sink.WithoutResync()
	}
	var group sync.WaitGroup
	defer group.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := s.NewRun(ctx, sink)
	group.Go(func() { s.Kea.Poll(ctx) })
	group.Go(func() { s.Service.Run(ctx) })
	for _, runner := range r.runners {
		group.Go(func() { runner.Run(ctx, s.Kea.Log) })
	}
	if s.Roles.Lister {
		group.Go(func() { s.Asker.Run(ctx, r.answers.Send) })
	}
	return r.Loop(ctx)
}

// ForgetLeases drops all pushes and reports. Call it only between two runs.
func (s *Sender) ForgetLeases() {
	for _, p := range s.pending {
		s.Pusher.Release(p.Push, false)
	}
	for _, p := range s.Pusher.Take() {
		s.Pusher.Release(p, false)
	}
	s.pending = nil
	s.Merge.ForgetLeases()
	s.Kea.Unread.BeginResync()
	s.Kea.Unread.EndResync()
}

// Problems returns all current problems of the source. It is safe for concurrent use.
func (s *Sender) Problems() (l problem.List) {
	if r := s.current.Load(); r != nil {
		for _, runner := range r.runners {
			l = l.Add(runner.Problems()...)
		}
	}
	if s.pushesOff.Load() {
		l = l.Add(pushesOff)
	}
	if !s.Roles.Journal && s.Report.LostPushes.Load() != s.repaired.Load() {
		l = l.Add(pushesLost)
	}
	// A Journal that proves nothing has a problem of its own.
	if late := s.lastLate.Load(); !s.Roles.Journal && late != nil && time.Since(*late) < time.Minute {
		l = l.Add(listLate)
	}
	return l.Add(s.configured.List()...).Add(s.Kea.Problems()...).Add(s.strays.Problem()).Add(s.Pusher.Problems()...)
}
