package leasequery

import (
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"unique"

	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	sharedSlots  = 1 << 12
	sharedOctets = 1 << 10 // longer client data is not shared
)

// sharedMessages caches the encoded client data of recent changes. Subscriptions with the same query and rights are woken together, and usually get
// the same view. The first subscription reads the client and encodes the data. The other subscriptions copy the data from this cache.
type sharedMessages struct {
	slots atomic.Pointer[[sharedSlots]sharedSlot] // nil until a subscription can share
}

// sharedKey is the key of the cache sharedMessages. It contains every value that affects the client data of a change.
type sharedKey struct {
	kind           unique.Handle[string] // identifies the query and the requestor's rights
	change, newest uint64                // newest and clock identify the view
	clock          binding.Time
}

type sharedSlot struct {
	mu       sync.Mutex
	key      sharedKey
	data     []byte // OPTION_CLIENT_DATA; empty if the change needs no message
	baseTime binding.Time
	bindings int
}

// sharing holds the state that one subscription needs to use the cache sharedMessages.
type sharing struct {
	kind   unique.Handle[string]
	offset uint64 // a hash of kind, so that different kinds use different slots for the same change; 0 if sharing is off
	makes  bool   // whether other subscriptions can use the client data that this subscription encodes next
	copied []byte // the client data of the next message, if another subscription has made it
}

// beginSharing lets the subscription share client data with other subscriptions that have the same query and rights. Sharing stays off for a
// subscription with a link-address or a restriction, because few other subscriptions would need the same data.
func (s *Subscription) beginSharing() {
	f, o := &s.filter, &s.encoder.options
	if s.links.address.IsValid() || f.restrictor.applies {
		return
	}
	if shared := &s.engine.shared; shared.slots.Load() == nil {
		shared.slots.CompareAndSwap(nil, new([sharedSlots]sharedSlot))
	}
	kind := fmt.Sprint(f.sought.By, f.sought.Value, f.address, o.requested, o.hidden, o.relayData)
	s.sharing = sharing{kind: unique.Make(kind), offset: maphash.String(s.engine.relays.seed, kind) | 1}
}

// lockSlot locks and returns the cache slot for a change. It also returns this subscription's cache key for the change. The caller must unlock the
// slot.
func (s *Subscription) lockSlot(change uint64) (*sharedSlot, sharedKey) {
	slot := &s.engine.shared.slots.Load()[(change+s.sharing.offset)*golden>>32%sharedSlots]
	slot.mu.Lock()
	return slot, sharedKey{s.sharing.kind, change, s.view.Change(), s.clock}
}

// reportOrCopy prepares the client data for the change m. If another subscription has already encoded the data, reportOrCopy copies the data from
// the shared cache. Otherwise it calls reportChange. It returns the number of bindings to send.
func (s *Subscription) reportOrCopy(m binding.Mark) (bindings int) {
	shares := s.sharing.offset != 0 && !s.catchingUp
	if s.sharing.makes = false; shares {
		slot, key := s.lockSlot(m.Change)
		has := slot.key == key
		if has && slot.bindings > 0 {
			s.sharing.copied, bindings = append(s.sharing.copied[:0], slot.data...), slot.bindings
			s.messages.setBaseTime(slot.baseTime)
			s.last.endsUpTo = 0
		}
		if slot.mu.Unlock(); has {
			return bindings
		}
	}
	s.client.Entries = s.client.Entries[:0]
	found := s.reportChange(m)
	// What is sent about ends depends on what the subscription has sent before.
	entries := s.client.Entries
	s.sharing.makes = shares && m.Place != s.excerpt.place &&
		!slices.ContainsFunc(entries, func(e binding.Entry) bool { return e.State != binding.Active && e.Change >= m.Change })
	if !found {
		s.share(nil, 0)
		return 0
	}
	return len(s.reporter.report.chosen)
}

// appendClient appends the OPTION_CLIENT_DATA for the current change to dst. The message begins at dst[start]. If reportOrCopy has copied the data
// from another subscription, appendClient uses the copy. Otherwise it encodes the report, and offers the result to other subscriptions.
func (s *Subscription) appendClient(dst []byte, start int) []byte {
	if copied := s.sharing.copied; len(copied) > 0 {
		s.sharing.copied = copied[:0]
		return append(dst, copied...)
	}
	from := len(dst)
	dst = s.encoder.appendClientData(dst, start, s.filter.now)
	if s.isMidClient = s.encoder.hasRest(); s.isMidClient {
		s.last.written = s.encoder.lastWritten()
	}
	s.share(dst[from:], len(s.reporter.report.chosen))
	return dst
}

// share stores the client data for the change s.mark in the shared cache, if other subscriptions can use the data.
func (s *Subscription) share(data []byte, bindings int) {
	if s.sharing.makes && !s.isMidClient && len(data) <= sharedOctets {
		slot, key := s.lockSlot(s.mark.Change)
		slot.key, slot.data = key, append(slot.data[:0], data...)
		slot.baseTime, slot.bindings = s.messages.baseTime, bindings
		slot.mu.Unlock()
	}
	s.sharing.makes = false
}
