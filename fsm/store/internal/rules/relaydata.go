package rules

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Kea keeps a released or expired lease for its client, by default for an hour, but deletes its relay data. When the client comes back, Kea
// reports the lease without relays until the next renewal, and no query by relay-id or remote-id would find it. So a lease that is reported
// without relays keeps those that it had.

// KeepsRelays reports whether the reported lease e inherits the relay data of "old", the stored entry of the same address and client. The result is true only
// if e has no relay data, both have the same IAID and link, and the client has not moved to other relays.
func (r *Rules) KeepsRelays(duid []byte, e *record.Entry, newLink binding.LinkID, old *record.Entry, oldLink binding.LinkID) bool {
	if len(e.Chain) > 0 || len(old.Chain) == 0 || !SameIA(e, old) {
		return false
	}
	sameName := bytes.Equal(e.LinkName, old.LinkName)
	namedAlike := sameName && len(e.LinkName) > 0 && e.Source == old.Source
	linkIsUnknown := !r.Links.Configured(newLink) && (sameName || len(e.LinkName) == 0) // newLink was derived from the lease alone
	return (newLink == oldLink || namedAlike || linkIsUnknown) && !r.hasMoved(duid, e, old.Chain)
}

// hasMoved reports whether the client is now behind other relays than the given chain. The evidence is another lease from the same transaction as e,
// with a different chain. Answers then use that lease's relays for e, as for every lease without relay data.
func (r *Rules) hasMoved(duid []byte, e *record.Entry, chain []byte) (moved bool) {
	r.Table.EachRecord(duid, binding.NA, func(_ uint64, rec record.Record) bool {
		for x := range rec.All {
			together := x.State() == binding.Active && x.Stamp() == e.Stamp && e.Stamp != 0
			moved = moved || together && x.HasChain() && !bytes.Equal(rec.Chain(x), chain)
		}
		return !moved
	})
	return moved
}
