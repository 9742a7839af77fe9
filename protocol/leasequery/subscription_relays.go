package leasequery

import (
	"hash/maphash"
	"sync/atomic"

	"github.com/leasehold/leasehold/fsm/binding"
)

// relayChanges is the number of changes that the cache relaysOfChanges can hold. This is enough for many seconds of changes, and takes 4 MiB.
const relayChanges = 1 << 18

// golden is the multiplier for Fibonacci hashing. It spreads consecutive numbers over the slots of a table.
const golden = 0x9E3779B97F4A7C15

// relaysOfChanges caches the relay-id of each recent change. A subscription by relay-id uses the cache to skip the changes of other relays, without
// reading the changed clients.
type relaysOfChanges struct {
	seed  maphash.Seed
	slots atomic.Pointer[[relayChanges]relaySlot] // nil until there is a subscription by relay-id
}

// relaySlot stores the hash of the relay-id of one change. It also stores a checksum: the change number XOR the hash. The slot needs no lock,
// because a reader can use the checksum to detect a half-written slot.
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

// note stores the relay-id of a changed entry in the cache. It does so only if the entry's relay chain has exactly one relay-id. An entry without a
// chain is not stored, because such an entry may be sent with any chain of its client.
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

// isOfOther reports whether a change belongs to a different relay than the caller wants. hash is the hash of the wanted relay-id. The result is
// false if the change is not in the cache.
func (r *relaysOfChanges) isOfOther(change, hash uint64) bool {
	slot := r.place(change)
	has := slot.hash.Load()
	return has != hash && slot.check.Load()^has == change
}
