package table

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

const (
	// crowd is how many entries an address must have before the table caches its holder. Only addresses that often change their client have so
	// many.
	crowd = 16
	// maxCrowded is the maximum number of addresses in that cache.
	maxCrowded = 1 << 16
)

// holder points to the relevant entry of an address that many clients had: the active entry (change 0), or the newest end. If duid is nil,
// the entry must be searched for.
type holder struct {
	place  uint64
	duid   []byte
	change uint64
}

// holders caches the result of Table.FindAddress for crowded addresses, by hash. Every hit is verified, and a lookup also works without the
// cache. So it is not part of a snapshot, and may differ between nodes.
type holders map[uint32]holder

// noteAdded updates the cache after an entry was added to the store.
func (h holders) noteAdded(keyHash uint32, place uint64, duid []byte, e *record.Entry) {
	if _, ok := h[keyHash]; !ok || e.Moved() {
		return // a moved entry does not show who has the address
	}
	at := holder{place: place, duid: bytes.Clone(duid)}
	if e.Ended() {
		at.change = e.Change // ends are made in the order of their change numbers
	}
	h[keyHash] = at
}

// noteRemoved updates the cache after an entry was removed from the store.
func (h holders) noteRemoved(keyHash uint32, place uint64, duid []byte, e *record.Entry) {
	at, ok := h[keyHash]
	if !ok || at.place != place || !bytes.Equal(at.duid, duid) {
		return
	}
	if e.Ended() == (at.change != 0) && (at.change == 0 || at.change == e.Change) {
		h[keyHash] = holder{}
	}
}

// noteFound caches the result k of a search, if the search was successful (ok) and the address has many entries.
func (h holders) noteFound(keyHash uint32, many bool, k *Stored, ok bool) {
	if !ok || !many {
		delete(h, keyHash)
		return
	}
	if len(h) >= maxCrowded {
		clear(h)
	}
	at := holder{place: k.Place, duid: k.DUID}
	if k.Entry.Ended() {
		at.change = k.Entry.Change
	}
	h[keyHash] = at
}
