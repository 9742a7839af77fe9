package kea

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/lease4"
	"github.com/leasehold/leasehold/feed/internal/shared"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// writer makes changes of rows.
type writer struct {
	server *Server
	sink   feed.Sink
	change *record.Change
	shared shared.Leases[record.Row] // of delegated prefixes
	reread time.Time                 // when the lease file was last read again for an older lease
}

// sameTime is by how much the agents of two servers may differ about the time of one transaction: the servers' clocks differ, and a small
// skew is not corrected (see significantSkew).
const sameTime = 5 * time.Second

// keaTime is what Kea's clock showed when the batch being filled was begun.
func (w *writer) keaTime() time.Time { return w.sink.Now().Add(w.server.significantSkew()) }

// expired tells whether a row of Kea is of a lease that has run out.
func (w *writer) expired(r *record.Row) bool {
	at, ends := r.RunsOut()
	return r.Leased() && ends && at <= w.keaTime().Unix()
}

// write reports what a row of Kea says: a lease in force, or the end of one. noticed is when that was noticed, by the agent's clock. It reports no
// lease that has run out, even if Kea says so: somebody may have set a clock, and the cluster knows by itself when a lease runs out. Kea also
// reclaims released leases: these have the lifetime 0. A deleted lease from before a clock was set may not have ended either; if it was
// released, it stays until it runs out.
func (w *writer) write(ctx context.Context, r *record.Row, noticed time.Time) error {
	now := w.keaTime()
	if err := w.lapsed(ctx, now); err != nil {
		return err
	}
	switch {
	case r.State == record.StateReclaimed && r.Valid > 0, w.expired(r), w.server.steps.doubtful(r):
		return nil
	case !r.Leased():
		return w.leave(ctx, r, now, noticed)
	case r.Kind == binding.PD && !w.meet(r, now):
		return nil
	}
	return w.grant(ctx, r, now)
}

// lapsed reports leases that are in force in a network where a newer one has run out.
func (w *writer) lapsed(ctx context.Context, now time.Time) error {
	for _, left := range w.shared.Overdue(w.server.arbiter.statement, now.Unix()) {
		if err := w.grant(ctx, left, now); err != nil {
			return err
		}
	}
	return nil
}

// meet tells whether to report the lease of a delegated prefix of Kea's: not if another one of the same network was renewed later.
func (w *writer) meet(r *record.Row, now time.Time) bool {
	if r.Shared {
		w.shared.Expect(r.Prefix)
	}
	newest := w.shared.Meet(shared.Lease[record.Row]{Prefix: r.Prefix, Renewed: r.Transaction(), Until: r.Until(), List: w.server.arbiter.statement,
		Older: r.Older, Report: *r}, now.Unix())
	if other, first := w.shared.Other(r.Prefix); first {
		w.server.log.Warn(shared.Warning, "error", scan.ErrorShared(other, r.Prefix))
	}
	return newest
}

// leave reports the end of a lease of Kea's, and the lease that is still in force in the same network.
func (w *writer) leave(ctx context.Context, r *record.Row, now, noticed time.Time) error {
	known, network := w.shared.Has(r.Prefix), r.Prefix.Masked()
	ended, left := w.shared.Leave(r.Prefix, w.server.arbiter.statement, now.Unix())
	if !ended {
		return nil
	}
	if err := w.end(ctx, r, now, noticed); err != nil {
		return err
	}
	switch {
	case left != nil:
		return w.grant(ctx, left, now)
	case !known || r.Prefix == network:
	case w.server.config.Control != nil: // Kea may have an older lease without such bits, which nobody kept
		w.server.lookup.add(lookupRequest{prefix: network, kind: r.Kind, at: r.Transaction(), due: w.server.config.now()})
	case len(w.server.readers) > 0 && now.Sub(w.reread) > time.Minute: // its lease file has it
		w.reread = now
		w.server.readers[0].want()
	}
	return nil
}

// grant reports a lease of Kea's in force.
func (w *writer) grant(ctx context.Context, r *record.Row, now time.Time) error {
	w.server.noteSubnet(r.Subnet)
	if r.RelaysFail != nil {
		w.server.counter.add(func(t *ServerTotals) { t.Degraded++ })
	}
	if err := w.change.Fill(r, 0, now.UnixMilli()); err != nil {
		w.server.counter.add(func(t *ServerTotals) { t.Degraded++ })
		w.server.log.Debug("cannot use the name of a lease; feeding the lease without it", "address", r.Prefix, "error", err)
	}
	return w.sink.Change(ctx, &w.change.Message)
}

// end states that an address of Kea's is not leased. Kea does not always record when that began: it does not write when a client released
// the address, may list a declined lease for a day, and with flush-reclaimed-timer-wait-time 0 deletes an expired lease like a released
// one.
//
// So the end is dated only a little after the last transaction that this Kea knows. Then it ends the lease of that transaction, whichever
// agent has reported it, but no lease that another server has given later. If the row has no transaction, the address counts as free since
// noticed.
func (w *writer) end(ctx context.Context, r *record.Row, now, noticed time.Time) error {
	age := w.sink.Now().Sub(noticed).Milliseconds()
	if r.Transaction() > 0 {
		age = max(age, now.UnixMilli()-r.Transaction()*1000-sameTime.Milliseconds())
	}
	if r.IPv4() {
		l := r.Lease4()
		return w.sink.Change(ctx, lease4.End(&l, reasonOf(r), age))
	}
	a := r.Prefix.Masked().Addr().As16()
	e := &ingestv1.End{Kind: ingestv1.Kind(r.Kind), Address: a[:], PrefixLength: uint32(r.Prefix.Bits()), Reason: reasonOf(r), AgeMs: age}
	if r.State != record.StateRegistered { // in a registration, the DUID is that of the client that has registered
		e.Duid, e.Iaid = r.DUID, r.IAID
	}
	return w.sink.Change(ctx, &ingestv1.Change{Change: &ingestv1.Change_End{End: e}})
}

// reasonOf is why the lease in a row of Kea ended.
func reasonOf(r *record.Row) ingestv1.Reason {
	switch r.State {
	case record.StateDeclined:
		return ingestv1.Reason_REASON_DECLINED
	case record.StateReleased:
		return ingestv1.Reason_REASON_RELEASED
	}
	return ingestv1.Reason_REASON_DELETED
}

// links sends the links of Kea's subnets to the cluster.
func (w *writer) links(ctx context.Context, links []binding.Link) error {
	for i := range links {
		for _, id := range links[i].Names {
			w.server.subnets[id] = true
		}
		if err := w.sink.Change(ctx, feed.DefineLink(&links[i])); err != nil {
			return err
		}
	}
	return nil
}

// badLine is told of a line of Kea's lease file that cannot be used.
func (s *Server) badLine(e *scan.LineError) {
	if !e.Kept {
		s.counter.add(func(t *ServerTotals) { t.Refused++ })
	}
}

// badRecord is told of a lease in Kea's JSON that cannot be used.
func (s *Server) badRecord(e *control.RecordError) {
	s.counter.add(func(t *ServerTotals) { t.Refused++ })
	s.logBad(e)
}
