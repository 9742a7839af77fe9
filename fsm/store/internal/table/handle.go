package table

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Handle points to an active lease in the table, so that a renewal needs only one search. It belongs on the caller's stack. Any write that
// does not go through the handle makes it invalid.
type Handle struct {
	path   btree.Path
	offset int // of the entry in its record
}

// FindActive points h to the client's active lease of an address, and reports whether there is one at this place. The hint may be zero.
func (t *Table) FindActive(h *Handle, hint Hint, place uint64, duid []byte, a *record.Address) bool {
	if p := &h.path; t.followHint(p, &hint, place) && p.IsAt(p.Slot, place, duid) {
		h.offset = p.Record().FindActive(a)
		if h.offset >= 0 {
			return true
		}
	}
	h.offset = t.seekActive(&h.path, place, duid, a)
	return h.offset >= 0
}

func (h *Handle) packed() record.Packed { return record.Packed(h.path.Record()[h.offset:]) }

// Place returns the place of the lease's client.
func (h *Handle) Place() uint64 { return h.path.Place() }

// HasChain reports whether the lease came through a relay.
func (h *Handle) HasChain() bool { return h.packed().HasChain() }

// Entry returns the lease. Its slices point into the table: clone it before a write.
func (h *Handle) Entry() record.Entry { return h.path.Record().Unpack(h.packed()) }

// SetGeneration records that the lease was sent again in a generation of its source. That is no change for relays.
func (t *Table) SetGeneration(h *Handle, gen uint8) {
	t.clients.MakeWritable(&h.path)
	p := h.packed()
	leases := t.counts.Of(p.Source()).LeasesByGeneration
	leases[p.Generation()]--
	leases[gen]++
	p.MarkSent(gen)
}

// RenewInPlace gives the lease old the times, the generation and the claims of e. All else must be equal. h is not valid afterwards.
func (t *Table) RenewInPlace(h *Handle, duid []byte, old, e *record.Entry) {
	t.SetGeneration(h, e.Generation)
	h.packed().Renew(e)
	t.clients.NoteBounds(&h.path, e.Due(t.History), e.Change)
	t.ReplaceClaims(h, duid, old, e.OtherClaims)
}

// ReplaceClaims sets the other claims to the lease old, after SetGeneration. The two agents of a pair swap owner and claim at each renewal, so
// it writes in place where it can. h is not valid afterwards.
func (t *Table) ReplaceClaims(h *Handle, duid []byte, old *record.Entry, claims record.Claim) {
	had, has := old.HasOtherClaims(), claims.Source != 0
	if !had && !has {
		return
	}
	sameSize := had && has && bytes.Equal(claims.LinkName, old.OtherClaims.LinkName) && len(claims.Further) == len(old.OtherClaims.Further)
	if !sameSize || old.Reprieved {
		t.SetClaims(record.EntryKey{Place: h.Place(), DUID: duid, Order: old.Order()}, claims)
		return
	}
	t.countClaims(&old.OtherClaims, -1)
	t.countClaims(&claims, 1)
	h.packed().OverwriteClaims(&claims)
}

// Slot is where the index of addresses takes a new address. Any write makes it invalid.
type Slot struct {
	path    btree.IndexPath
	keyHash uint32
}

// FindSlot finds the slot for the address of a hint that SeemsNew. It returns false if the table may have that address by now.
func (t *Table) FindSlot(s *Slot, hint Hint) bool {
	k := t.prefetched.index.Pairs[hint.unknown-1]
	s.keyHash = k.KeyHash
	if s.path.Follow(t.addresses, &t.prefetched.index.Ways[hint.unknown-1], k) {
		return s.path.Pair().KeyHash != k.KeyHash
	}
	return !t.addresses.SeekKeyHash(&s.path, k.KeyHash)
}

// AddAt adds the lease for which FindSlot has found a slot.
func (t *Table) AddAt(s *Slot, hint Hint, place uint64, duid []byte, e *record.Entry) {
	t.addresses.InsertFrom(&s.path, btree.PairOf(s.keyHash, place))
	t.addToClient(&hint, place, duid, e)
}
