package rules

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// ReplaceMissing ends the missing leases of a client that has got the new lease e for the same identity association. A lease is missing if a resync did not
// list it, but nothing proves that it has ended. The ended leases get the state Expired, so that a late report can bring them back: the transaction that
// granted e may also have renewed them.
//
// While a resync is running, it is not yet known which leases are missing. So the client's older leases are then only marked as replaced. A new report of
// such a lease clears the mark. After the resync, the sweep ends the missing leases that still have the mark.
func (r *Rules) ReplaceMissing(by *source.Reporter, home binding.LinkID, duid []byte, e *record.Entry) {
	if e.IAID == 0 { // a feeder that knows no IAIDs sends 0, so e may belong to another identity association than the older leases
		return
	}
	if !by.MayLackLeases() {
		return
	}
	var missing, doubtful []record.EntryKey
	r.Table.EachRecord(duid, e.Kind, func(place uint64, rec record.Record) bool {
		for old := range rec.All {
			switch {
			case !isSuccessor(e, old) || r.mayBeOtherDevice(e, home, rec.Chain(old), record.LinkOf(place)):
			case by.Lacks(old.Generation()):
				missing = append(missing, record.EntryKey{Place: place, DUID: duid, Order: old.Order()})
			case by.IsStillListing() && !by.HasListed(old.Generation()) && outlasts(e, old):
				doubtful = append(doubtful, record.EntryKey{Place: place, DUID: duid, Order: old.Order()})
			}
		}
		return true
	})
	for _, key := range doubtful {
		r.decision().MarkReplaced(key)
	}
	for _, key := range missing {
		r.decision().EndReplaced(by, key)
	}
}

// isLeaseOfIA reports whether x is an active lease of the same identity association as e. Both are of one client.
func isLeaseOfIA(x record.Packed, e *record.Entry) bool {
	return x.State() == binding.Active && x.Kind() == e.Kind && x.IAID() == e.IAID
}

// isSuccessor reports whether e follows an older lease: the same source granted it later, to the same identity association. The two must be in
// different generations.
func isSuccessor(e *record.Entry, old record.Packed) bool {
	if !isLeaseOfIA(old, e) || old.Source() != e.Source || old.Generation() == e.Generation {
		return false
	}
	return old.LastTransaction() <= e.LastTransaction-record.HalfSecond && (old.Stamp() != e.Stamp || e.Stamp == 0)
}

// mayBeOtherDevice reports whether two leases with the same DUID may belong to different devices. The arguments e and home are one lease and its
// link; chain and link describe the other lease.
//
// If both leases have a link-address, it returns true if these differ. Otherwise it returns true if the links differ. For delegated prefixes, both
// links must also be configured: a link that was derived from the prefix does not show where the client is.
func (r *Rules) mayBeOtherDevice(e *record.Entry, home binding.LinkID, chain binding.Chain, link binding.LinkID) bool {
	was, wasRelayed := chain.LinkAddress()
	if is, isRelayed := binding.Chain(e.Chain).LinkAddress(); wasRelayed && isRelayed {
		return was != is
	}
	return home != link && (!e.Delegated() || r.Links.Configured(home) && r.Links.Configured(link))
}

// outlasts reports whether the new lease e runs out later than the old lease. If it does not, e may come from a restored backup and only seem to be
// newer. The reason is that dnsmasq stores only the expiry of a lease, so its agent must guess when the lease was granted.
func outlasts(e *record.Entry, old record.Packed) bool {
	return e.Expiry()-record.HalfSecond > old.Expiry()
}

// SameIA reports whether two entries belong to the same identity association of a client.
func SameIA(x, y *record.Entry) bool { return x.Kind == y.Kind && x.IAID == y.IAID }

// IsNear reports whether two times differ by less than slack.
func IsNear(x, y, slack binding.Time) bool { return -slack < x-y && x-y < slack }
