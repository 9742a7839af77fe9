package sender

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Handle carries out one message of the input with the given role.
func (r *Run) Handle(ctx context.Context, from merge.Role, m input.Message) error {
	now := r.Kea.Now()
	r.Merge.Advance(now)
	r.Kea.Clock.CheckLocalStep(now)
	if from == merge.Journal {
		r.age.note(m)
	}
	switch m := m.(type) {
	case *input.Begin:
		return r.beginResync(ctx, from, m, now)
	case input.Snapshot:
		return r.sendSnapshot(ctx, from, m)
	case input.Changes:
		return r.sendChanges(ctx, m, now)
	case input.Removed:
		return r.sendRemoved(ctx, m)
	case input.End:
		return r.endResync(ctx, from, m, now)
	case input.Gap:
		return r.handleGap(ctx, m)
	case input.Observation:
		r.loss.Note(m.Kind, m.Cause)
		return nil
	case input.Answer:
		return r.sendAnswer(ctx, m)
	case input.ReceiptRequest:
		receipt, err := r.sink.Receipt(ctx)
		if err == nil {
			m <- receipt
		}
		return err
	}
	return fmt.Errorf("unexpected message %T", m)
}

func (r *Run) beginResync(ctx context.Context, from merge.Role, b *input.Begin, now time.Time) error {
	if r.linksSent = true; b.Setup.Known {
		r.Kea.NoteSetup(b.Setup)
	}
	r.progress.noteBegin(from, b)
	r.noteOverwritten(b.Overwritten)
	if from == merge.Journal { // what has happened to the file says nothing about Kea's list, which has a number of its own
		b.Memory = r.loss.DecideMemory(b.Memory)
	}
	r.checkClock()
	plan := r.Merge.PlanResync(from, b, merge.Pair{Configured: r.progress.setup.Partner, Informed: r.Kea.Control.Informed(),
		BothPush: r.Pusher.HasTwoSenders(), SpareMemory: loss.SpareMemory()})
	if plan.NewMemory {
		if err := r.resendApart(ctx, plan.Since, now); err != nil {
			return err
		}
	}
	if r.Merge.BeginResync(plan) {
		r.lostAtBegin = r.Report.LostPushes.Load()
		all := b.AllLinks && !b.Setup.LacksSubnets
		// If Kea uses a database, its links are not treated as the full list: another Kea that shares the database may have further subnets.
		r.strays.Begin(b.Links, all && b.Database == 0, b.Reserved)
		r.Service.Leases.Begin(b.Links, all, b.Database != 0 || b.Setup.Database != 0, now.Add(r.Kea.Clock.Correction()))
	}
	var err error
	if plan.Begin {
		err = r.sendBegin(ctx, feed.Statement{Links: b.AllLinks && !b.Partial, Memory: plan.Memory, Clock: true, Skew: r.Kea.Clock.Correction()})
	} else if plan.CompareTimes {
		err = r.sendBegin(ctx, feed.Statement{Memory: plan.Memory})
	}
	if err != nil {
		return err
	}
	return r.convert.sendLinks(ctx, b.Links)
}

// sendBegin begins a resync in the cluster, with the source's family and its longest lease time.
func (r *Run) sendBegin(ctx context.Context, st feed.Statement) error {
	st.Family, st.LongestLease = ingestv1.Family(r.Kea.Family.Get()), r.progress.setup.LongestLease
	st.Lost = r.loss.DecideLost(r.progress.setup.Partner)
	return r.sink.BeginResync(ctx, st)
}

// beginEndless begins a resync that never ends, and so ends no lease. In it, the cluster keeps the newer of two leases of an address.
func (r *Run) beginEndless(ctx context.Context) error {
	return r.sendBegin(ctx, feed.Statement{Memory: loss.SpareMemory()})
}

// resendApart sends the leases that arrived at since or later again, in a separate resync that never ends. merge.Plan.NewMemory explains why.
func (r *Run) resendApart(ctx context.Context, since, now time.Time) error {
	begun := false
	for row := range r.Merge.LeasesSince(since) {
		if r.convert.isExpired(row) {
			continue
		}
		if !begun {
			begun = true
			if err := r.beginEndless(ctx); err != nil {
				return err
			}
		}
		if err := r.convert.send(ctx, row, now); err != nil {
			return err
		}
	}
	return nil
}

func (r *Run) endResync(ctx context.Context, from merge.Role, end input.End, now time.Time) error {
	if from == r.Merge.Authority() {
		r.Kea.Unread.EndResync()
	}
	r.progress.noteEnd(from, end)
	r.sink.ExpiredUntil(end.ExpiredUntil)
	for row := range r.Merge.UnlistedLeases(from) {
		if from == merge.Lister && !r.convert.isExpired(row) { // Kea has reclaimed that one, perhaps only because its clock is ahead
			r.askKea(row, input.NotListed)
		}
		if err := r.convert.send(ctx, row, now); err != nil {
			return err
		}
	}
	ended, next := r.Merge.EndResync(from)
	r.requestResync(next)
	if !ended {
		if next == merge.Nobody {
			return nil
		}
		return r.sink.Flush(ctx) // the Journal's leases must not wait for the list
	}
	r.strays.End(r.Kea.Log)
	r.Service.Leases.End()
	r.repaired.Store(r.lostAtBegin)
	r.Report.Resyncs.Add(1)
	r.checkClock()
	if r.age.known {
		r.sink.DataSince(r.age.oldest)
	}
	return loss.EndResync(ctx, r.sink, &r.loss)
}

// noteOverwritten notes a loss if one of the leases is news. Each run finds them in the lease file again.
func (r *Run) noteOverwritten(found []input.LeaseID) {
	if !slices.ContainsFunc(found, func(id input.LeaseID) bool { return !r.overwritten[id] }) {
		return
	}
	r.loss.Note(loss.LostIfPaired, "Kea has stored a late update of its partner over a newer lease, or its clock was behind")
	r.overwritten = map[input.LeaseID]bool{}
	for _, id := range found {
		r.overwritten[id] = true
	}
}

// noteExpired tells the sink the latest expiry of the reclaimed leases among the rows.
func (r *Run) noteExpired(rows []record.Row) {
	now, latest := r.Kea.Now().Add(r.Kea.Clock.Correction()).Unix(), int64(0)
	for i := range rows {
		latest = max(latest, rows[i].ExpiredAt(now))
	}
	r.sink.ExpiredUntil(latest)
}

// checkClock notifies the sink if Kea's clock was set since the last call.
func (r *Run) checkClock() {
	if r.Kea.Clock.CheckKeaStep() {
		r.sink.ClockSetForward()
	}
}

// handleGap requests a list, because the Journal may lack changes.
func (r *Run) handleGap(ctx context.Context, gap input.Gap) error {
	r.Kea.NoteUnread(gap.Unread, gap.Reason)
	r.Report.Gaps.Add(1)
	if r.Roles.Lister {
		r.Kea.Log.Warn("the lease file may be incomplete; reading the leases from Kea's command API", "reason", gap.Reason)
		r.requestResync(merge.Lister)
	} else if r.Kea.LeaseFile != "" { // the reader of a database has logged each row
		r.Kea.Log.Warn("the lease file may be incomplete, and the source has no command API of Kea; leases may be missing until clients renew them", "reason", gap.Reason)
	}
	if !gap.Rewritten {
		return nil
	}
	r.Merge.AbandonResync() // the next changes may come from an old backup. Another resync follows
	return r.beginEndless(ctx)
}

func (r *Run) sendChanges(ctx context.Context, changes input.Changes, now time.Time) error {
	r.noteExpired(changes.Rows)
	for i := range changes.Rows {
		row := &changes.Rows[i]
		if row.Leased() {
			r.Kea.Clock.Stored.Note(row.Transaction(), now.Add(r.Kea.Host.Offset()))
			r.Kea.Control.NoteStored(time.Unix(row.Transaction(), 0))
		}
		r.Kea.Unread.Remove(row)
		if !r.Merge.AcceptChange(row, r.Kea.Host.Offset()) {
			r.Report.LeftOut.Add(1)
			continue
		}
		r.noteSent(row)
		if row.State == record.StateReclaimed {
			continue // when Kea forgets an expired lease, it writes a line with the lifetime 0, as if it had been released
		}
		if err := r.convert.send(ctx, row, cmp.Or(changes.Ended, now)); err != nil {
			return err
		}
	}
	return r.flushSoon(ctx)
}

func (r *Run) sendSnapshot(ctx context.Context, from merge.Role, s input.Snapshot) error {
	r.noteExpired(s.Rows)
	if !r.Merge.AcceptSnapshot(from, s.Asked) {
		return nil
	}
	if newest := record.NewestTransaction(s.Rows); from == merge.Lister && newest > 0 {
		r.Kea.Clock.Stored.Note(newest, s.Asked.Add(r.Kea.Host.Offset())) // Kea's clock has reached at least this time
		if r.Roles.Journal {
			r.journal.NoteListed(newest)
		}
	}
	for i := range s.Rows {
		row := &s.Rows[i]
		if r.Merge.Open() == from {
			r.strays.Note(row)
		}
		if d := r.Merge.DecideSnapshot(from, row, s.Asked); !d.Send {
			r.Report.LeftOut.Add(1)
			r.Service.Leases.Keep(row)
			if row = d.Instead; row == nil {
				continue
			}
		}
		if err := r.convert.send(ctx, row, s.Asked); err != nil {
			return err
		}
	}
	return r.flushSoon(ctx)
}

func (r *Run) sendRemoved(ctx context.Context, removed input.Removed) error {
	for i := range removed.Rows {
		if row := &removed.Rows[i]; r.Merge.AcceptState(row.Prefix.Addr(), nil, removed.Asked) {
			if err := r.convert.send(ctx, row, removed.Asked); err != nil {
				return err
			}
		}
	}
	return r.flushSoon(ctx)
}

func (r *Run) sendAnswer(ctx context.Context, a input.Answer) error {
	if a.Failed {
		r.Report.NoteLostPush()
		return nil
	}
	row := r.Merge.DecideAnswer(a)
	if row == nil {
		return nil
	}
	r.noteSent(row)
	if err := r.convert.send(ctx, row, a.Asked); err != nil {
		return err
	}
	return r.sink.Flush(ctx)
}

// askKea queues a question to Kea about the lease at the row's address. If the queue is full, it records a lost push, so that a resync follows.
func (r *Run) askKea(row *record.Row, cause input.Cause) {
	r.Report.Asked.Add(1)
	if !r.Asker.Ask(input.Question{Prefix: row.Prefix, Kind: row.Kind, Transaction: row.Transaction(), Cause: cause}) {
		r.Report.NoteLostPush()
	}
}

// findOlderLease looks in Kea for a lease of the ended lease's prefix without its host bits. Kea may have such a lease that the agent does not remember.
func (r *Run) findOlderLease(ended *record.Row, now time.Time) {
	if r.Roles.Lister {
		r.Asker.Ask(input.Question{Prefix: ended.Prefix.Masked(), Kind: ended.Kind, Transaction: ended.Transaction(), Cause: input.OlderLease})
	} else {
		r.requestResync(r.Merge.ResyncForOlderLease(now))
	}
}

// noteSent tells the Lister, if there is one, about a row that is sent to the cluster outside of a list.
func (r *Run) noteSent(row *record.Row) {
	if r.Roles.Lister {
		r.lister.NoteSent(row)
	}
}

// dataAge remembers the time of the oldest transaction in the Journal, which is passed to feed.Sink.DataSince. The time is kept from one resync to the
// next, because most resyncs do not read the Journal again if the agent also has a Lister.
type dataAge struct {
	reading bool // true between a Begin and its End. If Kea does not write the file, the Journal sends an End without a Begin
	known   bool
	oldest  int64
}

// note updates the age from a message of the Journal.
func (a *dataAge) note(m input.Message) {
	switch m := m.(type) {
	case *input.Begin:
		*a = dataAge{reading: true}
	case input.End:
		*a = dataAge{known: a.reading, oldest: m.Oldest}
	case input.Gap: // the data may be gone
		a.known = false
	case input.Changes:
		if a.oldest == 0 && len(m.Rows) > 0 {
			a.oldest = max(m.Rows[0].Transaction(), 0)
		}
	}
}
