package level14

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// A pair that heals keeps one lease of each IPv4 address. Nobody tells the other client, so that one must not get the answer "no lease". This
// file finds such clients: both servers have granted the address, a server has lost the lease and granted its address again, or a wrong clock
// has made an earlier client's lease look newer.

// noteDisplaced is called before the lease e of the client duid replaces the stored entry.
func (r *Rules) noteDisplaced(by *source.Reporter, stored *table.Stored, duid []byte, e *record.Entry) {
	wasDisplaced := e.IPv4() && r.Sources.SettleDisplaced(duid, e)
	old := &stored.Entry
	if !r.hasTwoClients(by, stored, duid, e) || !r.isInUse(old) {
		return
	}
	isNewGrant := r.followsBySameClock(old, e) || (hasTrueStamp(e) && rules.IsNear(e.LastTransaction, r.Clock, record.AgeSlack))
	_, _, isEarlierClient := r.findEndOf(duid, e, old, false, 0)
	if wasDisplaced || r.winsInSplit(by, old, e) || r.isCopiedFromUnheardPartner(by, old, e) || (isEarlierClient && !isNewGrant) {
		r.Sources.NoteDisplaced(stored.DUID, old)
	}
}

// endDisplaced handles the reported end c of an address that has several users. Kea passes a release on to its partner, which drops whichever
// lease of the address it has. So the other client is displaced too, and a deletion does not show who has left, unless its agent was only late.
func (r *Rules) endDisplaced(by *source.Reporter, c *binding.Change, report *record.Entry) {
	if !report.IPv4() || c.Reason == binding.Expired || !r.Sources.HasDisplaced(report) {
		return
	}
	a, duid, isDeletion := report.Address(), c.Binding.DUID, c.Reason == binding.Deleted
	if granted, found := r.Sources.DisplacedGrant(duid, report); found && mayRepeatEarlierEnd(by, c, granted) {
		return
	}
	wasSeen := r.Sources.HasSeenDisplaced(duid, report)
	if isDeletion && wasSeen {
		r.Sources.NoteDisplacedDeleted(duid, report)
	} else {
		r.Sources.SettleDisplaced(duid, report)
	}
	stored, found := r.Table.FindAddress(&a)
	if !found || !r.isInUse(&stored.Entry) || stored.Entry.HasOtherClaims() || r.Sources.RunningAgent(report.Source, report.Generation) == nil {
		return
	}
	if namesStored := r.isSameClient(by, &stored, duid, report); (namesStored && isDeletion) || (!namesStored && wasSeen) {
		r.Sources.NoteDisplaced(stored.DUID, &stored.Entry)
		if namesStored {
			r.Sources.NoteDisplacedDeleted(stored.DUID, &stored.Entry)
		}
	}
}

// isOverwrittenByEnd reports whether the end c of a later client has replaced the stored lease, which only the reporter's server had. That client
// came and went at the partner, unseen, while the pair was apart. The next resync ends the stored lease, although it is in use.
func (r *Rules) isOverwrittenByEnd(by *source.Reporter, stored *table.Stored, c *binding.Change, report *record.Entry) bool {
	old, duid := &stored.Entry, c.Binding.DUID
	if old.Source != by.Number || !by.HasPartner() || by.HasHadMaintenanceSince(old.LastTransaction) || !r.isInUse(old) {
		return false
	}
	if len(duid) == 0 || c.Reason == binding.Declined || r.isSameClient(by, stored, duid, report) {
		return false
	}
	if other, holds := r.findHolders(old, report); !holds || other.Source != 0 {
		return false
	}
	reporter := r.Sources.RunningAgent(by.Number, by.Generation)
	if reporter.Polls || by.IsOfOtherServer(old) { // a poll skips releases all the time, and a server with other data ends no missing lease
		return false
	}
	isLater := c.Binding.LastTransaction > old.LastTransaction
	if by.IsStillListing() { // a list repeats earlier ends (see mayRepeatEarlierEnd), and may skip the release of the stored lease
		isLater = c.Binding.LastTransaction > old.LastTransaction+record.AgeSlack+record.HalfSecond && reporter.HasBeenApartSince(old.LastTransaction)
	}
	return isLater && !r.hasStoredEnd(duid, report, func(record.Packed) bool { return true })
}

// isInUse reports whether the lease e runs, and no server has ended it.
func (r *Rules) isInUse(e *record.Entry) bool {
	return !e.Ended() && !e.Replaced && e.Expiry() > r.Clock
}

// hasTwoClients reports whether a pair reports the IPv4 lease e, while another client's entry of that pair is stored.
func (r *Rules) hasTwoClients(by *source.Reporter, stored *table.Stored, duid []byte, e *record.Entry) bool {
	return e.IPv4() && stored.Entry.Source == e.Source && by.HasPartner() && !r.isSameClient(by, stored, duid, e)
}

// hasLostInSplit reports whether the lease e, which has lost against the stored entry, was granted while the partner gave its address to another
// client. That lease may have ended already: it may still overwrite e when the pair heals.
func (r *Rules) hasLostInSplit(by *source.Reporter, stored *table.Stored, duid []byte, e *record.Entry) bool {
	switch old := &stored.Entry; {
	case !r.hasTwoClients(by, stored, duid, e):
		return false
	case old.Ended() && !old.Inferred:
		return by.IsEndOfOtherAgent(old) && e.Expiry() > r.Clock
	default:
		return r.isInUse(old) && r.findSoleHolder(old, e) != nil
	}
}

// isUnheardOf reports whether the store has never had the losing lease e, or a renewal of it. If it has, noteDisplaced has judged its end. A server
// that returns from an outage lists many such leases, and the ends of the oldest are no longer stored.
func (r *Rules) isUnheardOf(by *source.Reporter, duid []byte, e *record.Entry) bool {
	if by.IsStillListing() && e.LastTransaction < r.Clock-record.KeepEarlyEndFor {
		return false
	}
	return !r.hasStoredEnd(duid, e, func(end record.Packed) bool { return int32(end.Stamp()-e.Stamp) >= 0 })
}

// winsInSplit reports whether the lease e replaces one that the partner has granted or kept meanwhile. A list skips releases, so it shows that
// only if the partner's agent has reported the time of e, or has seen its server grant the stored lease alone.
func (r *Rules) winsInSplit(by *source.Reporter, old, e *record.Entry) bool {
	holder := r.findSoleHolder(old, e)
	return holder != nil && (!by.IsStillListing() || holder.Complete > e.LastTransaction || r.Sources.GrantedAlone(holder, old))
}

// findSoleHolder returns the partner's agent if only its server has the stored lease, while the running lease e is reported. If that agent is
// merely late, it will report a release. It returns nil if the server of e has removed its own copy: the client gave it back while the partner
// was away. A copy that was lost with the server's data does not count.
func (r *Rules) findSoleHolder(old, e *record.Entry) *source.Agent {
	other, _ := r.findHolders(old, e)
	reporter := r.Sources.RunningAgent(e.Source, e.Generation)
	if other.Source == 0 || reporter == nil || e.Expiry() <= r.Clock || reporter.HasHadCopy(record.ChangeTime(old.Change)) || r.hasCopy(reporter, old) {
		return nil
	}
	return r.Sources.RunningAgent(other.Source, other.Generation)
}

// isCopiedFromUnheardPartner reports whether an agent has seen e overwrite a lease that only its server had, while the partner's agent has yet
// to report the time of e. If the earlier client has released its lease there, that agent will say so.
func (r *Rules) isCopiedFromUnheardPartner(by *source.Reporter, old, e *record.Entry) bool {
	other, holds := r.findHolders(old, e)
	reporter := r.Sources.RunningAgent(e.Source, e.Generation)
	sawOverwrite := holds && !reporter.Polls && !by.IsStillListing() // a list may skip a release
	return sawOverwrite && other.Source == 0 && e.Expiry() > r.Clock && by.AwaitsPartnerOf(reporter, e.LastTransaction)
}

// noteReusedAfterLoss is called for each entry of a sweep. A doubt after a loss ends when the missing leases come back. Those whose addresses were
// granted again cannot come back, so their clients are displaced.
func (r *Rules) noteReusedAfterLoss(src *source.Source, rec record.Record, end record.Packed) {
	if end.State() != binding.Reassigned || end.Source() != src.Number || end.Expiry() <= r.Clock || !src.ReviewsLossOf(end) {
		return
	}
	lost := rec.Unpack(end)
	for e := range rec.All {
		isNewer := e.State() == binding.Active && e.LastTransaction() > lost.LastTransaction
		if isNewer && !record.HaveOtherClientIDs(rec.DUID(), rec.Unpack(e).Options, lost.Options) { // it has moved on
			return
		}
	}
	r.Sources.NoteDisplaced(rec.DUID(), &lost)
}
