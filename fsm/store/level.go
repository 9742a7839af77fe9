package store

import "github.com/leasehold/leasehold/fsm/internal/level"

// SetLevel makes the store apply changes by the rules of a format level from now on. A level below the active one changes nothing.
func (s *Store) SetLevel(number uint32) { s.turnOn(func(l *level.Switches) { l.Raise(number) }) }

// turnOn calls change to turn switches on, and then adapts the state to the new rules.
func (s *Store) turnOn(change func(*level.Switches)) {
	s.begin(0, 0)
	defer s.mu.Unlock()
	before, now := s.context.Level, &s.context.Level
	change(now)
	if now.LinkByEvidence {
		s.context.Links.PreferProof()
	}
	if now.ResyncsPerSession && !before.ResyncsPerSession {
		s.sources.BeginSessions()
	}
	if now.BoundedWork {
		s.context.Links.DeferMoves()
	}
	if now.Proofs && !before.Proofs {
		s.sources.BeginProofs()
	}
}

// KeepLastTransaction enables the rule of format level 3. The rule concerns bindings that end without a report from a source, for example
// by expiry. Such a binding keeps the time of the client's last transaction. Without the rule, that time is replaced by the time at which
// the binding ended.
//
// Deprecated: use SetLevel(3), which also switches on the rules of the levels below.
func (s *Store) KeepLastTransaction() {
	s.turnOn(func(l *level.Switches) { l.EndKeepsLastTransaction = true })
}

// ReviveSwept enables the rule of format level 4: any source may report a swept lease again, and the lease becomes active. Without this
// rule, a report from another source is ignored if the report is older than the sweep.
//
// Deprecated: use SetLevel(4), which also switches on the rules of the levels below.
func (s *Store) ReviveSwept() { s.turnOn(func(l *level.Switches) { l.SweptLeaseMayReturn = true }) }

// TakeExpiryForSilence enables the rules of format level 5. An expiry does not count as a transaction of the client, even if a source
// reports the expiry. A reported expiry ends a lease only if the reporting source owns the lease. Reports of other sources are compared
// with the client's last transaction, not with the time of the expiry. Also, a binding is not moved to another link if a sweep is about to
// end the binding: the sweep may already have finished that link, and would miss the binding.
//
// Deprecated: use SetLevel(5), which also switches on the rules of the levels below.
func (s *Store) TakeExpiryForSilence() {
	s.turnOn(func(l *level.Switches) { l.ExpiryIsNoTransaction = true })
}

// JudgeSilence enables a rule of format level 6: a resync ends an unlisted lease only if the DHCP server is known to have removed the
// lease. Without this rule, a resync ends every unlisted lease.
//
// Deprecated: use SetLevel(6), which also switches on the rules of the levels below.
func (s *Store) JudgeSilence() { s.turnOn(func(l *level.Switches) { l.ResyncsPerSession = true }) }

// PreferProof enables a rule of format level 6 for choosing the link of a lease. The lease's address, relay and pool take precedence over
// the link name that the source sends (see link.Table.Home). Maintain moves the stored bindings to their new links, a part at a time.
//
// Deprecated: use SetLevel(6), which also switches on the rules of the levels below.
func (s *Store) PreferProof() { s.turnOn(func(l *level.Switches) { l.LinkByEvidence = true }) }
