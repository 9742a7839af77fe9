// Package keastate owns what the agent knows about one Kea, apart from its leases: its address family, its configuration, its clock, and its
// status, which shows restarts and the HA state. State.Poll is the only loop that polls the status. The inputs and the sender read the State.
package keastate

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/internal/clockstep"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/host"
)

// The problems of a State.
var (
	unreachable   = problem.Problem{About: control.AboutAPI, Code: problem.Unreachable, MissesLeases: true}
	partnerCutOff = problem.Problem{About: "Kea's HA pair", Code: problem.Lagging, MissesLeases: true, Text: "Kea may not get the leases of its HA partner"}
	leftOut       = problem.Problem{About: "Kea's unreadable leases", Code: problem.Notice}
)

// Config says where a State learns about Kea.
type Config struct {
	Control      *control.Control // nil: none
	ConfigFile   string           // Kea's configuration file; may be empty
	LeaseFile    string           // may be empty
	PollInterval time.Duration    // 0: IdlePoll
	Log          *slog.Logger     // nil: none
	Now          func() time.Time // nil: time.Now
	Host         *host.Host       // nil: this machine
}

// State is what is known about one Kea. It is safe for concurrent use, except where a method says otherwise.
type State struct {
	Config
	Family   *scan.SourceFamily // shared with Control
	Clock    Clock
	Unread   UnreadLeases
	PollSoon input.Signal // raise it when Kea may have stopped, started or changed

	setup    atomic.Pointer[input.Setup] // the setup that was read last; nil before the first attempt to read it
	problems problem.Set
	failures atomic.Uint64
	poller   poller

	// Only StatusForLook uses these fields.
	lookAsked    time.Time
	lookAnswered bool
}

// New returns a State that knows nothing yet. It starts nothing.
func New(c Config) *State {
	c.Log, c.PollInterval = cmp.Or(c.Log, slog.New(slog.DiscardHandler)), cmp.Or(c.PollInterval, IdlePoll)
	if c.Now == nil {
		c.Now = time.Now
	}
	local := clockstep.Watch{Host: c.Host}
	s := &State{Config: c, Family: new(scan.SourceFamily), Clock: Clock{Local: local, control: c.Control, now: c.Now, host: c.Host}, PollSoon: input.NewSignal(),
		poller: poller{watchers: map[chan Status]bool{}, changed: input.NewSignal()}}
	if c.Control != nil {
		s.Family = &c.Control.Family
	}
	return s
}

// BeginRun forgets the failed commands of an earlier run, so that each run logs its own.
func (s *State) BeginRun() {
	s.problems.Put(unreachable.With(""))
	s.poller.failed.Store(false)
	s.poller.failures.Store(0)
	s.PollSoon.Clear()
}

// NoteAnswer records the result of a command to Kea. It logs when commands begin to fail, and when they work again.
func (s *State) NoteAnswer(err error) {
	if err != nil {
		s.failures.Add(1)
	}
	switch failed := s.problems.Put(unreachable.WithError(err)) != ""; {
	case !failed && errors.Is(err, control.ErrUnsupported): // Kea answers, and the error says which hook it lacks
		s.Log.Warn("cannot read Kea's leases; retrying", "error", err)
	case !failed && err != nil:
		s.Log.Warn("cannot reach Kea; retrying", "error", err)
	case failed && err == nil:
		s.Log.Info("Kea answers again")
	}
}

// Failures returns the number of failed commands so far. An input compares it to learn whether Kea was unreachable in between.
func (s *State) Failures() uint64 { return s.failures.Load() }

// Unreachable returns the problem that the last command has failed, if it has.
func (s *State) Unreachable() problem.List { return s.problems.List() }

// Problems returns the other problems: those of Kea's HA pair, and of its unreadable leases.
func (s *State) Problems() (l problem.List) {
	if s.Control != nil && s.Control.MayMiss() {
		l = l.Add(partnerCutOff)
	}
	return l.Add(leftOut.With(s.Unread.notice(s.Now())))
}

// LastStatus returns Kea's latest status, or nil.
func (s *State) LastStatus() *control.Health {
	if s.Control == nil {
		return nil
	}
	return s.Control.Last.Load()
}

// PairState returns the HA state in Kea's answer to the newest request; empty: Kea did not answer, or has no partner.
func (s *State) PairState() string {
	if s.Control == nil {
		return ""
	}
	return *cmp.Or(s.Control.PairState.Load(), new(string))
}

// StatusForLook returns Kea's latest status, or nil, and whether it is new enough for a look. It asks Kea only if a query waits, because other
// looks come every second. It is used by one goroutine at a time.
func (s *State) StatusForLook(ctx context.Context, queried bool) (h *control.Health, fresh bool) {
	const timeout = 100 * time.Millisecond
	const freshFor = 500 * time.Millisecond // Kea logs each command, and its partner needs seconds to decide to serve alone
	if s.Control != nil && queried && time.Since(s.lookAsked) > freshFor {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		s.lookAsked = time.Now()
		_, err := s.Control.Health(ctx) // Poll reports a Kea that does not answer
		s.lookAnswered = err == nil
	}
	h = s.LastStatus()
	return h, h != nil && (queried && s.lookAnswered || !queried && time.Since(h.Asked) < IdlePoll+FastPoll)
}
