package kea

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// readerRun runs one reader, of the lease file or of the command API, during one call of Server.Run.
type readerRun struct {
	way     record.LeaseReader
	file    bool // whether it reads the lease file
	standby bool // it makes a resync only on request: after each resync of the lease file
	ring    chan struct{}
	glances chan struct{} // capacity 1: Kea may have stopped or started
	hurry   chan struct{} // capacity 1: a query waits for the next list
	chunks  chan record.Chunk
	begins  func() // called before the begin of a resync is passed on; may be nil

	failures problem.Set // readerFailed and readerStale
}

func newReaderRun(file, standby bool) *readerRun {
	return &readerRun{file: file, standby: standby, ring: make(chan struct{}, 1), glances: make(chan struct{}, 1),
		hurry: make(chan struct{}, 1), chunks: make(chan record.Chunk)}
}

// newReaders creates the configured readers: first that of the lease file, then that of the command API.
func (s *Server) newReaders() (ways []*readerRun) {
	add := func(make func(glances, hurry <-chan struct{}) record.LeaseReader, file bool) {
		w := newReaderRun(file, len(ways) > 0)
		w.way = make(w.glances, w.hurry)
		ways = append(ways, w)
	}
	if s.config.Leases != "" {
		links := control.LinkReader{Control: s.config.Control, File: s.config.KeaConfig, Family: s.family, Logger: s.log, Leases: s.config.Leases}
		if s.config.Control != nil {
			links.Logger = slog.New(slog.DiscardHandler) // the page reader runs at each resync too, and logs the same
		}
		add(func(glances, _ <-chan struct{}) record.LeaseReader {
			w := newFileReader(leasefile.NewFollower(leasefile.FollowConfig{Path: keaconfig.BehindLinks(s.config.Leases), Logger: s.log, Report: s.badLine, Past: &s.followed, Family: s.family}),
				s.config.Control, links, glances)
			w.pushed = s.config.Push != nil
			return w
		}, true)
	}
	if s.config.Control != nil {
		add(func(glances, hurry <-chan struct{}) record.LeaseReader {
			var pushes func() uint64
			if s.config.Push != nil && s.config.Leases == "" { // a lease file has every change
				pushes = func() uint64 { return s.counter.read().Pushed }
			}
			reader := pages.NewPageReader(pages.PageReaderConfig{Control: s.config.Control, KeaConfig: s.config.KeaConfig, Page: s.config.Page, Every: s.config.Resync, Sooner: s.sooner,
				Glances: glances, Once: s.config.Leases != "", Memory: &s.listed, Ledger: &s.inForce, Pushes: pushes, Report: s.badRecord, Logger: s.log,
				Hurry: hurry, Looks: s.getsLooks, Unread: func(u record.Unread) { s.leaveOut(u, "Kea lists them in a form that the agent does not know") }})
			reader.Subnets.Leases = s.config.Leases
			if len(ways) > 0 { // the page reader rarely asks Kea, and an unreachable Kea must be logged only once
				file := ways[0].way.(*fileReader)
				file.note, file.compare = reader.Note, func() { ways[1].want() }
				file.evidence = &fileEvidence{path: s.config.Leases, log: s.log, now: s.config.now, granted: -1, compared: s.config.now()}
			}
			return reader
		}, false)
	}
	if len(ways) > 0 {
		ways[len(ways)-1].begins = s.unread.begin // the last reader makes the resyncs
	}
	return ways
}

// problems returns the current problems of the run and of its reader.
func (w *readerRun) problems() problem.List {
	l := w.failures.List()
	if file, ok := w.way.(*fileReader); ok && slices.ContainsFunc(l, func(p problem.Problem) bool { return p.Code == readerFailed.Code }) {
		return l.Add(file.notices()...) // its other problems are out of date while it does not run
	}
	return l.Add(w.way.Problems()...)
}

// fail stores why Read has failed; an empty text ends the failure. It reports whether the text differs from the previous one.
func (w *readerRun) fail(text string) (changed bool) {
	if text != "" {
		w.failures.Put(readerStale)
	}
	return w.failures.Put(readerFailed.With(text)) != text
}

// want requests a resync from the reader.
func (w *readerRun) want() {
	select {
	case w.ring <- struct{}{}:
	default:
	}
}

// run runs the reader until ctx ends, and restarts it after a failure. A standby reader makes one resync for each request.
func (w *readerRun) run(ctx context.Context, log *slog.Logger) {
	const first, last = time.Second, time.Minute
	for wait := first; ; wait = min(2*wait, last) {
		if w.standby {
			select {
			case <-w.ring:
			case <-ctx.Done():
				return
			}
		}
		err := w.way.Read(ctx, w.ring, w.out)
		switch {
		case ctx.Err() != nil || (err == nil && !w.standby):
			return
		case err == nil:
			wait = first / 2
			continue
		}
		if w.fail(err.Error()) {
			log.Error("reading Kea's leases failed; trying again after a pause", "error", err, "wait", wait)
		}
		if retry.PauseFor(ctx, retry.Spread(wait)) != nil {
			return
		}
		if w.standby {
			w.want()
		}
	}
}

func (w *readerRun) out(ctx context.Context, c record.Chunk) error {
	if c.Begin != nil && w.begins != nil {
		w.begins()
	}
	select {
	case w.chunks <- c:
		if c.Begin != nil { // an attempt that fails again before that is the same failure
			w.fail("")
		}
		if c.End && !w.failures.Has(readerFailed) {
			w.failures.Put(readerStale.With(""))
		}
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// pollSoon makes the readers check Kea's status soon, because Kea may have stopped or started.
func (s *Server) pollSoon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.readers {
		select {
		case w.glances <- struct{}{}:
		default:
		}
	}
}

// noteSubnet has Kea's configuration read again if a lease is the first one in a subnet that it did not have. Kea gets subnets without a
// reload, by commands or from a database.
func (s *Server) noteSubnet(id []byte) {
	if s.subnets[string(id)] {
		return
	}
	s.subnets[string(id)], s.subnetAdded = true, true
	if s.config.Control != nil {
		s.config.Control.UnknownSubnet()
		s.pollSoon()
	}
}
