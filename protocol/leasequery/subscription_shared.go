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
	sharedOctets = 1 << 10 // of the client data in a slot, at most
)

// sharedMessages has the client data of the newest changes. Subscriptions with the same query and rights are woken together, and mostly
// get the same view. The first of them reads the client and makes the data, and the others copy it.
type sharedMessages struct {
	slots atomic.Pointer[[sharedSlots]sharedSlot] // nil until a subscription can share
}

// sharedKey has all that the client data of a change depends on.
type sharedKey struct {
	kind           unique.Handle[string] // see beginSharing
	change, newest uint64                // newest and clock identify the view
	clock          binding.Time
}

type sharedSlot struct {
	mu       sync.Mutex
	key      sharedKey
	data     []byte // OPTION_CLIENT_DATA; empty if the change needs no message
	baseAt   binding.Time
	bindings int
}

// sharing is a subscription's part in sharedMessages.
type sharing struct {
	kind   unique.Handle[string]
	offset uint64 // a hash of kind, so that kinds use different slots for one change; 0 if the subscription shares nothing
	makes  bool   // whether others can use the message that is about to be made
	copied []byte // the client data of the next message, if another subscription has made it
}

// beginSharing finds the kind of a subscription. Those with a link-address or a restriction share nothing: few have the same.
func (s *Subscription) beginSharing() {
	a := &s.answer
	if s.linkAddress.IsValid() || a.restrictor != nil {
		return
	}
	if shared := &a.engine.shared; shared.slots.Load() == nil {
		shared.slots.CompareAndSwap(nil, new([sharedSlots]sharedSlot))
	}
	kind := fmt.Sprint(a.selection.By, a.selection.Value, a.around, a.requested, a.hidden, a.relayData)
	s.sharing = sharing{kind: unique.Make(kind), offset: maphash.String(a.engine.relays.seed, kind) | 1}
}

// slotOf returns the locked slot for a change, and the key of the subscription's message about it.
func (s *Subscription) slotOf(change uint64) (*sharedSlot, sharedKey) {
	slot := &s.answer.engine.shared.slots.Load()[(change+s.sharing.offset)*golden>>32%sharedSlots]
	slot.mu.Lock()
	return slot, sharedKey{s.sharing.kind, change, s.view.Change(), s.clock}
}

// examineShared is examine, but takes the result of another subscription if there is one. It returns how many bindings are to be sent.
func (s *Subscription) examineShared(m binding.Mark) (bindings int) {
	a, shares := &s.answer, s.sharing.offset != 0 && !s.catchingUp
	if s.sharing.makes = false; shares {
		slot, key := s.slotOf(m.Change)
		has := slot.key == key
		if has && slot.bindings > 0 {
			s.sharing.copied, bindings = append(s.sharing.copied[:0], slot.data...), slot.bindings
			a.baseAt, s.last.ends = slot.baseAt, 0
		}
		if slot.mu.Unlock(); has {
			return bindings
		}
	}
	a.current.client.Entries = a.current.client.Entries[:0]
	found := s.examine(m)
	// What is sent about ends depends on what the subscription has sent before.
	entries := a.current.client.Entries
	s.sharing.makes = shares && m.Place != s.excerpt.place &&
		!slices.ContainsFunc(entries, func(e binding.Entry) bool { return e.State != binding.Active && e.Change >= m.Change })
	if !found {
		s.share(nil, 0)
		return 0
	}
	return len(a.current.shown)
}

// appendClient appends the client data for the change that examineShared has found, to a message that begins at dst[start].
func (s *Subscription) appendClient(dst []byte, start int) []byte {
	if copied := s.sharing.copied; len(copied) > 0 {
		s.sharing.copied = copied[:0]
		return append(dst, copied...)
	}
	from := len(dst)
	dst = s.answer.tell(dst, start)
	s.share(dst[from:], len(s.answer.current.shown))
	return dst
}

// share offers the client data for the change s.mark to other subscriptions.
func (s *Subscription) share(data []byte, bindings int) {
	if s.sharing.makes && !s.answer.pending && len(data) <= sharedOctets {
		slot, key := s.slotOf(s.mark.Change)
		slot.key, slot.data, slot.baseAt, slot.bindings = key, append(slot.data[:0], data...), s.answer.baseAt, bindings
		slot.mu.Unlock()
	}
	s.sharing.makes = false
}
