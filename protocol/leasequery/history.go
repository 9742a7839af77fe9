package leasequery

import (
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// History is a State that also provides a stream of changes. Subscriptions (RFC 7653) need this stream. The View method of a History
// returns views that implement binding.History.
type History interface {
	State
	// Latest returns a view of the newest state that this node has applied. It does not check that the node is up to date. The caller must
	// release the view.
	Latest() binding.History
	// Feed returns the stream of changes that this node applies.
	Feed() binding.Feed
	// Fresh returns the time since this node last proved that it was up to date, which means that it had all committed log entries. ok is false
	// if the node has never proved that.
	Fresh() (age time.Duration, ok bool)
}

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
	age, ok := e.history.Fresh()
	if !ok {
		return true
	}
	return !catchingUp && (age > bound || e.source.IsAlone())
}

// Newest returns a view of this node's newest state. Use it when the view of a running answer has become old. The caller must release the
// returned view. ok is false if the state does not implement History, or if the node has not proved within Config.MaxStaleness that it is
// up to date.
func (e *Engine) Newest() (_ binding.View, ok bool) {
	h := e.history
	if h == nil || e.isStale(false) {
		return nil, false
	}
	return h.Latest(), true
}

// clockOf returns the Clock of this node's newest state, for the base times of answers and subscriptions.
func clockOf(h History) binding.Time {
	v := h.Latest()
	defer v.Release()
	return v.Clock()
}

// readBaseTime returns the base time for a query that is refused without a view. ok is false if the state does not implement History, or has not
// applied any log entry yet.
func (e *Engine) readBaseTime() (at binding.Time, ok bool) {
	if e.history == nil {
		return 0, false
	}
	at = clockOf(e.history)
	return at, at != 0
}

// Changed returns a channel that is closed when this node has applied the next change. One goroutine can wait on the channel and then wake
// many subscriptions. Each subscription finds the changes when its Next method is called. The channel is nil if the state does not
// implement History.
func (e *Engine) Changed() <-chan struct{} {
	if e.history != nil {
		return e.history.Feed().Changed()
	}
	return nil
}
