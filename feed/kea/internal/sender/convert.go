package sender

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/lease4"
	"github.com/leasehold/leasehold/feed/internal/shared"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// converter converts rows to the cluster's messages, and sends them.
type converter struct {
	*Sender
	sink      feed.Sink
	change    *record.Change
	shared    shared.Leases[record.Row] // delegated prefixes that differ only in their host bits
	findOlder func(ended *record.Row, now time.Time)
	newSubnet bool // a lease had a subnet id that is in none of the links
}

// keaTime returns the time of the current batch for the cluster, converted to Kea's clock.
func (c *converter) keaTime() time.Time { return c.sink.Now().Add(c.Kea.Clock.Correction()) }

func (c *converter) isExpired(r *record.Row) bool {
	at, ends := r.RunsOut()
	return r.Leased() && ends && at <= c.keaTime().Unix()
}

// send sends a lease, or the end of one. noticed is when the agent learned of it, by the agent's clock.
//
// It sends no expiry, because a clock may have been set, and the cluster expires leases by itself. A reclaimed lease with the lifetime 0 was
// released, and does end. A deletion that may be an expiry ends nothing; if it was a release, the lease stays until it expires.
func (c *converter) send(ctx context.Context, r *record.Row, noticed time.Time) error {
	c.Service.Leases.Note(r)
	c.Kea.Clock.NoteLifetime(r)
	now := c.keaTime()
	if err := c.sendUncovered(ctx, now); err != nil {
		return err
	}
	switch {
	case c.noteCached(r, now.Unix()), r.State == record.StateReclaimed && r.Valid > 0, c.isExpired(r), c.mayBeExpiry(r, now):
		return nil
	case !r.Leased():
		return c.endLease(ctx, r, now, noticed)
	case r.Kind == binding.PD && !c.addToNetwork(r, now):
		return nil
	}
	return c.sendLease(ctx, r, now)
}

// mayBeExpiry reports whether Kea may have deleted the lease only because a clock was set. A row that names its client has Kea's own state of the lease.
func (c *converter) mayBeExpiry(r *record.Row, now time.Time) bool {
	setup := c.Kea.Setup()
	wasNotReclaimed := len(r.DUID) > 0 && r.State == record.StateDefault && setup != nil && setup.KeepsExpired
	return !wasNotReclaimed && c.Kea.Clock.MayHaveDeleted(r, now)
}

// sendUncovered handles delegated prefixes that have several leases. When the newest lease of such a prefix has expired, it sends an older one that is still valid.
func (c *converter) sendUncovered(ctx context.Context, now time.Time) error {
	for _, older := range c.shared.Overdue(c.Merge.ResyncNumber(), now.Unix()) {
		if err := c.sendLease(ctx, older, now); err != nil {
			return err
		}
	}
	return nil
}

// addToNetwork remembers the lease of a delegated prefix. It reports whether r is the most recently renewed of the leases for that prefix, ignoring host bits.
func (c *converter) addToNetwork(r *record.Row, now time.Time) (newest bool) {
	if r.Shared {
		c.shared.Expect(r.Prefix)
	}
	newest = c.shared.Meet(shared.Lease[record.Row]{Prefix: r.Prefix, Renewed: r.Transaction(), Until: r.Until(), List: c.Merge.ResyncNumber(),
		Older: r.Older, Report: *r}, now.Unix())
	if other, first := c.shared.Other(r.Prefix); first {
		c.Kea.Log.Warn(shared.Warning, "error", scan.ErrorShared(other, r.Prefix))
	}
	return newest
}

// endLease sends the end of a lease, and then the lease that is still valid in the same network, if there is one.
func (c *converter) endLease(ctx context.Context, r *record.Row, now, noticed time.Time) error {
	known := c.shared.Has(r.Prefix)
	ended, older := c.shared.Leave(r.Prefix, c.Merge.ResyncNumber(), now.Unix())
	if !ended {
		return nil
	}
	if err := c.sendEnd(ctx, r, now, noticed); err != nil {
		return err
	}
	if older != nil {
		return c.sendLease(ctx, older, now)
	}
	if known && r.Prefix != r.Prefix.Masked() {
		c.findOlder(r, now)
	}
	return nil
}

func (c *converter) sendLease(ctx context.Context, r *record.Row, now time.Time) error {
	if !c.subnets[string(r.Subnet)] {
		c.subnets[string(r.Subnet)], c.newSubnet = true, true
		c.Kea.NoteUnknownSubnet()
	}
	if r.RelaysFail != nil {
		c.Report.Degraded.Add(1)
	}
	if err := c.change.Fill(r, 0, now.UnixMilli()); err != nil {
		c.Report.Degraded.Add(1)
		c.Kea.Log.Debug("cannot use the name of a lease; feeding the lease without it", "address", r.Prefix, "error", err)
	}
	return c.sink.Change(ctx, &c.change.Message)
}

// sendEnd reports to the cluster that the lease of an address has ended. Kea does not always record when the lease ended. It does not write the time of a
// release, and may list a declined lease for a day. With flush-reclaimed-timer-wait-time 0, it deletes an expired lease in the same way as a released one.
//
// Therefore sendEnd sends the stamp of the last transaction that this Kea knows, and an end time shortly after that transaction. The cluster then ends the
// lease of that transaction, whichever agent has reported it. A lease that another server has granted later stays. If the row has no transaction, the time
// "noticed" is used as the end time.
func (c *converter) sendEnd(ctx context.Context, r *record.Row, now, noticed time.Time) error {
	age, stamp := c.sink.Now().Sub(noticed).Milliseconds(), uint32(0)
	if r.Transaction() > 0 {
		age, stamp = max(age, now.UnixMilli()-r.Transaction()*1000-keastate.SameTime.Milliseconds()), uint32(r.Transaction())
	}
	if r.IPv4() {
		l := r.Lease4()
		end := lease4.End(&l, endReason(r), age)
		end.GetEnd4().Stamp = stamp
		return c.sink.Change(ctx, end)
	}
	a := r.Prefix.Masked().Addr().As16()
	e := &ingestv1.End{Kind: ingestv1.Kind(r.Kind), Address: a[:], PrefixLength: uint32(r.Prefix.Bits()), Reason: endReason(r), AgeMs: age, Stamp: stamp}
	if r.State != record.StateRegistered { // in a registration, the DUID is that of the client that has registered
		e.Duid, e.Iaid = r.DUID, r.IAID
	}
	return c.sink.Change(ctx, &ingestv1.Change{Change: &ingestv1.Change_End{End: e}})
}

func endReason(r *record.Row) ingestv1.Reason {
	switch r.State {
	case record.StateDeclined:
		return ingestv1.Reason_REASON_DECLINED
	case record.StateReleased:
		return ingestv1.Reason_REASON_RELEASED
	}
	return ingestv1.Reason_REASON_DELETED
}

func (c *converter) sendLinks(ctx context.Context, links []binding.Link) error {
	for i := range links {
		for _, id := range links[i].Names {
			c.subnets[id] = true
		}
		if err := c.sink.Change(ctx, feed.DefineLink(&links[i])); err != nil {
			return err
		}
	}
	return nil
}
