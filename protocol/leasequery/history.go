package leasequery

import (
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/proof"
)

// defaultStaleness is the default of Config.MaxStaleness.
const defaultStaleness = 10 * time.Second

// isStale reports whether the node's state may be too old to use. This is the case if the node is cut off from the cluster. It is also the case if
// the node has not proved within Config.MaxStaleness that it is up to date.
//
// If catchingUp is true, the node is stale only if it has never proved that it is up to date. There are two reasons. First, a requestor does not
// rely on the base times while its subscription catches up. Second, ending the subscription would force the requestor to start again
// (RFC 7653 8.4.1). After an overload, the requestor might then never finish catching up.
func (e *Engine) isStale(catchingUp bool) bool {
	bound := e.config.MaxStaleness
	if bound <= 0 {
		bound = defaultStaleness
	}
	age, ok := e.state.Fresh()
	if !ok {
		return true
	}
	return !catchingUp && (age > bound || partial.IsAlone(e.state))
}

// Newest returns a view of this node's newest state. Use it when the view of a running answer has become old. The caller must release the
// returned view. ok is false if the node has not proved within Config.MaxStaleness that it is up to date.
func (e *Engine) Newest() (_ proof.View, ok bool) {
	if e.isStale(false) {
		return nil, false
	}
	return e.state.Latest(), true
}

// clockOf returns the Clock of this node's newest state, for the base times of answers and subscriptions.
func clockOf(s State) binding.Time {
	v := s.Latest()
	defer v.Release()
	return v.Clock()
}

// readBaseTime returns the base time from this node's newest state. A refusal uses it if the query has no view of its own. ok is false if the node has not
// applied any log entry yet.
func (e *Engine) readBaseTime() (at binding.Time, ok bool) {
	at = clockOf(e.state)
	return at, at != 0
}

// Changed returns a channel that is closed when this node has applied the next change. One goroutine can wait on the channel and then wake
// many subscriptions. Each subscription finds the changes when its Next method is called.
func (e *Engine) Changed() <-chan struct{} { return e.state.Feed().Changed() }
