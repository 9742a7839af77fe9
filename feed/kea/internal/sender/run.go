package sender

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// FlushAfter is how long changes that nobody waits for may wait for a batch to fill.
const FlushAfter = 10 * time.Millisecond

// Run is one session with the cluster. One goroutine calls its methods: usually that of Loop.
type Run struct {
	*Sender
	Journal, Lister *input.Runner // one without a Reader has no messages, and ignores requests

	journal input.Journal
	lister  input.Lister
	runners []*input.Runner // Journal and Lister, but only if they have a Reader
	answers *input.Runner   // only carries the messages of the Asker
	flushes chan flushRequest
	ended   <-chan struct{}

	sink    feed.Sink
	convert converter
	links   control.LinkReader // used only if no input makes resyncs

	flushTimer, repairTimer, announceTimer *time.Timer

	flushDue              bool // flushTimer is running
	lastFlush             time.Time
	linksSent, familySent bool
	lostAtBegin           uint64 // the number of lost pushes when the open resync began
	progress              progress
	age                   dataAge
}

// NewRun creates the inputs of a run that ends with ctx, and makes it the current run. It starts nothing.
func (s *Sender) NewRun(ctx context.Context, sink feed.Sink) *Run {
	s.Merge.BeginRun()
	s.Kea.BeginRun()
	r := &Run{Sender: s, Journal: input.NewRunner(nil), Lister: input.NewRunner(nil), answers: input.NewRunner(nil), flushes: make(chan flushRequest),
		ended: ctx.Done(), sink: sink, links: s.Kea.NewLinkReader(s.Kea.Log), progress: progress{listEnded: make(chan struct{})},
		flushTimer: time.NewTimer(FlushAfter), repairTimer: time.NewTimer(merge.RepairPause), announceTimer: time.NewTimer(announceAfter)}
	r.flushTimer.Stop()
	r.repairTimer.Stop()
	r.convert = converter{Sender: s, sink: sink, change: record.NewChange(), findOlder: r.findOlderLease}
	if s.Roles.Journal {
		r.journal = s.NewJournal()
		r.Journal.Reader, r.Journal.ListNeeds, r.runners = r.journal, r.Lister.Requests, append(r.runners, r.Journal)
	}
	if s.Roles.Lister {
		r.lister = s.NewLister()
		r.Lister.Reader, r.Lister.OnRequest, r.runners = r.lister, s.Roles.Journal, append(r.runners, r.Lister)
	}
	if authority := r.runner(s.Merge.Authority()); authority != nil {
		authority.OnBegin = s.Kea.Unread.BeginResync
	}
	s.current.Store(r)
	return r
}

// runner returns the Runner of a role; nil for merge.Nobody.
func (r *Run) runner(role merge.Role) *input.Runner {
	return [...]*input.Runner{merge.Journal: r.Journal, merge.Lister: r.Lister}[role]
}

func (r *Run) requestResync(from merge.Role) {
	if from != merge.Nobody {
		r.runner(from).Requests.Raise()
	}
}

// Loop handles messages and timers until ctx ends or the sink fails. Pushes go first, because Kea's clients may wait for them.
func (r *Run) Loop(ctx context.Context) error {
	if err := r.resendPushes(ctx); err != nil {
		return err
	}
	if err := r.sendConfiguredLinks(ctx); err != nil {
		return err
	}
	schedule := time.NewTicker(retry.Jittered(r.ResyncInterval))
	defer schedule.Stop()
	for {
		if err := r.SendPushes(ctx); err != nil {
			return err
		}
		if r.convert.newSubnet {
			if err := r.sendConfiguredLinks(ctx); err != nil {
				return err
			}
		}
		r.repairLostPushes()
		if err := r.handleNext(ctx, schedule.C); err != nil {
			return err
		}
	}
}

// handleNext waits for the next message or timer, and handles it.
func (r *Run) handleNext(ctx context.Context, schedule <-chan time.Time) error {
	var acknowledged <-chan struct{}
	if len(r.pending) > 0 {
		acknowledged = r.pending[0].receipt
	}
	var uncovered <-chan time.Time // a lease expires that hides another one of its network. An idle Kea does not report that
	if due := r.convert.shared.Due(); due > 0 {
		uncovered = time.After(time.Unix(due+1, 0).Sub(r.Kea.Now().Add(r.Kea.Clock.Correction()))) // not keaTime, which begins a batch
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-r.Pusher.Ready(): // Loop handles these three
	case <-r.Report.PushLost:
	case <-r.repairTimer.C:
	case <-acknowledged:
		r.ReleasePushes()
	case m := <-r.Journal.Messages:
		return r.Handle(ctx, merge.Journal, m)
	case m := <-r.Lister.Messages:
		return r.Handle(ctx, merge.Lister, m)
	case m := <-r.answers.Messages:
		return r.Handle(ctx, merge.Nobody, m)
	case q := <-r.flushes:
		return r.flushForLook(ctx, q)
	case <-r.announceTimer.C:
		return r.announceSubnets(ctx)
	case <-r.flushTimer.C:
		return r.flush(ctx)
	case <-uncovered:
		if err := r.convert.sendUncovered(ctx, r.convert.keaTime()); err != nil {
			return err
		}
		return r.flushSoon(ctx)
	case <-schedule:
		r.requestResync(r.Merge.ResyncOnSchedule(r.progress.setup.Partner))
		return r.sendConfiguredLinks(ctx) // the configuration file may have changed
	}
	return nil
}

// flushSoon flushes changes that nobody waits for. It flushes at once, unless a flush was sent less than FlushAfter ago; then it starts flushTimer.
// Each batch costs every node a disk write. If many changes were flushed one by one, these writes would be most of the nodes' work.
func (r *Run) flushSoon(ctx context.Context) error {
	if r.flushDue {
		return nil
	}
	if wait := FlushAfter - time.Since(r.lastFlush); wait > 0 {
		r.flushDue = true
		r.flushTimer.Reset(wait)
		return nil
	}
	return r.flush(ctx)
}

// flush sends the current batch, with a receipt if it has pushes.
func (r *Run) flush(ctx context.Context) (err error) {
	if n := len(r.pending); n > 0 && r.pending[n-1].receipt == nil {
		err = r.requestReceipt(ctx, n)
	} else {
		err = r.sink.Flush(ctx)
	}
	if r.flushDue = false; !r.sink.HoldsRenewals() {
		r.lastFlush = time.Now()
	}
	return err
}
