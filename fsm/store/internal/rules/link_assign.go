package rules

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// link.Table.Home decides on which link a lease is. A delegated prefix that came through no relay does not show where its client is. So it
// goes to the link of the client's lowest address, its anchor.

// ChooseLink returns the link that a lease belongs on.
func (r *Rules) ChooseLink(e *record.Entry, duid []byte) binding.LinkID {
	anchor := binding.LinkID(0)
	if e.Delegated() && len(e.Chain) == 0 {
		anchor = r.findAnchor(e.Source, duid)
	}
	return r.chooseLinkWith(e, anchor)
}

// peekLink is like ChooseLink. But if ChooseLink creates a link, peekLink removes it again. So use the result only to compare it with a link that is in use.
func (r *Rules) peekLink(e *record.Entry, duid []byte) binding.LinkID {
	id := r.ChooseLink(e, duid)
	r.Links.Acquire(id)
	r.Links.Release(id)
	return id
}

// chooseLinkWith is like ChooseLink, but the caller passes the anchor. The anchor is the link of the lowest address that the client got without a relay, or 0
// if there is none.
func (r *Rules) chooseLinkWith(e *record.Entry, anchor binding.LinkID) binding.LinkID {
	a := e.Address()
	f := link.Facts{Source: r.Sources.At(e.Source).Name, Name: e.LinkName, Prefix: a.Prefix(), Delegated: e.Delegated(), Anchor: anchor}
	if a, ok := binding.Chain(e.Chain).LinkAddress(); ok {
		f.LinkAddress = a
	}
	return r.Links.Home(f)
}

// isUnrelayedLease reports whether x is an active lease of a source, and came through no relay.
func isUnrelayedLease(x record.Packed, number uint16) bool {
	return x.State() == binding.Active && x.Source() == number && !x.HasChain()
}

// findAnchor returns the link of the client's lowest unrelayed address from a source; 0 if it has none.
func (r *Rules) findAnchor(number uint16, duid []byte) (id binding.LinkID) {
	var lowest [16]byte
	r.Table.EachRecord(duid, binding.NA, func(place uint64, rec record.Record) bool {
		for x := range rec.All {
			if x.Kind() == binding.PD {
				break
			}
			if o := x.Octets(); isUnrelayedLease(x, number) && (id == 0 || bytes.Compare(o[:], lowest[:]) < 0) {
				id, lowest = record.LinkOf(place), o
			}
		}
		return true
	})
	return id
}

// MovePrefixesWithAddress handles the leases that a client got without a relay: it moves the delegated prefixes to the link of the lowest address. Call it
// after the client's lease e has begun, changed or ended, because that may change which address is the lowest.
func (r *Rules) MovePrefixesWithAddress(duid []byte, e *record.Entry) {
	if e.Delegated() || len(e.Chain) > 0 || e.IPv4() {
		return // e is no anchor
	}
	var prefixes []record.EntryKey
	r.Table.EachRecord(duid, binding.PD, func(place uint64, rec record.Record) bool {
		for x := range rec.All {
			if x.Kind() == binding.PD && isUnrelayedLease(x, e.Source) {
				prefixes = append(prefixes, record.EntryKey{Place: place, DUID: duid, Order: x.Order()})
			}
		}
		return true
	})
	if len(prefixes) == 0 {
		return
	}
	anchor := r.findAnchor(e.Source, duid) // once: a client may have thousands of addresses and prefixes
	for _, key := range prefixes {
		if old, found := r.Table.Get(key); found {
			r.moveTo(r.chooseLinkWith(&old, anchor), key, &old)
		}
	}
}

// MoveToItsLink moves the active lease with this key to the link that it belongs on, unless the lease is already on that link.
func (r *Rules) MoveToItsLink(key record.EntryKey) {
	if old, found := r.Table.Get(key); found && !old.Ended() {
		r.moveTo(r.ChooseLink(&old, key.DUID), key, &old)
	}
}

// moveTo moves a lease to the link "home". The parameter old is a copy of the lease. A lease that the running sweep is about to end is not moved: the sweep may
// already have passed the new link, and would then miss the lease.
func (r *Rules) moveTo(home binding.LinkID, key record.EntryKey, old *record.Entry) {
	if home == record.LinkOf(key.Place) {
		return
	}
	r.Links.Acquire(home)
	defer r.Links.Release(home)
	src := r.Sources.At(old.Source)
	if src.Sweeping && src.StateAfterSweep(old.Generation, old.Stamp, old.Valid, old.Replaced) != binding.Active {
		return // the sweep ends it where it is
	}
	r.EndMoved(key.Place, key.DUID, old)
	e, place := *old, r.Table.PlaceOn(home, key.DUID)
	e.Change = r.Table.NextChange(place, r.Clock)
	r.Table.Insert(place, key.DUID, &e)
}
