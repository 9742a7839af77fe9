package rules

import (
	"bytes"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
	"github.com/leasehold/leasehold/internal/leaseevent"
)

// store derives the lease of the loaded address from its facts, and writes the lease and the facts to the table. Apart from the shortcuts addIfNew and
// renewPlain, every report changes a lease only through this method.
func (r *Derived) store() Outcome {
	at := &r.at
	answer := r.derive()
	var next record.Entry
	var duid []byte
	for i := range at.facts {
		at.facts[i].IsClaim = false
	}
	if answer.Owner != nil {
		duid = answer.Owner.DUID
		r.buildLease(&next, &answer)
	}
	continues := answer.Owner != nil && at.isOfStoredClient(answer.Owner) && at.Entry.Kind == next.Kind
	isAgreed := continues && at.report != nil && at.report.IsOfClient(answer.Owner) && at.report.IsCopyOf(answer.Version)
	var reason binding.State
	if at.isActive && !continues {
		reason = r.reasonOfEnd(answer.Owner != nil)
	}
	if answer.Owner != nil && r.isPlain(&answer, &next) {
		at.facts.Remove(func(x *copies.Fact) bool { return !x.IsHistory() })
		answer = copies.Answer{}
	} else if answer.Owner != nil {
		next.Replaced = next.Replaced || r.isDeletedAtOne(&answer)
	}
	r.pruneAndStore(answer)
	switch {
	case continues && r.renew(&next):
		return Changed
	case continues && isAgreed:
		return Unchanged
	case continues || (!at.isActive && duid == nil):
		return Ignored
	}
	r.replaceLease(reason, bytes.Clone(duid), &next)
	return Changed
}

// derive returns the lease that follows from the facts of the loaded address. It also counts each new conflict for operators, and emits an event for a new
// conflict between two clients.
func (r *Derived) derive() copies.Answer {
	at := &r.at
	for i := range at.facts {
		x := &at.facts[i]
		isInDoubt := x.Use >= copies.Maybe && (x.Withheld || (!x.Held && (x.Conflict != 0 || x.Use == copies.Maybe)))
		if isInDoubt && r.hasMovedOn(x) {
			x.Settled = true
		}
	}
	answer := at.facts.Derive(at.isIPv4(), r.Clock)
	isNews := answer.Owner != nil && at.report != nil && at.report.IsOfClient(answer.Owner)
	if answer.Owner != nil && answer.Owner.Use == copies.RanOut && !isNews && !at.isOfStoredClient(answer.Owner) {
		answer.Owner.IsAnswer, answer = false, copies.Answer{}
	}
	for i := range at.facts {
		x := &at.facts[i]
		if !x.IsNewConflict || !at.facts.StandsForConflict(x) {
			continue
		}
		if r.Totals.add(x.Conflict); x.Conflict == binding.ClientKind {
			lost := entryOf(&at.address, x)
			r.Emit(leaseevent.Doubt, leaseevent.Conflict, 0, x.DUID, &lost)
		}
	}
	return answer
}

// hasMovedOn reports whether the client of x has since got another lease in place of x. The new lease must be on the same link, and may come from
// any source.
func (r *Derived) hasMovedOn(x *copies.Fact) (has bool) {
	const most = 64 // the maximum number of entries to read, because a client may have thousands
	a, read := &r.at.address, 0
	old := entryOf(a, x)
	if !old.IPv4() && old.IAID == 0 { // a feeder that knows no IAIDs sends 0, so a newer lease may be of another identity association
		return false
	}
	home := r.ChooseLink(&old, x.DUID)
	// ChooseLink may have created the link. The deferred Release removes it again if no lease is on it.
	r.Links.Acquire(home)
	defer r.Links.Release(home)
	r.Table.EachRecord(x.DUID, old.Kind, func(place uint64, rec record.Record) bool {
		for e := range rec.All {
			// Do not count entries of other kinds. Whether EachRecord passes them depends on how the client's entries are split into records, and the
			// result must not depend on that.
			if e.Kind() != old.Kind {
				continue
			}
			if read++; has || read > most {
				return false
			}
			isNewer := isLeaseOfIA(e, &old) && e.IPv4() == old.IPv4() && e.LastTransaction() > x.At+record.ExpiryRounding && !e.Holds(a)
			isSameDevice := isNewer && !r.mayBeOtherDevice(&old, home, rec.Chain(e), record.LinkOf(place))
			has = isSameDevice && (!old.IPv4() || bytes.Equal(record.Lease4(nil, rec.Unpack(e).Options).ClientID, record.Lease4(nil, old.Options).ClientID))
		}
		return true
	})
	return has
}

// buildLease sets e to the lease that relays get for the answer a. It adds a claim to e for each other server that has reported the lease and has not
// ended it.
func (r *Derived) buildLease(e *record.Entry, a *copies.Answer) {
	at, owner := &r.at, a.Owner
	*e = entryOf(&at.address, a.Version)
	e.Source, e.Generation, e.LinkName, e.Replaced, owner.IsClaim = owner.Server.Source, owner.Generation, owner.LinkName, owner.Replaced, owner.IsListed
	// If the owner's fact has no generation or has ended, no resync may end this lease. So use the shared generation, which belongs to no single agent.
	if !owner.IsListed || owner.End != copies.NoEnd {
		e.Generation, owner.IsClaim = r.Sources.At(e.Source).SharedGeneration(), false
		r.servers.ForgetOrigins()
	}
	r.setPort(e, a)
	if at.isOfStoredClient(owner) {
		keepTimes(e, &at.Entry, owner.Server.HasPartner || !owner.Held || at.report == nil)
	}
	if len(at.facts) == 1 {
		return
	}
	own := e.OwnerClaim()
	e.OtherClaims = record.Claim{Further: r.further[:0]}
	// Each server gets at most one claim, from its first fact that fits. If a server's data went back, that fact is the version that the server has lost.
	for i := range at.facts {
		x := &at.facts[i]
		if !x.IsListed || x.Use == copies.Gone || x.End != copies.NoEnd || !x.IsOfClient(owner) || r.hasClaim(x.Server, owner) {
			continue
		}
		claim := record.Claim{Source: x.Server.Source, Generation: x.Generation, LinkName: x.LinkName}
		if claim.SetExpiry(x.Expiry()); isVersionOf(x, e) {
			claim.SetSecondsAfter(&own, min(int64(int32(x.Stamp-e.Stamp)), 0))
		}
		if x.IsClaim = len(e.OtherClaims.Further) < len(r.further); x.IsClaim {
			e.OtherClaims.Add(claim, e.Source)
		}
	}
}

func (r *Derived) hasClaim(s *copies.Server, owner *copies.Fact) bool {
	for i := range r.at.facts {
		if x := &r.at.facts[i]; x.Server == s && (x.IsClaim || x == owner) {
			return true
		}
	}
	return false
}

// setPort copies the relay data of the answer to the lease e. The relay data may come from an older report (a.Port) than the lifetimes (a.Version).
// Many reports have no option 82: a unicast renewal bypasses the relay, and the partner of a dhcpd never gets the option.
func (r *Derived) setPort(e *record.Entry, a *copies.Answer) {
	port := a.Port
	switch {
	case port == nil || port == a.Version:
	case !e.IPv4():
		if e.Chain = port.Chain; port.Server.Source == e.Source {
			e.LinkName = port.LinkName
		}
	default:
		if l := record.Lease4(port.DUID, e.Options); !bytes.Equal(l.RelayAgentInfo, port.Port) {
			l.RelayAgentInfo = port.Port
			r.options = l.AppendOptions(r.options[:0])
			e.Options = r.options
		}
		if port.Stamp != e.Stamp {
			e.Preferred = uint32(max(port.At/1000, 1))
		}
	}
}

// keepTimes gives the new version e the transaction time of the stored lease "old", if both describe the same transaction.
//
// If isMonotone is true, e also gets that time when its own time is earlier, because a router ignores a lease that is older than the one it has. The
// lifetime of e is then shortened, so that its expiry stays about the same.
func keepTimes(e, old *record.Entry, isMonotone bool) {
	isSame := e.Stamp == old.Stamp && e.Valid == old.Valid
	switch later := e.LastTransaction - old.LastTransaction; {
	case isSame && later < record.ExpiryRounding:
		e.LastTransaction = old.LastTransaction
	case isMonotone && later < 0:
		if e.Valid != binding.Infinity && later < -record.ExpiryRounding {
			e.Valid = uint32(max(e.Expiry()-old.LastTransaction+999, 1000) / 1000)
			if !e.IPv4() {
				e.Preferred = min(e.Preferred, e.Valid)
			}
		}
		e.LastTransaction = old.LastTransaction
	}
}

// isVersionOf reports whether a claim in the lease e is enough to rebuild the times of the fact x. That is the case if x has the same lifetime as e, and is
// from the same or an earlier transaction.
func isVersionOf(x *copies.Fact, e *record.Entry) bool {
	later := binding.Time(int32(x.Stamp-e.Stamp)) * 1000
	if x.Stamp == e.Stamp || e.Valid == binding.Infinity {
		return x.Stamp == e.Stamp && x.Valid == e.Valid
	}
	return later < 0 && IsNear(binding.Time(x.Valid)*1000, binding.Time(e.Valid)*1000, record.ExpiryRounding) && IsNear(x.At, e.LastTransaction+later, record.AgeSlack)
}

// isPlain reports whether the facts of the address need not be stored, because expandLease can rebuild them from the lease e and its claims. It ignores
// history facts (see copies.Fact.IsHistory), which can be stored beside the lease.
func (r *Derived) isPlain(a *copies.Answer, e *record.Entry) bool {
	isOwnersPort := func(x copies.Fact) bool { return x.Server == a.Owner.Server && bytes.Equal(x.Port, a.Port.Port) }
	if e.IPv4() && a.Port != nil && !slices.ContainsFunc(r.at.facts, isOwnersPort) { // only a partner reported the port, and e cannot record that
		return false
	}
	for i := range r.at.facts {
		x := &r.at.facts[i]
		if x.IsHistory() {
			continue
		}
		isAtPort := !x.HasPort || (a.Port != nil && bytes.Equal(x.Port, a.Port.Port))
		if x.End != copies.NoEnd || x.Passed || x.Shadowed || !isAtPort || !x.IsOfClient(a.Owner) {
			return false
		}
		if x.Renewed && !x.Held { // this fact only remembers the port, which e has too
			continue
		}
		if !x.IsClaim || !isVersionOf(x, e) || !IsNear(x.At, x.LastTransaction, record.AgeSlack) || (x.Replaced && x != a.Owner) {
			return false
		}
		if origin := r.servers.Of(x.Server.Source, x.Generation); origin.Server != x.Server || origin.IsLost == x.Held {
			return false
		}
	}
	return true
}

// isDeletedAtOne reports whether some server has deleted the lease after the owner last reported it. Such a deletion may mean that the client has released
// the lease.
func (r *Derived) isDeletedAtOne(a *copies.Answer) bool {
	for i := range r.at.facts {
		x := &r.at.facts[i]
		isOfVersion := !x.HasLease() || x.Stamp == a.Version.Stamp
		isConfirmedSince := x.Seen < a.Owner.Seen && a.Owner.Stamp == a.Version.Stamp
		if x.End >= copies.Deleted && !x.Held && !x.Renewed && x.IsOfClient(a.Owner) && isOfVersion && !isConfirmedSince {
			return true
		}
	}
	return false
}

func (r *Derived) pruneAndStore(a copies.Answer) {
	at := &r.at
	if at.stored == nil && len(at.facts) == 0 {
		return
	}
	for i := range at.facts {
		x := &at.facts[i]
		if !x.Held && (x.Use == copies.Gone || x.End != copies.NoEnd) {
			x.IsListed = false
		}
	}
	due := at.facts.Prune(a, r.Clock, func(lost *copies.Fact) {
		if at.isIPv4() && lost.Expiry() > r.Clock {
			r.Sources.DoubtUntil(r.Sources.At(lost.Server.Source), lost.Expiry())
		}
	})
	r.storeFacts(at.facts, due)
}

// storeFacts replaces the stored facts of the loaded address by the given facts. The parameter "due" is the time at which Tidy must check them again.
func (r *Derived) storeFacts(all copies.Facts, due binding.Time) {
	at := &r.at
	r.count(at.counted, -1)
	r.count(appendCounted(at.counted[:0], all), 1)
	key := table.FactsKey{Concern: all.Concern(), Address: at.address}
	if at.stored != nil && (len(all) == 0 || key.Concern != at.concern) {
		r.Table.DropFacts(&table.FactsKey{Concern: at.concern, Address: at.address})
	}
	r.encoded = r.codec.Append(r.encoded[:0], all)
	isUnchanged := key.Concern == at.concern && record.ClampTime(due) == at.due && bytes.Equal(r.encoded, at.stored)
	if len(all) > 0 && !isUnchanged {
		r.Table.PutFacts(&key, r.encoded, due)
	}
}

func (r *Derived) count(generations []generation, n int32) {
	for _, g := range generations {
		r.Sources.At(g.source).LeasesByGeneration[g.number] += uint32(n)
	}
}
