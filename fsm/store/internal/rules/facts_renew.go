package rules

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// Nearly all reports renew or repeat a plain lease: a lease on which all servers agree, so that its facts are not stored. This file has a shortcut that
// applies such reports without making facts. The shortcut must give the same result as the normal path, and package histories tests that.

// renewPlain tries to apply the report e to the stored lease at the handle h, without making facts. If isDone is false, the caller must take the normal
// path.
func (r *Derived) renewPlain(by *source.Reporter, reporter *copies.Reporter, h *table.Handle, duid []byte, e *record.Entry) (o Outcome, isDone bool) {
	old := h.Entry()
	isPlain := !old.Reprieved && !old.Replaced && len(old.OtherClaims.Further) == 0 && !by.Sweeping
	isSameLease := old.Source == e.Source && SameIA(&old, e) && old.Valid == e.Valid && old.Preferred == e.Preferred && e.Valid != binding.Infinity
	hasSameData := bytes.Equal(old.Chain, e.Chain) && bytes.Equal(old.LinkName, e.LinkName) && bytes.Equal(old.Options, e.Options)
	if !isPlain || !isSameLease || !hasSameData || !r.findOwnCopy(by, reporter, &old, e) {
		return o, false
	}
	if e.Stamp == old.Stamp {
		e.LastTransaction = old.LastTransaction
		if old.Generation != e.Generation {
			r.Table.SetGeneration(h, e.Generation)
			r.Table.ReplaceClaims(h, duid, &old, e.OtherClaims)
		}
		return Unchanged, true
	}
	e.Change = r.Table.NextChange(h.Place(), r.Clock)
	r.EmitChange(by, h.Place(), duid, &old, e)
	r.Table.RenewInPlace(h, duid, &old, e)
	return Changed, true
}

// findOwnCopy reports whether the shortcut can apply the report e to the stored lease "old". That is possible only if the reporting server has a copy of
// that lease, and e repeats or renews the copy. Both the stamps and the transaction times are compared.
//
// If it returns true, findOwnCopy has also added the partner's claim to e, and has passed the server's earlier version to source.Reporter.NoteRepeated if
// the source needs it.
func (r *Derived) findOwnCopy(by *source.Reporter, reporter *copies.Reporter, old, e *record.Entry) bool {
	later := int64(int32(e.Stamp - old.Stamp))
	isInOrder := later >= 0 && IsNear(e.LastTransaction, old.LastTransaction+binding.Time(later)*1000, 1000)
	hasTrueTime := IsNear(binding.Time(e.Stamp)*1000, e.LastTransaction, record.ExpiryRounding) || !reporter.Server.Runs
	if !isInOrder || !hasTrueTime || later == 1 || e.Expiry() <= r.Clock || (by.Resync != nil && by.Resync.All) {
		return false
	}
	owner := old.OwnerClaim()
	own, other := owner, old.OtherClaims
	origin := r.servers.Of(own.Source, own.Generation)
	if other.Source != 0 {
		partner := r.servers.Of(other.Source, other.Generation)
		isPair := other.Source == own.Source && partner.Server.Runs && origin.Server.Runs && partner.Server != origin.Server
		isRunning := other.SecondsAfter(&owner) <= 0 && other.Expiry() > r.Clock+record.AgeSlack
		if !isPair || !isRunning || partner.IsLost || origin.IsLost {
			return false
		}
		if partner.Server == reporter.Server {
			own, other, origin = other, own, partner
		}
	}
	if origin.Server != reporter.Server || origin.IsLost || own.SecondsAfter(&owner) == -1 {
		return false
	}
	if other.Source != 0 {
		if e.Stamp == old.Stamp {
			e.LastTransaction = old.LastTransaction
		}
		next := e.OwnerClaim()
		other.SetSecondsAfter(&next, other.SecondsAfter(&owner)-later)
		e.OtherClaims = other
	}
	if by.WatchesRepeats() {
		copied := *old
		behind := own.SecondsAfter(&owner)
		copied.Generation, copied.Stamp, copied.OtherClaims = own.Generation, old.Stamp+uint32(behind), record.Claim{}
		copied.LastTransaction += binding.Time(behind) * 1000
		by.NoteRepeated(&copied, e)
	}
	if reporter.IsListing {
		by.NoteSigns(reporter.Server.Agent, copies.Signs{Kept: true})
	}
	return true
}
