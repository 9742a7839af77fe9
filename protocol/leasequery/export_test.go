package leasequery

import "github.com/leasehold/leasehold/fsm/binding"

// RecallAtOnce sets how many marks of the past are found by one walk, so that few clients have many stretches, and has what was found be
// kept for whoever comes later.
func (e *Engine) RecallAtOnce(n int) {
	e.past.size = n
	e.past.enter()
}

// ReadWhole sets how many entries a client may have that the subscription always reads whole.
func (s *Subscription) ReadWhole(n int) { s.excerpt.wholeUpTo = n }

// LeftOut is how many entries of a client the subscription has left out when it read one whole the last time.
func (s *Subscription) LeftOut() int { return max(0, s.excerpt.size-len(s.excerpt.Entries)) }

// LookAtAll has a subscription by relay-id look at every change itself.
func (s *Subscription) LookAtAll() { s.relay = 0 }

// Skips is how many changes of the newest state the subscription knows to be another relay's without a look.
func (s *Subscription) Skips() (n int) {
	if s.relay == 0 {
		return 0
	}
	v := s.engine.state.Latest()
	defer v.Release()
	for _, m := range v.Oldest(0, make([]binding.Mark, 0, 1000)) {
		if s.engine.relays.isOfOther(m.Change, s.relay) {
			n++
		}
	}
	return n
}

// ShareNothing has a subscription make every message itself.
func (s *Subscription) ShareNothing() { s.sharing = sharing{} }

// Copied reports whether the subscription has ever sent client data that another one has made.
func (s *Subscription) Copied() bool { return cap(s.sharing.copied) > 0 }
