package rules

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// Derived is the Decision from format level 15 on. Each change of an address has the same three steps: load its facts (facts_load.go), change
// them (this file), and store them with the answer that package copies derives (facts_store.go).
type Derived struct {
	*Rules
	Review table.FactsKey // how far the review after looks has come
	Totals Totals

	HasNoShortcut bool // only tests set it: see addIfNew and renewPlain

	servers source.Servers
	at      site
	codec   copies.Codec

	// Buffers, so that a report allocates nothing.
	encoded []byte
	options []byte
	further [record.MaxAgents * record.FurtherOctets]byte
}

// reviewAfterLook is how many unsettled addresses are derived again for one log entry with looks.
const reviewAfterLook = 1024

// ApplyLease applies a report that a client has a lease.
func (r *Derived) ApplyLease(by *source.Reporter, b *binding.Binding, hint table.Hint) Outcome {
	a := record.AddressOf(b.Key())
	e := record.Entry{
		Kind: b.Kind, Bits: a.Bits, Generation: by.Generation, Octets: a.Octets, Source: by.Number, IAID: b.IAID,
		Preferred: b.Preferred, Valid: b.Valid, Stamp: b.Stamp, LastTransaction: record.ClampTime(b.LastTransaction),
		Chain: b.Chain, LinkName: b.LinkName, Options: b.Options,
	}
	if e.IPv4() {
		e.Preferred = 0 // see Option82Time
		by.Trust.NoteLeaseTime(e.Valid)
	}
	place := r.Table.HintedPlace(hint)
	if place == 0 {
		place = r.Table.PlaceOn(r.ChooseLink(&e, b.DUID), b.DUID)
	}
	reporter, at := r.servers.Reporter(by), &r.at
	if hint.SeemsNew() && !r.HasNoShortcut && r.addIfNew(by, &reporter, hint, place, b.DUID, &e) {
		return Changed
	}
	isFound := r.Table.FindActive(&at.handle, hint, place, b.DUID, &a)
	if isFound && !r.HasNoShortcut && !r.Table.HasFacts(&a, copies.History) {
		if o, isDone := r.renewPlain(by, &reporter, &at.handle, b.DUID, &e); isDone {
			return o
		}
	}
	r.begin(&a).by = by
	r.Links.Acquire(record.LinkOf(place)) // Release removes a made-up link that stays unused
	defer r.Links.Release(record.LinkOf(place))
	if isFound {
		at.setHandle(b.DUID)
	} else {
		r.findEntry()
	}
	report := r.factOf(reporter.Server, b.DUID, &e)
	switch {
	case report.HasPort || !at.mayGiveRelays(b.DUID):
	case r.KeepsRelays(b.DUID, &e, record.LinkOf(place), &at.Entry, record.LinkOf(at.Place)):
		report.Chain = at.Entry.Chain
	default: // the client has left its relays
		report.HasPort = true
	}
	r.loadFacts()
	if e.IPv4() && !report.HasPort {
		r.recallPort(&report)
	}
	if reporter.IsListing && by.Resync != nil && by.Resync.All { // this resync replaces all earlier reports
		at.facts.Remove(func(x *copies.Fact) bool { return x.Server.Source == by.Number && by.OverridesFact(x) })
	}
	r.adopt(by, reporter.Server)
	at.facts.InferStamp(&report)
	e.Stamp = report.Stamp
	r.noteRepeated(by, &report, &e)
	if signs := at.facts.NoteLease(&reporter, &report, e.IPv4(), r.Clock); reporter.IsListing {
		by.NoteSigns(reporter.Server.Agent, signs)
		if signs.Undone {
			isAtPartner := func(x copies.Fact) bool { return x.Held && x.Server != reporter.Server }
			r.Sources.NoteUndoneLease(by, &e, slices.ContainsFunc(at.facts, isAtPartner))
		}
	}
	at.report, at.reported, at.reportedPlace = &at.reported, report, place
	return r.store()
}

// recallPort adds the port of an IPv4 lease that has expired only because the report of its renewal comes late.
func (r *Derived) recallPort(report *copies.Fact) {
	at, end := &r.at, &r.at.Entry
	if !at.isFound || end.State != binding.Expired || !end.LastsUntil(report.LastTransaction) {
		return
	}
	if x := r.factOf(report.Server, at.DUID, end); x.HasPort && x.IsOfClient(report) {
		x.Renewed = true
		at.facts = append(at.facts, x)
	}
}

// addIfNew is the shortcut for an address that the store does not know. If the address may be known, it changes nothing and returns false. Nodes may
// differ in whether they use the shortcut, because their pages differ. So it must store exactly what the normal path stores.
func (r *Derived) addIfNew(by *source.Reporter, reporter *copies.Reporter, hint table.Hint, place uint64, duid []byte, e *record.Entry) bool {
	var slot table.Slot
	stamp := e.Stamp
	if stamp == 0 {
		stamp = uint32(e.LastTransaction / 1000)
	}
	isDatedByStamp := reporter.LacksAge(e.LastTransaction, r.Clock) && !IsNear(binding.Time(stamp)*1000, e.LastTransaction, record.ExpiryRounding)
	isKnown := r.Table.HasFacts(new(e.Address()), copies.Concerns) || !r.Table.FindSlot(&slot, hint)
	if isKnown || isDatedByStamp || r.servers.Of(e.Source, e.Generation).IsLost {
		return false
	}
	e.Stamp, e.Change = stamp, r.Table.NextChange(place, r.Clock)
	r.Table.AddAt(&slot, hint, place, duid, e)
	r.EmitBegin(place, duid, e)
	r.MovePrefixesWithAddress(duid, e)
	r.ReplaceMissing(by, record.LinkOf(place), duid, e)
	return true
}

// adopt gives the reporter's server those facts of its source that belong to no running agent. Nobody else would ever end these leases.
func (r *Derived) adopt(by *source.Reporter, server *copies.Server) {
	all := &r.at.facts
	for i := range *all {
		x := &(*all)[i]
		isOrphan := x.Server.Agent == "" || (server.Runs && !x.Server.Runs)
		if isOrphan && x.Server.Source == by.Number && x.End != copies.Released {
			x.Server = server
		}
	}
}

// noteRepeated tells the source which earlier lease the report e repeats. That shows whether its server has lost data.
func (r *Derived) noteRepeated(by *source.Reporter, report *copies.Fact, e *record.Entry) {
	at := &r.at
	if !at.isActive || !by.WatchesRepeats() {
		return
	}
	var earlier *copies.Fact
	for i := range at.facts {
		x := &at.facts[i]
		isCandidate := x.IsListed && x.Server.Source == by.Number && x.IsOfClient(report)
		isOwn := x.Server == report.Server
		if isCandidate && (earlier == nil || (isOwn && (earlier.Server != x.Server || x.At > earlier.At))) {
			earlier = x
		}
	}
	if earlier != nil {
		old := entryOf(&at.address, earlier)
		old.Change = at.Entry.Change
		by.NoteRepeated(&old, e)
		by.NoteFound(&at.Entry, e) // the server's partner may have lost the lease
	}
}

// EndReported applies a report that a client no longer has a lease.
func (r *Derived) EndReported(by *source.Reporter, c *binding.Change) Outcome {
	b, a := &c.Binding, record.AddressOf(c.Binding.Key())
	reporter, at := r.servers.Reporter(by), r.load(&a)
	at.by, at.end = by, c
	r.adopt(by, reporter.Server)
	end := copies.Fact{Kind: b.Kind, DUID: b.DUID, IAID: b.IAID, Stamp: b.Stamp, Reason: c.Reason, EndAt: record.ClampTime(b.LastTransaction)}
	if r.tellsClientIDs(by.Number) {
		end.ClientID = c.ClientID
	}
	holds := func(x copies.Fact) bool { return x.Server == reporter.Server && x.Held }
	if len(end.DUID) == 0 && at.isActive && !slices.ContainsFunc(at.facts, holds) && r.mayMeanStored(&reporter) {
		end.DUID, end.IAID = at.DUID, at.Entry.IAID
	}
	isOlderExpiry := c.Reason == binding.Expired && reporter.Server.HasPartner && at.isActive && end.EndAt < at.Entry.Expiry()-record.HalfSecond
	if !isOlderExpiry {
		at.facts.NoteEnd(&reporter, &end, r.Clock)
	}
	if r.store() == Changed {
		return Changed
	}
	return Ignored
}

// mayMeanStored reports whether an end without a client applies to the stored lease. It is called if the reporter's server holds no copy.
func (r *Derived) mayMeanStored(by *copies.Reporter) bool {
	e := &r.at.Entry
	return by.Server.Apart <= e.LastTransaction && (!e.IPv4() || e.Source == by.Server.Source)
}

// Expire removes the facts that have run out with the stored lease. Another server's copy may last longer.
func (r *Derived) Expire(key record.EntryKey) bool {
	at := r.loadKey(key)
	if at == nil {
		return false
	}
	at.hasExpired = true
	at.facts.Remove(func(x *copies.Fact) bool {
		return at.isOfStoredClient(x) && x.HasLease() && (!x.Held || x.Expiry()-record.ExpiryRounding <= at.Entry.Expiry())
	})
	r.store()
	return at.hasEnded
}

// MarkReplaced marks a lease, so that it ends if the running resync lacks it.
func (r *Derived) MarkReplaced(key record.EntryKey) {
	r.changeLease(nil, key, func(x *copies.Fact) { x.Replaced = x.Replaced || x.IsAnswer })
}

// EndReplaced ends a lease at the servers that lack it, because the client has got another lease.
func (r *Derived) EndReplaced(by *source.Reporter, key record.EntryKey) {
	r.changeLease(by, key, func(x *copies.Fact) {
		if !x.Held && x.Server.Source == by.Number {
			x.EndReplaced(r.Clock)
		}
	})
}

// changeLease calls change for each fact of a stored lease's client.
func (r *Derived) changeLease(by *source.Reporter, key record.EntryKey, change func(*copies.Fact)) {
	at := r.loadKey(key)
	if at == nil {
		return
	}
	at.by = by
	for i := range at.facts {
		if x := &at.facts[i]; at.isOfStoredClient(x) {
			change(x)
		}
	}
	r.store()
}

// SettleDue keeps a lease that level 14 has only presumed to be at a server. The agent's next resync decides whether the lease ends.
func (r *Derived) SettleDue(key record.EntryKey, old *record.Entry) (isSettled, hasEnded bool) {
	if old.Reprieve() != record.Presumed {
		return false, false
	}
	r.Table.Edit(key, (*record.Entry).EndReprieve)
	return true, false
}

// IsDeleted returns false: the facts say which leases are deleted.
func (r *Derived) IsDeleted(*record.Entry) bool { return false }

// Tidy removes facts that are no longer needed. It reports whether more are due.
func (r *Derived) Tidy(limit int) (more bool) {
	for ; ; limit-- {
		a, isDue := r.Table.NextDueFacts(r.Clock)
		if !isDue || limit <= 0 {
			return isDue
		}
		r.load(&a)
		r.store()
	}
}

// reviewUnsettled derives again those answers that looks may have changed. If there are many, each call continues where the last call stopped.
func (r *Derived) reviewUnsettled() {
	for n := 0; n < reviewAfterLook && r.Table.NextFacts(&r.Review, copies.Differing); n++ {
		r.load(&r.Review.Address)
		r.store()
	}
}

// TakeOver is called once, when the log reaches format level 15. The contests become facts at once. A lease becomes facts when it is next touched.
// New resyncs bring the leases that level 14 has not kept.
func (r *Derived) TakeOver() {
	r.servers.Reset()
	for _, contest := range r.Sources.TakeContests(&r.servers) {
		at := r.load(&contest.Address)
		if at.isActive {
			contest.At = min(contest.At, at.Entry.LastTransaction-1)
		}
		at.facts = append(at.facts, contest.Fact)
		r.store()
	}
	r.Sources.AskForResyncs()
}
