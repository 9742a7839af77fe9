// Package leaseview has what the engines for DHCPv6 and DHCPv4 share when they read a view. binding.View is released, so it cannot get more
// methods. Of looks for the further ones once, where a view is taken.
package leaseview

import (
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// View is a binding.View with the further methods of the store's view.
type View interface {
	binding.View
	pinCounter
	keptCounter
	reselecter
	addressFetcher
	endSelecter
	watcher
}

// Each method has its own interface, because the view of another program may have only some of them.
type (
	pinCounter interface {
		// Pinned returns how many octets of old state stay in memory only because of this view.
		Pinned() int64
	}
	keptCounter interface {
		// Kept returns how many octets of old state stay in memory because of this view and all newer ones.
		Kept() int64
	}
	reselecter interface {
		// Reselect is like Select, but reuses the memory of old, a cursor that the caller has finished with.
		Reselect(old binding.Cursor, q binding.Query) binding.Cursor
	}
	addressFetcher interface {
		// FetchAddresses brings the bindings of the addresses into the processor's caches.
		FetchAddresses(addresses []netip.Addr)
	}
	endSelecter interface {
		// SelectEnded appends to dst the links that have an ended binding with this link-address in its relay chain.
		SelectEnded(dst []binding.LinkID, linkAddress netip.Addr) []binding.LinkID
	}
	watcher interface {
		// IsWatched reports whether Unwatched would find nothing for any link.
		IsWatched(now binding.Time) bool
		// Unwatched returns an IPv6 source that no agent watches, and that may have leases on the links, or "". Nil stands for all links.
		Unwatched(links []binding.LinkID, now binding.Time) string
	}
)

// Of returns v as a View. If v lacks a method, the result has a stand-in for it.
func Of(v binding.View) View {
	if whole, ok := v.(View); ok {
		return whole
	}
	c := &completed{View: v, standIn: standIn{v}}
	c.pinCounter = find[pinCounter](v, &c.standIn)
	c.keptCounter = find[keptCounter](v, &c.standIn)
	c.reselecter = find[reselecter](v, &c.standIn)
	c.addressFetcher = find[addressFetcher](v, &c.standIn)
	c.endSelecter = find[endSelecter](v, &c.standIn)
	c.watcher = find[watcher](v, &c.standIn)
	return c
}

// completed is a view with stand-ins.
type completed struct {
	binding.View
	pinCounter
	keptCounter
	reselecter
	addressFetcher
	endSelecter
	watcher
	standIn standIn
}

// find returns v if it has the method of the interface T, and otherwise the stand-in.
func find[T any](v binding.View, standIn T) T {
	if found, ok := v.(T); ok {
		return found
	}
	return standIn
}

// standIn has the simplest correct form of each further method.
type standIn struct{ binding.View }

func (standIn) Pinned() int64                                                   { return 0 }
func (standIn) Kept() int64                                                     { return 0 }
func (s standIn) Reselect(_ binding.Cursor, q binding.Query) binding.Cursor     { return s.Select(q) }
func (standIn) FetchAddresses([]netip.Addr)                                     {}
func (standIn) SelectEnded(dst []binding.LinkID, _ netip.Addr) []binding.LinkID { return dst }
func (standIn) IsWatched(binding.Time) bool                                     { return true }
func (standIn) Unwatched([]binding.LinkID, binding.Time) string                 { return "" }

// FreshFor is how long, in milliseconds, an answer uses only its own view. Nearly all answers are complete by then. A later message about a lease
// that has run out needs the newest state.
const FreshFor = 1000

// SecondsSince returns the whole seconds from t to now, at least 0. Answers give the time of the last transaction in this form.
func SecondsSince(t, now binding.Time) uint32 {
	return uint32(min(max(0, (now-t)/1000), math.MaxUint32))
}

// Pinned returns v.Pinned(), or 0 if v is nil.
func Pinned(v View) int64 {
	if v == nil {
		return 0
	}
	return v.Pinned()
}

// Kept returns v.Kept(), or 0 if v is nil.
func Kept(v View) int64 {
	if v == nil {
		return 0
	}
	return v.Kept()
}
