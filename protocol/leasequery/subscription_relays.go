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

// relaysOfChanges remembers which relay-id the newest changes have. Mostly each relay subscribes to its own clients, so that a hundred
// subscriptions would look up each change in the state, and one would send it. Instead the dispatcher or the first looks it up, and the others skip it.
type relaysOfChanges struct {
	seed  maphash.Seed
	slots atomic.Pointer[[relayChanges]relaySlot] // nil until there is a subscription by relay-id
}

// relaySlot has the hash of a relay-id, and the number of its change XOR that hash. If two changes are written at the same time, the values
// may be of different changes; then the check fails, and a reader finds neither change.
type relaySlot struct{ hash, check atomic.Uint64 }

// place returns where a change belongs. Four that follow each other share a cache line.
func (r *relaysOfChanges) place(change uint64) *relaySlot {
	slots := r.slots.Load()
	return &slots[(change>>2*golden>>32<<2|change&3)%relayChanges]
}

// begin makes room, for subscriptions by relay-id, and returns the hash of the one that is asked for.
func (r *relaysOfChanges) begin(relayID []byte) (hash uint64) {
	if r.slots.Load() == nil {
		r.slots.CompareAndSwap(nil, new([relayChanges]relaySlot))
	}
	return maphash.Bytes(r.seed, relayID)
}

// note remembers the relay-id of a change, if the relay chain of its binding has exactly one. Without a chain the binding may belong to another
// one of its client.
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
