package rules

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// While an IPv6 source has no recent proof that the cluster has all its leases, ticks walk over all leases again and again. This walk is the patrol. It
// does three tasks for which the table has no index:
//
//   - It extends a lease that is about to become overdue, so that subscribers get the new lifetime before the old one ends.
//   - It ends an overdue lease that a newer lease contradicts, because an overdue lease is only assumed to be in use.
//   - At level 14, it ends a presumed lease (see record.Presumed) as soon as the agent finds that its server does not have it.

const (
	// extendAhead is how many milliseconds before its expiry a lease may be extended. ExtendFrom limits this to a third of the lifetime, because
	// clients normally renew after half of the lifetime.
	extendAhead = 300_000
	// patrolRate is the average number of entries that the patrol reads in a millisecond of cluster time. With ten million entries, a round takes
	// about half of extendAhead.
	patrolRate = 64
	// LookupCost is the cost of one lookup in an index, expressed as the number of entries that a walk reads for the same work.
	LookupCost = 4
)

// ExtendFrom returns the earliest time at which the patrol may extend a lease with this expiry and valid lifetime.
func ExtendFrom(expiry binding.Time, valid uint32) binding.Time {
	return expiry - min(extendAhead, binding.Time(valid)*1000/3)
}

// needsPatrol reports whether IPv6 leases are overdue or extended because of a source, or may become so.
func (r *Rules) needsPatrol(src *source.Source) bool {
	if src.Family != binding.IPv6 || *src.LeasesByGeneration == [256]uint32{} {
		return false
	}
	unproven := src.ProvenUntil() < r.Clock-source.MarkAfter || src.HasLost(r.Clock) || src.LeavesOut(netip.PrefixFrom(netip.IPv6Unspecified(), 0))
	return src.Overdue > 0 || src.Extended > 0 || unproven && r.Sources.Grace > 0
}

// patrolLeases continues the patrol, or begins a round if one is due. It changes about limit leases at most.
func (r *Rules) patrolLeases(limit int, c *Counts) {
	if !r.Patrol.UnderWay() {
		if r.Clock < r.Patrol.Next || !slices.ContainsFunc(r.Sources.All, r.needsPatrol) {
			return
		}
		r.Patrol.Next = r.Clock + binding.Time((r.Table.Sums.Active+r.Table.Sums.Ended)/patrolRate)
	}
	found := patrolFindings{anyOverdue: slices.ContainsFunc(r.Sources.All, func(src *source.Source) bool { return src.Family == binding.IPv6 && src.Overdue > 0 })}
	more := r.Table.Walk(&r.Patrol.At, func(place uint64, rec record.Record, p record.Packed) bool {
		found.work++
		if p.State() == binding.Active && !p.IPv4() {
			r.inspectLease(&found, place, rec, p)
		}
		return len(found.over)+len(found.toggled)+len(found.presumed) < limit && found.work < limit*SweepShare
	})
	if !more {
		r.Patrol.At = record.EntryKey{}
	}
	for _, key := range found.toggled {
		r.toggleExtension(key)
	}
	for _, key := range found.presumed {
		if _, hasEnded := r.EndAt(nil, key, binding.Deleted); hasEnded {
			c.Expired++
		}
	}
	for _, key := range found.over {
		if r.decision().Expire(key) {
			c.Expired++
		}
	}
}

// patrolFindings collects what one step of the patrol will change. The table must not change during a walk.
type patrolFindings struct {
	anyOverdue bool              // whether any IPv6 lease is overdue
	over       []record.EntryKey // overdue leases that must end
	toggled    []record.EntryKey // leases whose extension begins or ends
	presumed   []record.EntryKey // presumed leases that must end, because the agent has not found them at its server
	work       int               // the work done, as a number of entries read
}

// inspectLease checks the active IPv6 lease p, and adds to found the leases that must end or change their extension.
func (r *Rules) inspectLease(found *patrolFindings, place uint64, rec record.Record, p record.Packed) {
	if found.anyOverdue && p.Kind() == binding.PD {
		e := rec.Unpack(p)
		found.work += LookupCost * r.Table.EachPrefixAround(rec.DUID(), &e, func(around table.Stored) {
			if around.Entry.Reprieve() == record.RanOut && around.Entry.LastTransaction < e.LastTransaction {
				found.over = append(found.over, around.Key())
			}
		})
	}
	if p.Reprieved() {
		if e := rec.Unpack(p); r.decision().IsDeleted(&e) {
			found.presumed = append(found.presumed, rec.KeyOf(place, p))
		}
	}
	if r.Clock < ExtendFrom(p.Expiry(), p.Valid()) {
		return
	}
	found.work += LookupCost
	e := rec.Unpack(p)
	if e.Reprieve() == record.RanOut {
		if !r.staysOverdue(place, rec.DUID(), &e) {
			found.over = append(found.over, rec.KeyOf(place, p))
			return
		}
	}
	if r.Clock < e.Expiry() && e.Reprieve() != record.Presumed {
		needsExtension := r.Sources.Grace > 0 && r.lacksProof(&e, r.Clock-source.MarkAfter)
		if needsExtension != (e.Reprieve() == record.Extended) {
			found.toggled = append(found.toggled, rec.KeyOf(place, p))
		}
	}
}

// toggleExtension extends a lease, or removes its extension if it has one. Subscribers are told of an extension, but not of its removal: they get
// the lease's end when it runs out.
func (r *Rules) toggleExtension(key record.EntryKey) {
	switch old, found := r.Table.Get(key); {
	case !found:
	case old.Reprieve() == record.Extended:
		r.Table.Edit(key, (*record.Entry).EndReprieve)
	default:
		e := old
		e.Reprieved, e.Until, e.Change = true, old.Expiry(), r.Table.NextChange(key.Place, r.Clock)
		r.ReplaceVersion(key.Place, key.DUID, old, &e)
	}
}

// isSuperseded reports whether a newer lease shows that the IPv6 lease e is no longer in use. e must have run out. The newer lease is either another
// client's prefix that contains e, or a lease of the same client and identity association.
func (r *Rules) isSuperseded(place uint64, duid []byte, e *record.Entry) (superseded bool) {
	if e.IPv4() {
		return false
	}
	if e.Delegated() {
		r.Table.EachPrefixAround(duid, e, func(around table.Stored) { superseded = superseded || around.Entry.LastTransaction > e.LastTransaction })
	}
	// The IAID 0 may be unknown, and the newer transaction may also have renewed a lease that was left out.
	if a := e.Address(); superseded || e.IAID == 0 || r.Sources.At(e.Source).LeavesOut(a.Prefix()) {
		return superseded
	}
	records := 0
	r.Table.EachRecord(duid, e.Kind, func(at uint64, rec record.Record) bool {
		for x := range rec.All {
			newer := isLeaseOfIA(x, e) && !x.IPv4() && x.LastTransaction() > e.LastTransaction+record.AgeSlack
			superseded = superseded || newer && r.hasWholeTransaction(x) && !r.mayBeOtherDevice(e, record.LinkOf(place), rec.Chain(x), record.LinkOf(at))
		}
		records++
		return !superseded && records < LookupCost // read only a few records, because a client may have thousands of leases
	})
	return superseded
}

// hasWholeTransaction reports whether x's agent has looked since x's last transaction. Then all leases of that transaction have arrived.
func (r *Rules) hasWholeTransaction(x record.Packed) bool {
	a := r.Sources.RunningAgent(x.Source(), x.Generation())
	return a != nil && a.Complete > x.LastTransaction()+record.ExpiryRounding
}
