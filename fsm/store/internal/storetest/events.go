package storetest

import (
	"slices"

	"github.com/leasehold/leasehold/internal/leaseevent"
)

// EventsAfter returns the events after a position, without those that only say when nobody saw a source or a lease.
func EventsAfter(log *leaseevent.Log, at leaseevent.Position) []leaseevent.Event {
	events, _ := log.All.After(at)
	return slices.DeleteFunc(events, func(e leaseevent.Event) bool { return e.Kind == leaseevent.Unseen })
}
