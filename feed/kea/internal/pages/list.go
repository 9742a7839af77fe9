package pages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// maxMessageRows is the most rows in one message, so that pushes do not wait long behind a large page.
const maxMessageRows = 500

// Resync makes one resync from Kea's pages, and retries until it is complete. It returns an error when ctx ends or send fails.
func (w *PageReader) Resync(ctx context.Context, reason string, send input.Send) error {
	for wait, again := w.Config.Retry, false; ; wait, again = min(2*wait, lastRetry), true {
		w.log.Log(ctx, w.level, "reading Kea's leases", "reason", reason)
		err := w.tryResync(ctx, send)
		_, isFault := errors.AsType[*faultError](err)
		w.putIf(isFault, badList.WithError(err))
		w.putIf(again && errors.Is(err, errRestart), restartedList.WithError(err))
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errRestart):
			reason, wait = err.Error(), w.Config.Retry
		case isFault:
			w.log.Error("cannot read Kea's leases; starting again", "error", err)
			reason = "the last attempt failed"
		default:
			return err
		}
		if err := retry.PauseFor(ctx, retry.Jittered(wait)); err != nil {
			return err
		}
	}
}

// faultError is an error that stops a resync although Kea answers.
type faultError struct{ err error }

func (e *faultError) Error() string { return e.err.Error() }
func (e *faultError) Unwrap() error { return e.err }

// prepareBegin checks Kea's status and family, and adds its links to the begin of a resync.
func (w *PageReader) prepareBegin(ctx context.Context, begin *input.Begin) (err error) {
	_, err = w.monitor.Check(ctx)
	if _, refused := errors.AsType[*control.CommandError](err); err == nil || refused { // a control agent may not have the server that was asked
		err = cmp.Or(err, w.control.Identify(ctx))
	}
	if err == nil {
		begin.Links, begin.AllLinks, err = w.Subnets.ReadCached(ctx, w.monitor.Last)
		begin.Reserved, begin.Setup = w.Subnets.Reserved, w.Subnets.Setup()
		begin.Loads, begin.Informed = w.monitor.Last.Loads(), w.monitor.Last.Informed()
		w.unpushed = w.pushes.pushes != nil && w.Subnets.NoUpdates
		w.putIf(w.unpushed, pushesOff)
		w.Subnets.Report(&w.problems)
	}
	return err
}

// tryResync tries once to send all of Kea's pages. The error wraps errRestart, is a *faultError, or comes from ctx or send.
func (w *PageReader) tryResync(ctx context.Context, send input.Send) error {
	began := time.Now()
	begin := &input.Begin{}
	if _, err := w.retry(ctx, func() error { return w.prepareBegin(ctx, begin) }); err != nil {
		return err
	}
	load := func() uint64 { return w.control.LoadMemory(ctx, begin.Links) }
	known := w.Config.Memory.Begin(begin, w.monitor.Last, load)
	kind := w.Subnets.Database.Kind
	// An SQL database may lose leases, and Kea's statistics still count them.
	isMemfile := kind == "memfile" || kind == "" && (begin.AllLinks || w.Subnets.Database.Subnets)
	begin.SQL = !isMemfile
	remembered := begin.Memory
	w.Config.Ledger.setMemory(remembered, known && isMemfile)
	if !isMemfile {
		begin.Memory = w.memoryForSQL(remembered)
		known = begin.Memory == 0
	}
	proof := w.newProof(ctx, begin, load)
	if err := send(ctx, begin); err != nil {
		return err
	}
	w.failuresAtBegin.Store(w.Config.Kea.Failures())
	if !begin.Informed {
		w.log.Log(ctx, w.level, "Kea may lack leases of its HA partner; reading those that it has", "state", w.monitor.Last.PairState())
	}
	sent, newest, pushed := sentLeases{}, newestLease{reader: w}, w.pushes.count()
	t, err := proof.list(ctx, func(ctx context.Context, c input.Snapshot) error {
		if !isMemfile {
			if err := newest.read(ctx, c.Rows); err != nil {
				return err
			}
		}
		if w.monitor.Paired() {
			sent.add(c.Rows)
		}
		return send(ctx, c)
	})
	if err != nil {
		return err
	}
	w.Cost = t.busy
	w.pushes.note(pushed, proof.granted)
	if err := w.endResync(ctx, proof, t, &newest, known, send); err != nil {
		return err
	}
	w.ended = remembered
	if w.monitor.Paired() {
		if err := (&secondRead{PageReader: w, sent: sent, sql: begin.SQL, send: send}).run(ctx); err != nil {
			return err
		}
	}
	w.log.Log(ctx, w.level, "read Kea's leases", "leases", t.leases, "unreadable", t.bad, "links", len(begin.Links), "pages", t.pages,
		"slowest_page", t.slowest, "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// endResync ends a resync whose pages were read, unless that would end leases that Kea has only lost. known means that the cluster may have leases
// that the resync would end. It returns the same errors as tryResync.
func (w *PageReader) endResync(ctx context.Context, proof *proof, t pageTally, newest *newestLease, known bool, send input.Send) error {
	lacks, ended, err := proof.check(ctx, t)
	if err != nil {
		return err
	}
	// A Kea that has been restarted, or that has lost its partner, may not have listed all leases.
	if err := w.checkUnchanged(ctx); err != nil {
		return err
	}
	if w.Config.Memory.Reloaded(proof.load) {
		return fmt.Errorf("%w: Kea reloaded its configuration", errRestart)
	}
	if err := newest.check(ctx); err != nil {
		return err
	}
	proof.commit(lacks != "")
	if lacks != "" {
		if w.Config.Memory.Doubt(); known { // this resync would end leases that are only lost
			w.log.Warn("Kea may have lost leases; keeping those that it does not list", "reason", lacks)
			return fmt.Errorf("%w: %s", errRestart, lacks)
		}
	}
	if len(ended) > 0 {
		if err := send(ctx, input.Removed{Rows: ended, Asked: proof.began}); err != nil {
			return err
		}
	}
	return send(ctx, input.End{CompleteUntil: proof.began})
}

// memoryForSQL returns the feed.Statement.Memory for a resync of a Kea whose database may lose leases while Kea keeps running. Usually it returns 0.
// Then the cluster ends a missing lease only if the resync repeats another lease that is at least as new. That is safe, because a failover loses only
// the newest leases: a replica that has a lease also has all older leases.
//
// The rule does not hold for leases that an earlier session sent, because Kea may have given them after a failover. It also does not hold for leases
// from before Kea loaded its leases again. In these cases memoryForSQL returns a new memory, so that no missing lease ends.
func (w *PageReader) memoryForSQL(remembered uint64) uint64 {
	if remembered == w.ended {
		return 0
	}
	return loss.SpareMemory()
}

// pageTally has the counters of one resync.
type pageTally struct {
	pages, leases, bad int
	Listed             int           // leases that Kea counts as assigned, or that cannot be read
	busy, slowest      time.Duration // the time that Kea took for all pages, and for the slowest one
}

// ReadPages reads Kea's leases page by page, and passes them all to send.
func (w *PageReader) ReadPages(ctx context.Context, send func(context.Context, input.Snapshot) error) (t pageTally, err error) {
	cursor, cycle, pause, limit := control.FirstPage, NewCycleDetector(), w.newPacer(), w.Config.Page
	for {
		var p control.Page
		failed, err := w.retry(ctx, func() (err error) {
			for p, err = w.control.Page(ctx, cursor, limit); errors.Is(err, control.ErrReplyTooLong) && limit > 1; {
				limit /= 2 // these leases are large
				p, err = w.control.Page(ctx, cursor, limit)
			}
			return err
		})
		if err != nil {
			return t, err
		}
		if failed {
			if err := w.checkUnchanged(ctx); err != nil {
				return t, err
			}
		}
		t.pages, t.leases, t.bad, t.slowest = t.pages+1, t.leases+len(p.Rows), t.bad+len(p.Bad), max(t.slowest, p.Took)
		t.busy, t.Listed = t.busy+p.Took, t.Listed+len(p.Bad)
		for i := range p.Rows {
			if state := p.Rows[i].State; state == record.StateDefault || state == record.StateDeclined {
				t.Listed++
			}
		}
		for _, b := range p.Bad {
			w.Config.Report.NoteBadRecord(b)
		}
		w.Config.Kea.NoteUnread(p.Unread, "Kea lists them in a form that the agent does not know")
		record.NewestFirst(p.Rows)
		for rows := range slices.Chunk(p.Rows, maxMessageRows) {
			if err := send(ctx, input.Snapshot{Rows: rows, Asked: p.Asked}); err != nil {
				return t, err
			}
		}
		if p.Listed < limit {
			return t, nil
		}
		if !cycle.Advance(cursor, p.Cursor) {
			return t, &faultError{fmt.Errorf("%s from %s: %w: the pages repeat", w.control.Spell("lease6-get-page"), p.Cursor, control.ErrReply)}
		}
		cursor = p.Cursor
		if err := retry.PauseFor(ctx, pause(ctx, p.Took)); err != nil {
			return t, err
		}
	}
}

// newPacer returns the function that computes the pauses between the pages of a resync, so that Kea has time for its clients.
func (w *PageReader) newPacer() func(context.Context, time.Duration) time.Duration {
	if w.Config.Pause != nil {
		return func(_ context.Context, took time.Duration) time.Duration { return w.Config.Pause(took) }
	}
	p := &PagePace{Control: w.control, Served: w.monitor.Paired()}
	return p.Pause
}

// checkUnchanged checks that Kea's state is the same as when the resync began. The error wraps errRestart, or comes from ctx.
func (w *PageReader) checkUnchanged(ctx context.Context) error {
	change, before := "", w.monitor.Last
	_, err := w.retry(ctx, func() (err error) {
		change, err = w.monitor.Check(ctx)
		return err
	})
	switch {
	case err != nil:
		return err
	case change != "":
		return fmt.Errorf("%w: %s", errRestart, change)
	case before.Informed() && !w.monitor.Last.Informed(), !before.Behind() && w.monitor.Last.Behind(): // without status-get, the only sign of a restart
		return fmt.Errorf("%w: Kea has lost contact with its HA partner", errRestart)
	}
	return nil
}

// cycleDetector detects page cursors that repeat. It cannot rely on their order: before 2.4, Kea with an SQL database sorts addresses as text, by
// the database's collation. It keeps one cursor, and replaces it after twice as many steps each time (Brent's algorithm).
type cycleDetector struct {
	mark        string
	steps, most int
}

// NewCycleDetector returns a detector for page cursors that repeat.
func NewCycleDetector() *cycleDetector { return &cycleDetector{most: 1} }

// Advance records the cursor of Kea's next page. It returns false if the cursor has occurred before.
func (c *cycleDetector) Advance(last, next string) bool {
	if next == last || next == c.mark {
		return false
	}
	if c.steps++; c.steps == c.most {
		c.mark, c.steps, c.most = next, 0, 2*c.most
	}
	return true
}

// Kea answers no client while it builds a page: about 6 ms for 200 leases in Kea 2.2, or half a second for 18,000. So the pauses take most of a
// resync's time. If clients are active, Kea spends at most a fifth of its time on pages. If not, the pauses are short: a client that comes then
// waits for one page, and the long pauses begin within eight pages. TestPagesBesideClients measures 3.5 s with long pauses, and 1.1 s with short ones.
const (
	busyPause    = 4           // the pause after a page is this many times as long as the page took
	idlePause    = 0.25        // replaces busyPause if no client is active
	LongestPause = time.Second // between pages
	IdleLook     = 8           // pages from one check for clients to the next: Kea logs each command
)

// PagePace computes the pauses between the pages of one resync.
type PagePace struct {
	Control     *control.Control
	Served      bool  // an HA partner may wait for Kea, so it never counts as idle
	noStatistic bool  // Kea does not return its count of messages
	received    int64 // the number of client messages that Kea had received at the last check
	known       bool  // whether received is known
	quiet       bool  // no client was active at the last check
	Pages       int
}

// Pause returns the pause after a page that took the given time.
func (p *PagePace) Pause(ctx context.Context, took time.Duration) time.Duration {
	factor := float64(busyPause)
	if p.Pages++; p.Pages <= 2 || p.Pages%IdleLook == 0 { // the first result needs two checks
		p.quiet = p.isIdle(ctx)
	}
	if p.quiet {
		factor = idlePause
	}
	return min(time.Duration(factor*float64(took)), LongestPause)
}

// isIdle reports whether Kea has got no message of a client since the last call.
func (p *PagePace) isIdle(ctx context.Context) bool {
	if p.Served || p.noStatistic {
		return false
	}
	n, err := p.Control.Received(ctx)
	idle := err == nil && p.known && n == p.received
	p.received, p.known, p.noStatistic = n, true, err != nil
	return idle
}
