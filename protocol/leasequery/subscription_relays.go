package leasequery

import (
	"hash/maphash"
	"sync/atomic"

	"github.com/leasehold/leasehold/fsm/binding"
)

// relayChanges is how many changes relaysOfChanges remembers: those of many seconds. They need 4 MiB.
const relayChanges = 1 << 18

// golden is a factor that spreads numbers which are close to each other.
const golden = 0x9E3779B97F4A7C15

// relaysOfChanges is a cache of the relay-ids of the newest changes. With it, a subscription by relay-id skips the changes of other relays without
// reading their clients.
type relaysOfChanges struct {
	seed  maphash.Seed
	slots atomic.Pointer[[relayChanges]relaySlot] // nil until there is a subscription by relay-id
}

// relaySlot has the hash of the relay-id of one change. It needs no lock: check is the change number XOR the hash, so a reader notices a half-written
// slot.
type relaySlot struct{ hash, check atomic.Uint64 }

// place returns the slot of a change. Four consecutive changes share a line of the processor's cache.
func (r *relaysOfChanges) place(change uint64) *relaySlot {
	slots := r.slots.Load()
	return &slots[(change>>2*golden>>32<<2|change&3)%relayChanges]
}

// begin allocates the cache at the first call, and returns the hash of a relay-id.
func (r *relaysOfChanges) begin(relayID []byte) (hash uint64) {
	if r.slots.Load() == nil {
		r.slots.CompareAndSwap(nil, new([relayChanges]relaySlot))
	}
	return maphash.Bytes(r.seed, relayID)
}

// note stores the relay-id of a changed entry, if its relay chain has exactly one. An entry without a chain is not stored, because it may be sent
// with any chain of its client.
func (r *relaysOfChanges) note(e *binding.Entry) {
	var id []byte
	for v := range e.Chain.RelayIDs {
		if id != nil {
			return
		}
		id = v
	}
	if id == nil {
		return
	}
	hash, slot := maphash.Bytes(r.seed, id), r.place(e.Change)
	slot.hash.Store(hash)
	slot.check.Store(e.Change ^ hash)
}

// isOfOther reports whether the change is known to have another relay-id than the one with the hash.
func (r *relaysOfChanges) isOfOther(change, hash uint64) bool {
	slot := r.place(change)
	has := slot.hash.Load()
	return has != hash && slot.check.Load()^has == change
}
