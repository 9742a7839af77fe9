package pages

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// Defaults of PageReaderConfig, and the limits of the retry backoff.
const (
	defaultPage  = 200              // leases: Kea answers no client while it builds a page, about 10 ms for this size
	defaultEvery = time.Hour        // between scheduled resyncs
	defaultStale = time.Minute      // with Kea's usual lifetimes, one client in thirty renews in this time
	firstRetry   = time.Second / 4  // the first pause after a failure
	lastRetry    = 10 * time.Second // the longest pause: Kea is back soon, or the operator is working on it
)

// PageReaderConfig says how Kea's pages are read.
type PageReaderConfig struct {
	Control   *control.Control
	KeaConfig string                            // Kea's configuration file, for the links if Kea does not return them; may be empty
	Page      int                               // leases of a page; 0: defaultPage
	Every     time.Duration                     // interval of scheduled resyncs, with 10 % jitter; 0: defaultEvery
	Sooner    bool                              // shorten Every, down to DefaultPoll, if a resync costs Kea little
	Poll      time.Duration                     // interval of the checks of Kea's status; 0: control.IdlePoll
	Glances   <-chan struct{}                   // signals that Kea may have stopped or started; may be nil
	Hurry     <-chan struct{}                   // brings the scheduled resync forward; may be nil
	Looks     func() bool                       // reports whether the cluster asks for looks, and so needs no guess from Kea's statistics; nil: it does not
	Unread    func(record.Unread)               // called with the leases of a page that cannot be read; may be nil
	Once      bool                              // Read returns after one resync; the caller schedules resyncs and polls Kea
	Lag       time.Duration                     // time until Kea has the changes of its HA partner; 0: LagAsk
	Stale     time.Duration                     // age at which an unacknowledged resync is too old to be corrected; 0: defaultStale
	Retry     time.Duration                     // first pause after a failure, doubled up to lastRetry; 0: firstRetry
	Pause     func(time.Duration) time.Duration // returns the pause after a page that took this long; nil: PagePace decides
	Memory    *control.Memory                   // shared with later readers; nil: a new one
	Ledger    *Ledger                           // shared with later readers; nil: a new one
	Pushes    func() uint64                     // returns the number of pushes; nil unless only pushes bring changes between resyncs
	Report    func(*control.RecordError)        // called for each lease that cannot be read; may be nil
	Logger    *slog.Logger                      // nil: none
}

// PageReader reads Kea's leases with lease6-get-page. It makes only resyncs: at the start, on request, on a schedule, and after events that need
// one. Such events are that Kea was unreachable, was restarted, has reloaded its configuration, or has got missing leases from its HA partner.
//
// A resync is not a snapshot. If a lease changes or ends after its page was read, the resync has the old state, and a new lease on such a page is
// missed. The pushes of Kea's HA hook report these changes; without pushes, the next resync does.
type PageReader struct {
	Config  PageReaderConfig
	vigil   *control.Monitor
	Subnets control.LinkReader
	level   slog.Level    // log level of the messages about a resync
	Cost    time.Duration // how long Kea was busy with the pages of the last resync
	ended   uint64        // the value of Kea's memory when this reader last completed a resync
	pushes  pushWatch
	grants  grantCount // see noteGrants
	read    time.Time  // when Read last returned

	unpushed bool // Kea's configuration turns off the pushes that are expected; only for the goroutine of Read
	problems problem.Set
}

var _ record.LeaseReader = (*PageReader)(nil)

// NewPageReader makes a reader of Kea's pages; it asks nothing yet.
func NewPageReader(config PageReaderConfig) *PageReader {
	if config.Page <= 0 {
		config.Page = defaultPage
	}
	if config.Every <= 0 {
		config.Every = defaultEvery
	}
	if config.Poll <= 0 {
		config.Poll = control.IdlePoll
	}
	if config.Lag <= 0 {
		config.Lag = LagAsk
	}
	if config.Stale <= 0 {
		config.Stale = defaultStale
	}
	if config.Retry <= 0 {
		config.Retry = firstRetry
	}
	config.Memory = cmp.Or(config.Memory, new(control.Memory))
	config.Ledger = cmp.Or(config.Ledger, new(Ledger))
	if config.Report == nil {
		config.Report = func(*control.RecordError) {}
	}
	if config.Looks == nil {
		config.Looks = func() bool { return false }
	}
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	w := &PageReader{
		Config: config, vigil: control.NewMonitor(config.Control), pushes: pushWatch{pushes: config.Pushes},
		Subnets: control.LinkReader{Control: config.Control, File: config.KeaConfig, Family: &config.Control.Family, Logger: config.Logger},
	}
	w.problems.Declare(unreachable, badList, control.NoLinks, pushesOff, noGrants, control.NoRelayData)
	return w
}

// Read makes resyncs until ctx ends, or one resync with PageReaderConfig.Once.
func (w *PageReader) Read(ctx context.Context, ring <-chan struct{}, out func(context.Context, record.Chunk) error) error {
	reason := "the beginning"
	if time.Since(w.read) < 2*control.DefaultPoll { // the caller requests a resync every minute
		reason = scheduled
	} else {
		w.introduce(ctx)
	}
	defer func() { w.read = time.Now() }()
	for {
		if w.level = slog.LevelInfo; reason == scheduled {
			w.level, reason = slog.LevelDebug, "the schedule"
		}
		began := time.Now()
		if err := w.Statement(ctx, reason, out); err != nil || w.Config.Once {
			return err
		}
		var err error
		if reason, err = w.await(ctx, ring, began); err != nil {
			return err
		}
	}
}

// introduce logs Kea's address, version and hooks. It ignores errors: those that matter occur again in the resync, and are logged there.
func (w *PageReader) introduce(ctx context.Context) {
	_ = w.Config.Control.Identify(ctx)
	version, err := w.Config.Control.Version(ctx)
	if err != nil {
		return
	}
	log := w.Config.Logger.With("address", w.Config.Control.Config.URL, "version", version)
	names, err := w.Config.Control.Commands(ctx)
	if err != nil {
		log.Info("connected to Kea")
		return
	}
	log.Info("connected to Kea", "lease_cmds", slices.Contains(names, w.Config.Control.Spell("lease6-get-page")), "ha", slices.Contains(names, "ha-heartbeat"))
}

// scheduled is the empty reason: only the schedule requests the resync.
const scheduled = ""

// idleFactor: with PageReaderConfig.Sooner, the interval between resyncs is this many times as long as Kea was busy with the last one. So Kea
// spends a hundredth of its time on pages.
const idleFactor = 100

// Interval returns the time between the starts of two resyncs.
func (w *PageReader) Interval() time.Duration {
	if w.unpushed || w.pushes.silent() { // only this goroutine writes unpushed
		return min(control.DefaultPoll, w.Config.Every)
	}
	if w.Config.Sooner {
		return min(max(idleFactor*w.Cost, control.DefaultPoll), w.Config.Every)
	}
	return w.Config.Every
}

// await waits until the next resync is due, and returns why. began is when the last resync began. If that resync has waited long for the cluster,
// its data is old, and the next one is due immediately. await returns an error only when ctx ends.
func (w *PageReader) await(ctx context.Context, ring <-chan struct{}, began time.Time) (reason string, err error) {
	due := time.NewTimer(retry.Jittered(w.Interval() - time.Since(began)))
	defer due.Stop()
	pace := control.NewPollTimer(w.Config.Poll)
	defer pace.Stop()
	for {
		select {
		case <-ctx.Done():
			return "", context.Cause(ctx)
		case <-ring:
			return "requested", nil
		case <-due.C:
			return scheduled, nil
		case <-w.Config.Hurry:
			return scheduled, nil
		case <-w.grantTimer():
			if w.lookForGrants(ctx) {
				return "Kea gave leases and did not push them", nil
			}
		case <-w.Config.Glances:
			pace.Soon()
		case <-pace.Timer.C:
			news, err := w.vigil.Check(ctx)
			pace.Looked(err != nil || w.vigil.Last.Behind())
			if ctx.Err() != nil {
				return "", context.Cause(ctx)
			}
			w.Note(err)
			switch {
			case news != "":
				return news, nil
			case err == nil && w.vigil.Away:
				return "Kea was unreachable", nil
			case err == nil && w.Config.Control.ConfigChanged(ctx):
				return "Kea's subnets may have changed", nil
			}
		}
	}
}

// errRestart is why a resync starts again: Kea's state has changed while the pages were read.
var errRestart = errors.New("what was read from Kea cannot be used")

// retry calls try until it succeeds. failed is true if the first attempt failed. retry returns an error only when ctx ends.
func (w *PageReader) retry(ctx context.Context, try func() error) (failed bool, err error) {
	for wait := w.Config.Retry; ; wait = min(2*wait, lastRetry) {
		err := try()
		if ctx.Err() != nil {
			return failed, context.Cause(ctx)
		}
		w.Note(err)
		if err == nil {
			return failed, nil
		}
		failed, w.vigil.Away = true, true
		if err := retry.PauseFor(ctx, retry.Jittered(wait)); err != nil {
			return failed, err
		}
	}
}

// LagAsk is the delay before a lease is looked up that Kea may be about to get from its HA partner.
const LagAsk = 2 * time.Second
