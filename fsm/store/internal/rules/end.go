package rules

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
)

// This file decides when a lease expires. It also stores every end of a lease, whatever the cause. Whether a report or a sweep ends a lease is decided
// elsewhere, behind the interface Decision.

// EndMoved replaces the lease "old" by an end with the state Moved, so that the relays of its former link or port learn of the move. The caller must then
// store the new version of the lease.
func (r *Rules) EndMoved(place uint64, duid []byte, old *record.Entry) {
	r.StoreInferredEnd(nil, place, duid, old, binding.Moved)
}

// staysOverdue reports whether the lease e, which has run out, must be kept as overdue. That is the case if its client may have renewed it, and no newer
// lease contradicts it.
func (r *Rules) staysOverdue(place uint64, duid []byte, e *record.Entry) bool {
	return r.isOverdue(e) && !r.isSuperseded(place, duid, e)
}

// endIfDue handles a lease that is due for a check, usually because it has run out. It either ends the lease, or keeps the lease and sets the time of the
// next check. It returns true if it has ended the lease.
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

// EndAt ends the lease with this key, if the lease is still active. It returns the lease as it was before, and whether it has ended the lease.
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
	// Record which server last reported the lease. The end of a move does not need that, because no later report is compared with it.
	if reason != binding.Moved {
		end.SetEnder(r.Sources.At(old.Source).ServerOf(old.Generation))
	}
	// Here, old.Replaced means that the owner has only inherited the lease from a server that deleted it. So it is unknown which server last reported the
	// lease.
	if reason == binding.Reassigned && old.Replaced {
		end.SetEnder(source.UnknownServer)
	}
	r.StoreEnd(by, place, duid, old, &end)
}

// StoreEnd replaces the active lease "old" by its end. The end is stored so that subscribers can read it. At level 14, the stored end also prevents a late
// report from bringing the lease back.
func (r *Rules) StoreEnd(by *source.Reporter, place uint64, duid []byte, old, end *record.Entry) {
	r.emitEnd(by, place, duid, old, end.State)
	end.Change = r.Table.NextChange(place, r.Clock)
	end.EndReprieve()
	// If the lease ends before its expiry, keep the end for longer. A subscriber that reconnects may still have the lease's route.
	if !end.Moved() && old.Expiry() > r.Clock {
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
