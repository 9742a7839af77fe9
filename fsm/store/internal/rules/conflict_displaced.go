package rules

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// A pair that heals keeps one lease of each IPv4 address. Nobody tells the other client, so that one must not get the answer "no lease". This
// file finds such clients: both servers have granted the address, or a wrong clock has made an earlier client's lease look newer.

// noteDisplaced is called before the lease e of the client duid replaces the stored entry.
func (r *Rules) noteDisplaced(by *source.Reporter, stored *table.Stored, duid []byte, e *record.Entry) {
	wasDisplaced := e.IPv4() && r.sources.SettleDisplaced(duid, e)
	old := &stored.Entry
	if !r.hasTwoClients(by, stored, duid, e) || !r.isInUse(old) {
		return
	}
	isNewGrant := r.followsBySameClock(old, e) || (hasTrueStamp(e) && isNear(e.LastTransaction, r.Clock, record.AgeSlack))
	_, _, isEarlierClient := r.findEndOf(duid, e, old, false, 0)
	if wasDisplaced || r.isGrantedTwice(by, old, e) || r.isCopiedFromUnheardPartner(by, old, e) || (isEarlierClient && !isNewGrant) {
		r.sources.NoteDisplaced(stored.DUID, old)
	}
}

// endDisplaced handles the reported end c of an address that has several users. Kea passes a release on to its partner, which drops whichever
// lease of the address it has. So the other client is displaced too, and a deletion does not show who has left, unless its agent was only late.
func (r *Rules) endDisplaced(by *source.Reporter, c *binding.Change, report *record.Entry) {
	if !report.IPv4() || c.Reason == binding.Expired || !r.sources.HasDisplaced(report) {
		return
	}
	a, duid, isDeletion := report.Address(), c.Binding.DUID, c.Reason == binding.Deleted
	wasSeen := r.sources.HasSeenDisplaced(duid, report)
	if isDeletion && wasSeen {
		r.sources.NoteDisplacedDeleted(duid, report)
	} else {
		r.sources.SettleDisplaced(duid, report)
	}
	stored, found := r.table.FindAddress(&a)
	if !found || !r.isInUse(&stored.Entry) || stored.Entry.HasOtherClaims() || r.sources.RunningAgent(report.Source, report.Generation) == nil {
		return
	}
	if namesStored := r.isSameClient(by, &stored, duid, report); (namesStored && isDeletion) || (!namesStored && wasSeen) {
		r.sources.NoteDisplaced(stored.DUID, &stored.Entry)
	}
}

// isInUse reports whether the lease e runs, and no server has ended it.
func (r *Rules) isInUse(e *record.Entry) bool {
	return !e.Ended() && !e.Replaced && e.Expiry() > r.Clock
}

// hasTwoClients reports whether a pair reports the IPv4 lease e, while another client's entry of that pair is stored.
func (r *Rules) hasTwoClients(by *source.Reporter, stored *table.Stored, duid []byte, e *record.Entry) bool {
	return r.Level.KeepsNewer && e.IPv4() && stored.Entry.Source == e.Source && by.HasPartner() && !r.isSameClient(by, stored, duid, e)
}

// hasLostInSplit reports whether the lease e, which has lost against the stored entry, was granted while the partner gave its address to another
// client. That lease may have ended already: it may still overwrite e when the pair heals.
func (r *Rules) hasLostInSplit(by *source.Reporter, stored *table.Stored, duid []byte, e *record.Entry) bool {
	switch old := &stored.Entry; {
	case !r.hasTwoClients(by, stored, duid, e):
		return false
	case old.Ended() && !old.Inferred:
		return by.IsEndOfOtherAgent(old) && !by.IsStillListing() && e.Expiry() > r.Clock
	default:
		return r.isInUse(old) && r.isGrantedTwice(by, old, e)
	}
}

// isGrantedTwice reports whether an agent has seen its server store e, while only the partner has the stored lease. If an agent is merely late,
// it will report a release. A listed lease proves nothing: a server that returns from maintenance has many that have ended. And a server
// that has had a copy of the stored lease has removed it, because its client gave it back while the partner was away.
func (r *Rules) isGrantedTwice(by *source.Reporter, old, e *record.Entry) bool {
	other, _ := r.findHolders(old, e)
	reporter := r.sources.RunningAgent(e.Source, e.Generation)
	hasNeverHadIt := reporter != nil && !r.hasClaim(reporter, old) && !reporter.HasHadCopy(record.ChangeTime(old.Change))
	return other.Source != 0 && !by.IsStillListing() && e.Expiry() > r.Clock && hasNeverHadIt
}

// isCopiedFromUnheardPartner reports whether an agent has seen e overwrite a lease that only its server had, while the partner's agent has yet
// to report the time of e. If the earlier client has released its lease there, that agent will say so.
func (r *Rules) isCopiedFromUnheardPartner(by *source.Reporter, old, e *record.Entry) bool {
	other, holds := r.findHolders(old, e)
	reporter := r.sources.RunningAgent(e.Source, e.Generation)
	sawOverwrite := holds && !reporter.Polls && !by.IsStillListing() // a list may skip a release
	return sawOverwrite && other.Source == 0 && e.Expiry() > r.Clock && by.AwaitsPartnerOf(reporter, e.LastTransaction)
}
