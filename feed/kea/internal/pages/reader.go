package pages

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// Defaults of PageReaderConfig, and the limits of the retry backoff.
const (
	defaultPage  = 200              // leases per page; Kea answers no client while it builds a page, which takes about 10 ms for this size
	defaultEvery = time.Hour        // between scheduled resyncs
	defaultStale = time.Minute      // the default of Stale; with Kea's usual lifetimes, one client in thirty renews in this time
	firstRetry   = time.Second / 4  // the first pause after a failure
	lastRetry    = 10 * time.Second // the longest pause: Kea is back soon, or the operator is working on it
)

// PageReaderConfig says how Kea's pages are read.
type PageReaderConfig struct {
	Kea    *keastate.State // must have a Control
	Report *input.Reporter // nil: a new one
	Roles  input.Roles
	Page   int                               // leases of a page; 0: defaultPage
	Every  time.Duration                     // interval of scheduled resyncs, with 10 % jitter; 0: defaultEvery
	Sooner bool                              // shorten Every, down to DefaultPoll, if a resync costs Kea little
	Lag    time.Duration                     // time until Kea has the changes of its HA partner; 0: LagAsk
	Stale  time.Duration                     // age at which an unacknowledged resync is too old to be corrected; 0: defaultStale
	Retry  time.Duration                     // first pause after a failure, doubled up to lastRetry; 0: firstRetry
	Pause  func(time.Duration) time.Duration // returns the pause after a page that took this long; nil: PagePace decides
	Memory *control.Memory                   // shared with later readers; nil: a new one
	Ledger *Ledger                           // shared with later readers; nil: a new one
}

// PageReader reads Kea's leases with lease6-get-page. It makes only resyncs: at the start, on request, on a schedule, and after events that need
// one. Such events are that Kea was unreachable, was restarted, has reloaded its configuration, or has got missing leases from its HA partner.
//
// A resync is not a snapshot. If a lease changes or ends after its page was read, the resync has the old state, and a new lease on such a page is
// missed. The pushes of Kea's HA hook report these changes; without pushes, the next resync does.
type PageReader struct {
	Config  PageReaderConfig
	control *control.Control
	log     *slog.Logger
	hurry   input.Signal
	monitor *control.Monitor
	Subnets control.LinkReader
	level   slog.Level    // log level of the messages about a resync
	Cost    time.Duration // how long Kea was busy with the pages of the last resync
	ended   uint64        // the value of Kea's memory when this reader last completed a resync
	pushes  pushWatch
	read    time.Time // when Read last returned

	unpushed bool // Kea's configuration turns off the pushes that are expected; only for the goroutine of Read
	problems problem.Set

	failuresAtBegin atomic.Uint64 // the value of keastate.State.Failures when the last resync began
}

var _ input.Lister = (*PageReader)(nil)

// NewPageReader returns a PageReader. It starts nothing.
func NewPageReader(c PageReaderConfig) *PageReader {
	c.Page, c.Every = cmp.Or(max(c.Page, 0), defaultPage), cmp.Or(c.Every, defaultEvery)
	c.Lag, c.Stale, c.Retry = cmp.Or(c.Lag, LagAsk), cmp.Or(c.Stale, defaultStale), cmp.Or(c.Retry, firstRetry)
	c.Memory, c.Ledger, c.Report = cmp.Or(c.Memory, new(control.Memory)), cmp.Or(c.Ledger, new(Ledger)), cmp.Or(c.Report, input.NewReporter(c.Kea.Log, c.Kea.Now))
	w := &PageReader{Config: c, control: c.Kea.Control, log: c.Kea.Log, monitor: control.NewMonitor(c.Kea.Control), Subnets: c.Kea.NewLinkReader(c.Kea.Log),
		hurry: input.NewSignal()}
	if c.Roles.Pusher && !c.Roles.Journal { // a Journal has every change, so missing pushes do no harm
		w.pushes.pushes = &c.Report.Pushed
	}
	w.failuresAtBegin.Store(c.Kea.Failures())
	w.problems.Declare(badList, control.NoLinks, pushesOff, control.NoRelayData)
	return w
}

// Hurry implements input.Lister.
func (w *PageReader) Hurry() { w.hurry.Raise() }

// NoteSent implements input.Lister.
func (w *PageReader) NoteSent(r *record.Row) { w.Config.Ledger.Note(*r) }

// Read makes resyncs until ctx ends, or one resync if there is a Journal.
func (w *PageReader) Read(ctx context.Context, requests <-chan struct{}, send input.Send) error {
	reason := "the beginning"
	if time.Since(w.read) < 2*control.DefaultPoll { // the caller requests a resync every minute
		reason = scheduled
	} else {
		w.logVersion(ctx)
	}
	defer func() { w.read = time.Now() }()
	for {
		if w.level = slog.LevelInfo; reason == scheduled {
			w.level, reason = slog.LevelDebug, "the schedule"
		}
		began := time.Now()
		if err := w.Resync(ctx, reason, send); err != nil || w.Config.Roles.Journal {
			return err
		}
		var err error
		if reason, err = w.awaitResync(ctx, requests, began); err != nil {
			return err
		}
	}
}

// logVersion logs Kea's address, version and hooks. It ignores errors: those that matter occur again in the resync, and are logged there.
func (w *PageReader) logVersion(ctx context.Context) {
	_ = w.control.Identify(ctx)
	version, err := w.control.Version(ctx)
	if err != nil {
		return
	}
	log := w.log.With("address", w.control.Config.URL, "version", version)
	if names, err := w.control.Commands(ctx); err == nil {
		log = log.With("lease_cmds", slices.Contains(names, w.control.Spell("lease6-get-page")), "ha", slices.Contains(names, "ha-heartbeat"))
	}
	log.Info("connected to Kea")
}

// scheduled is the reason for a resync that only the schedule requests.
const scheduled = ""

// idleFactor is used with PageReaderConfig.Sooner. The interval between resyncs is idleFactor times as long as Kea was busy with the last resync. So Kea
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

// awaitResync waits until the next resync is due, and returns why. began is when the last resync began. If that resync has waited long for the cluster,
// its data is old, and the next one is due immediately. It returns an error only when ctx ends.
func (w *PageReader) awaitResync(ctx context.Context, requests <-chan struct{}, began time.Time) (reason string, err error) {
	due := time.NewTimer(retry.Jittered(w.Interval() - time.Since(began)))
	defer due.Stop()
	watched := time.Now()
	polls, stop := w.Config.Kea.Watch()
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return "", context.Cause(ctx)
		case <-requests:
			return "requested", nil
		case <-due.C:
			return scheduled, nil
		case <-w.hurry:
			return scheduled, nil
		case status := <-polls:
			if status.Err != nil || status.Began.Before(watched) { // the list has seen a newer status
				continue
			}
			switch change := w.monitor.Compare(status.Health); {
			case change != "":
				return change, nil
			case w.isRecovering():
				return "Kea was unreachable", nil
			case w.control.ConfigChanged(ctx):
				return "Kea's subnets may have changed", nil
			}
		}
	}
}

// errRestart means that a resync must start again, because Kea's state changed while the pages were read.
var errRestart = errors.New("what was read from Kea cannot be used")

// retry calls try until it succeeds. failed is true if the first attempt failed. retry returns an error only when ctx ends.
func (w *PageReader) retry(ctx context.Context, try func() error) (failed bool, err error) {
	for wait := w.Config.Retry; ; wait = min(2*wait, lastRetry) {
		err := try()
		if ctx.Err() != nil {
			return failed, context.Cause(ctx)
		}
		w.Config.Kea.NoteAnswer(err)
		if err == nil {
			return failed, nil
		}
		failed = true
		if err := retry.PauseFor(ctx, retry.Jittered(wait)); err != nil {
			return failed, err
		}
	}
}
