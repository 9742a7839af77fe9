package rules

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// replaceMissing is called when a client gets the new lease e. It finds the client's older leases that the server lacks, and may have lost.
// These end like expired leases: the same transaction may also have renewed them, and a late report of that must still win.
//
// Only the end of a resync shows which leases the server lacks. Until then, older leases are only marked as replaced. A new report of such a
// lease clears the mark. The sweep ends those that are still marked, and are missing.
func (r *Rules) replaceMissing(by *source.Reporter, home binding.LinkID, duid []byte, e *record.Entry) {
	if !r.Level.ResyncsPerSession || e.IAID == 0 { // a feeder that knows no IAIDs sends 0, so e may be of another identity association
		return
	}
	if !by.MayLackLeases() {
		return
	}
	var missing, doubtful []record.EntryKey
	r.table.EachRecord(duid, e.Kind, func(place uint64, rec record.Record) bool {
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
		r.table.MarkReplaced(key)
	}
	for _, key := range missing {
		r.endReplaced(by, key)
	}
}

// isLeaseOfIA reports whether x is an active lease of the same identity association as e. Both are of one client.
func isLeaseOfIA(x record.Packed, e *record.Entry) bool {
	return x.State() == binding.Active && x.Kind() == e.Kind && x.IAID() == e.IAID
}

// isSuccessor reports whether the same source has given the lease e after the lease old, to the same identity association.
func isSuccessor(e *record.Entry, old record.Packed) bool {
	if !isLeaseOfIA(old, e) || old.Source() != e.Source || old.Generation() == e.Generation {
		return false
	}
	return old.LastTransaction() <= e.LastTransaction-record.HalfSecond && (old.Stamp() != e.Stamp || e.Stamp == 0)
}

// mayBeOtherDevice reports whether the new lease e, on the link home, may belong to another device than an old lease with the same DUID. chain and
// link are those of the old lease. This is possible if the leases have different link-addresses or, without link-addresses, different
// links. A link that was made up for a delegated prefix does not show where its client is.
func (r *Rules) mayBeOtherDevice(e *record.Entry, home binding.LinkID, chain binding.Chain, link binding.LinkID) bool {
	was, wasRelayed := chain.LinkAddress()
	if is, isRelayed := binding.Chain(e.Chain).LinkAddress(); wasRelayed && isRelayed {
		return was != is
	}
	return home != link && (!e.Delegated() || r.Links.Configured(home) && r.Links.Configured(link))
}

// outlasts reports whether the new lease e runs out later than old. If not, it may be from a restored backup although it seems to be newer:
// dnsmasq's file has only the expiry of a lease, and its agent has to guess when it was given.
func outlasts(e *record.Entry, old record.Packed) bool {
	return e.Expiry()-record.HalfSecond > old.Expiry()
}
