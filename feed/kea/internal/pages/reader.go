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

// What a PageReaderConfig without a value means.
const (
	defaultPage  = 200              // leases: Kea answers no client while it makes a page, some 10 ms for so many
	defaultEvery = time.Hour        // between full statements that nothing asks for
	defaultStale = time.Minute      // in which one client in thirty renews, by Kea's usual lifetimes
	firstRetry   = time.Second / 4  // after a failure
	lastRetry    = 10 * time.Second // Kea is back soon, or somebody is working on it
)

// PageReaderConfig says how Kea's pages are read.
type PageReaderConfig struct {
	Control   *control.Control
	KeaConfig string                            // Kea's configuration file: links come from it where Kea does not tell them; empty: none
	Page      int                               // leases of a page; 0: defaultPage
	Every     time.Duration                     // between full statements that nothing asks for; 0: defaultEvery; a tenth of it is left to chance
	Sooner    bool                              // every is the longest: sooner, down to DefaultPoll, where a statement costs Kea little
	Poll      time.Duration                     // between looks at Kea's health, when nothing else suggests one; 0: idlePoll
	Glances   <-chan struct{}                   // a receive tells that Kea may have ended or begun; nil: nobody tells
	Once      bool                              // read makes one statement, and returns: somebody else keeps the schedule and looks at Kea
	Lag       time.Duration                     // until Kea has what its HA partner did; 0: LagAsk
	Stale     time.Duration                     // after which a statement that the cluster has not acknowledged is too old to be put right; 0: defaultStale
	Retry     time.Duration                     // after a failure, doubled with each up to lastRetry; 0: firstRetry
	Pause     func(time.Duration) time.Duration // between pages, by how long the last one took; nil: as pagePace says
	Memory    *control.Memory                   // outlives the walk; nil: it does not
	Ledger    *Ledger                           // outlives the walk; nil: it does not
	Pushes    func() uint64                     // how many pushes have come, if only they bring changes between two statements; else nil
	Report    func(*control.RecordError)        // told of each lease that cannot be read; nil: nobody
	Logger    *slog.Logger                      // nil: none
}

// PageReader is the way by lease6-get-page. It makes full statements only: at the beginning, when asked to, from time to time, and when
// something happened that only one mends: Kea was away, has been restarted or has read its configuration anew, or has got from its
// HA partner what it had lacked.
//
// A statement is not a snapshot: a lease that changes behind the cursor is told as it was, one that ends there is told all the same,
// and one that begins there is missed. The push of Kea's HA hook tells these things; without it the next statement does.
type PageReader struct {
	Config  PageReaderConfig
	vigil   *control.HAMonitor
	Subnets control.LinkReader
	level   slog.Level    // of what is logged of a statement
	Cost    time.Duration // that Kea was busy with the pages of the last one
	ended   uint64        // the value of Kea's memory when this reader last completed a statement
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
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	w := &PageReader{
		Config: config, vigil: control.NewHAMonitor(config.Control), pushes: pushWatch{pushes: config.Pushes},
		Subnets: control.LinkReader{Control: config.Control, File: config.KeaConfig, Family: &config.Control.Family, Logger: config.Logger},
	}
	w.problems.Declare(unreachable, badList, control.NoLinks, pushesOff, noGrants, control.NoRelayData)
	return w
}

// Read reads all of Kea's pages again and again until ctx ends, or once; each time is a full statement.
func (w *PageReader) Read(ctx context.Context, ring <-chan struct{}, out func(context.Context, record.Chunk) error) error {
	reason := "the beginning"
	if time.Since(w.read) < 2*control.DefaultPoll { // somebody has Kea asked every minute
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

// introduce logs which Kea it is whose pages are read. What fails here and matters will fail again, and be told then.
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

// idleFactor is how many times as long as Kea was busy with a statement it is left alone after it, where PageReaderConfig.Sooner is set: a hundredth of
// its time is for pages.
const idleFactor = 100

// Interval is the time between the beginnings of two statements of Kea's pages.
func (w *PageReader) Interval() time.Duration {
	if w.unpushed || w.pushes.silent() { // only this goroutine writes unpushed
		return min(control.DefaultPoll, w.Config.Every)
	}
	if w.Config.Sooner {
		return min(max(idleFactor*w.Cost, control.DefaultPoll), w.Config.Every)
	}
	return w.Config.Every
}

// await waits until Kea's pages must be read again, and returns why. began is when the last statement began. If that statement had to wait
// long for the cluster, it is old by now, and the next one is due immediately. The error is the end of ctx.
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
		case <-w.grantTimer():
			if w.lookForGrants(ctx) {
				return "Kea gave leases and did not push them", nil
			}
		case <-w.Config.Glances:
			pace.Soon()
		case <-pace.Timer.C:
			news, err := w.vigil.Check(ctx)
			pace.Looked(err != nil || w.vigil.Behind)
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

// errRestart is why a statement is begun again: Kea is not what it was.
var errRestart = errors.New("what was read from Kea cannot be used")

// retry asks Kea until it works. failed tells whether it did not at once. The error is the end of ctx.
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

const LagAsk = 2 * time.Second // until a lease is asked for that Kea may only just get from its partner
