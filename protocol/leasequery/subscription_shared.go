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

// sharedMessages has the client data of the newest changes. Subscriptions with the same query and rights are woken together, and mostly
// get the same view. The first of them reads the client and makes the data, and the others copy it.
type sharedMessages struct {
	slots atomic.Pointer[[sharedSlots]sharedSlot] // nil until a subscription can share
}

// sharedKey has all that the client data of a change depends on.
type sharedKey struct {
	kind           unique.Handle[string] // stands for the query and the rights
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

// sharing is a subscription's part in sharedMessages.
type sharing struct {
	kind   unique.Handle[string]
	offset uint64 // a hash of kind, so that kinds use different slots for one change; 0 if the subscription shares nothing
	makes  bool   // whether others can use the message that is about to be made
	copied []byte // the client data of the next message, if another subscription has made it
}

// beginSharing lets the subscription share messages with others that have the same query and rights. One with a link-address or a restriction
// shares nothing, because few others are like it.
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

// lockSlot returns the locked slot for a change, and the key of the subscription's message about it.
func (s *Subscription) lockSlot(change uint64) (*sharedSlot, sharedKey) {
	slot := &s.engine.shared.slots.Load()[(change+s.sharing.offset)*golden>>32%sharedSlots]
	slot.mu.Lock()
	return slot, sharedKey{s.sharing.kind, change, s.view.Change(), s.clock}
}

// reportOrCopy copies the client data for a change from another subscription, if that has made it, and otherwise calls reportChange. It returns how
// many bindings are to be sent.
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

// appendClient appends the client data for the change that reportOrCopy has found, to a message that begins at dst[start].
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

// share offers the client data for the change s.mark to other subscriptions.
func (s *Subscription) share(data []byte, bindings int) {
	if s.sharing.makes && !s.isMidClient && len(data) <= sharedOctets {
		slot, key := s.lockSlot(s.mark.Change)
		slot.key, slot.data = key, append(slot.data[:0], data...)
		slot.baseTime, slot.bindings = s.messages.baseTime, bindings
		slot.mu.Unlock()
	}
	s.sharing.makes = false
}
