package storetest

import (
	"slices"

	"github.com/leasehold/leasehold/internal/leaseevent"
)

// EventsAfter returns the events after a position, except the events that only say when a source or a lease was not watched.
func EventsAfter(log *leaseevent.Log, at leaseevent.Position) []leaseevent.Event {
	events, _ := log.All.After(at)
	return slices.DeleteFunc(events, func(e leaseevent.Event) bool { return e.Kind == leaseevent.Unseen })
}
