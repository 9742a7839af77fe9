package rules

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// A Decision says when a lease ends by a report or a sweep. This file says when a lease ends by the clock. It also stores the ends of both kinds.

// EndMoved stores an end for the lease's former link or relays, so that those relays learn of the move. The caller stores the lease again.
func (r *Rules) EndMoved(place uint64, duid []byte, old *record.Entry) {
	r.StoreInferredEnd(nil, place, duid, old, binding.Moved)
}

// staysOverdue reports whether a lease that has run out may have been renewed, and no newer lease contradicts it.
func (r *Rules) staysOverdue(place uint64, duid []byte, e *record.Entry) bool {
	return r.isOverdue(e) && !r.isSuperseded(place, duid, e)
}

// endIfDue ends a lease that is due, or sets when it is checked again. It returns true if it has ended the lease.
func (r *Rules) endIfDue(key record.EntryKey) bool {
	old, found := r.Table.Get(key)
	if !found || old.Ended() {
		return false
	}
	if isSettled, hasEnded := r.decision().SettleDue(key, &old); isSettled {
		return hasEnded
	}
	if r.staysOverdue(key.Place, key.DUID, &old) {
		r.keepOverdue(key, old)
		return false
	}
	return r.decision().Expire(key)
}

// EndAt ends the lease with this key, if it is still active, and returns it.
func (r *Rules) EndAt(by *source.Reporter, key record.EntryKey, reason binding.State) (old record.Entry, ended bool) {
	old, found := r.Table.Get(key)
	if !found || old.Ended() {
		return old, false
	}
	r.StoreInferredEnd(by, key.Place, key.DUID, &old, reason)
	r.MovePrefixesWithAddress(key.DUID, &old)
	return old, true
}

// StoreInferredEnd stores an end that the client did not cause by a message, such as an expiry. The entry passed as old must be a copy of the lease,
// and must not point into the table.
func (r *Rules) StoreInferredEnd(by *source.Reporter, place uint64, duid []byte, old *record.Entry, reason binding.State) {
	end := *old
	end.State = reason
	end.Inferred = true
	if reason != binding.Moved { // later reports are never compared with the end of a move
		end.SetEnder(r.Sources.At(old.Source).ServerOf(old.Generation))
	}
	if reason == binding.Reassigned && old.Replaced { // the owner has only inherited it
		end.SetEnder(source.UnknownServer)
	}
	r.StoreEnd(by, place, duid, old, &end)
}

// StoreEnd replaces an active lease by its end. The end is kept so that subscribers can read it. At level 14 it also keeps a late report from
// bringing the lease back.
func (r *Rules) StoreEnd(by *source.Reporter, place uint64, duid []byte, old, end *record.Entry) {
	r.emitEnd(by, place, duid, old, end.State)
	end.Change = r.Table.NextChange(place, r.Clock)
	end.EndReprieve()
	if !end.Moved() && old.Expiry() > r.Clock { // a returning subscriber may still have the lease's route
		end.Until = record.ClampTime(min(old.Expiry(), r.Clock+record.KeepEarlyEndFor))
	}
	end.KeptForRelays = !end.Moved() && len(end.Chain) > 0
	r.Table.ReplaceByEnd(place, duid, old, end)
}

// ReplaceVersion replaces the stored version of a lease by e. If e came through other relays, it also stores an end for the former relays.
func (r *Rules) ReplaceVersion(place uint64, duid []byte, old record.Entry, e *record.Entry) {
	r.Links.Acquire(record.LinkOf(place))
	if o := old.Order(); bytes.Equal(old.Chain, e.Chain) {
		r.Table.Drop(place, duid, &o)
	} else {
		r.EndMoved(place, duid, &old)
	}
	r.Table.Insert(place, duid, e)
	if len(old.Chain) == 0 || len(e.Chain) == 0 {
		r.MovePrefixesWithAddress(duid, &old)
		r.MovePrefixesWithAddress(duid, e)
	}
	r.Links.Release(record.LinkOf(place))
}
