package leasequery

import (
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// History is a State whose changes can be followed, for subscriptions (RFC 7653). Its View is also a binding.History.
type History interface {
	State
	// Latest returns the newest state that this node has applied, without a proof that it is up to date. The caller releases it.
	Latest() binding.History
	// Feed returns the changes as this node applies them.
	Feed() binding.Feed
	// Fresh returns the age of the newest proof that this node had everything committed; false when there was none yet.
	Fresh() (age time.Duration, ok bool)
}

// defaultStaleness is how old the newest proof may be while subscriptions run, unless Config.MaxStaleness is set.
const defaultStaleness = 10 * time.Second

// stale reports whether this node can no longer prove that what it sends to subscribers is up to date. It may be cut off from the cluster,
// and then subscribers would trust its idle messages forever.
//
// While a subscription catches up, the age of the proof does not matter. What it must send was proven when it was accepted, and nobody trusts
// its base times yet. If it ended, the requestor would have to begin again from its old base time (RFC 7653 8.4.1), here or elsewhere. After
// an overload a hundred subscribers catch up at once, which itself may delay the proofs: they would never get to the end.
func (e *Engine) stale(h History, catchingUp bool) bool {
	bound := e.config.MaxStaleness
	if bound <= 0 {
		bound = defaultStaleness
	}
	age, ok := h.Fresh()
	return !ok || age > bound && !catchingUp
}

// Newest returns the newest state that this node has, for an answer whose own view has become old. The caller releases it. ok is false if
// the state has no history, or the newest proof that this node is up to date is older than Config.MaxStaleness.
func (e *Engine) Newest() (_ binding.View, ok bool) {
	h, ok := e.state.(History)
	if !ok || e.stale(h, false) {
		return nil, false
	}
	return h.Latest(), true
}

// clockOf is the closed time of the newest state that this node has, for the base times of answers and subscriptions.
func clockOf(h History) binding.Time {
	v := h.Latest()
	defer v.Release()
	return v.Clock()
}

// clock is clockOf for a message that is made without a view. It returns false when this node does not know the time: its state has no
// history, or nothing was applied yet.
func (e *Engine) clock() (at binding.Time, ok bool) {
	h, ok := e.state.(History)
	if !ok {
		return 0, false
	}
	at = clockOf(h)
	return at, at != 0
}

// Changed returns a channel that is closed when the next change has been applied on this node. One goroutine can watch it for many
// subscriptions, which find out what has changed at their next call of Next. It is nil when there is no history.
func (e *Engine) Changed() <-chan struct{} {
	if h, ok := e.state.(History); ok {
		return h.Feed().Changed()
	}
	return nil
}
