package rules

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// Derived is the Decision that is used from format level 15 on. It keeps facts, which record what each server has reported about an address, and derives
// the lease from them.
//
// Each change of an address has the same three steps: load the facts (facts_load.go), change them (this file), and store them together with the lease that
// package copies derives (facts_store.go).
type Derived struct {
	*Rules
	Review table.FactsKey // the address after which reviewUnsettled continues
	Totals Totals

	HasNoShortcut bool // turns off the shortcuts addIfNew and renewPlain; only tests set it

	servers source.Servers
	at      site
	codec   copies.Codec

	// These buffers are reused, so that applying a report allocates no memory.
	encoded []byte
	options []byte
	further [record.MaxAgents * record.FurtherOctets]byte
}

// reviewAfterLook is the maximum number of addresses whose lease reviewUnsettled derives again for one log entry.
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
		e.Preferred = 0 // IPv4 has no preferred lifetime, and uses this field for Entry.Option82Time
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
	// ChooseLink may have created a link for this lease. The deferred Release removes that link again if no lease is stored on it.
	r.Links.Acquire(record.LinkOf(place))
	defer r.Links.Release(record.LinkOf(place))
	if isFound {
		at.setHandle(b.DUID)
	} else {
		r.findEntry()
	}
	report := r.factOf(reporter.Server, b.DUID, &e)
	switch {
	case report.HasPort || !at.mayGiveRelays(b.DUID):
	case r.KeepsRelays(b.DUID, &e, record.LinkOf(place), &at.Entry, r.presentLink()):
		report.Chain = at.Entry.Chain
	default: // the lease does not inherit the stored relays, so its empty relay chain counts as its port
		report.HasPort = true
	}
	r.loadFacts()
	if e.IPv4() && !report.HasPort {
		r.recallPort(&report)
	}
	if reporter.IsListing && by.Resync != nil && by.Resync.All { // the running resync replaces all earlier reports of the source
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

// presentLink returns the link that the stored entry belongs on now. An end stays at its place when links change, so its place may show a former link.
func (r *Derived) presentLink() binding.LinkID {
	if r.at.isActive {
		return record.LinkOf(r.at.Place)
	}
	return r.peekLink(&r.at.Entry, r.at.DUID)
}

// recallPort recovers option 82 for a reported IPv4 renewal that has none. If the renewal is reported late, the stored lease has already expired, and only
// its end still has the option. recallPort then adds a fact with the port from that end.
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

// addIfNew is a shortcut that stores the lease e of a new address without making facts. If the store may already know the address, addIfNew changes
// nothing and returns false.
//
// The shortcut must store exactly what the normal path stores. The reason is that the table's pages differ between nodes, so one node may take the
// shortcut for a report while another node does not.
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

// adopt assigns to the reporter's server those facts of its source that belong to no agent, such as the facts from a command. Otherwise no report would
// ever end these leases.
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

// noteRepeated finds the earlier version of the reported lease e, and passes both versions to source.Reporter.NoteRepeated. That method compares them to
// detect whether the server has lost data.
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
		by.NoteFound(&at.Entry, e) // also check the stored lease, which the server's partner may have lost
	}
}

// EndReported applies a report that a client no longer has a lease.
func (r *Derived) EndReported(by *source.Reporter, c *binding.Change) Outcome {
	b, a := &c.Binding, record.AddressOf(c.Binding.Key())
	reporter, at := r.servers.Reporter(by), r.load(&a)
	at.by, at.end = by, c
	r.adopt(by, reporter.Server)
	end := copies.Fact{Kind: b.Kind, DUID: b.DUID, IAID: b.IAID, Stamp: b.Stamp, Reason: c.Reason, EndAt: record.ClampTime(b.LastTransaction), Delay: c.Delay}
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

// mayMeanStored reports whether a reported end that names no client applies to the stored lease. Call it only if the reporting server has no copy of a
// lease for the address.
func (r *Derived) mayMeanStored(by *copies.Reporter) bool {
	e := &r.at.Entry
	return by.Server.Apart <= e.LastTransaction && (!e.IPv4() || e.Source == by.Server.Source)
}

// Expire handles a stored lease that has run out, by removing the facts that have run out with it. It reports whether the client has lost the lease. The
// client keeps the lease if another server has a copy that lasts longer.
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

// MarkReplaced records that the client of the lease has got another lease in its place. The marked lease ends if the running resync does not list it.
func (r *Derived) MarkReplaced(key record.EntryKey) {
	r.changeLease(nil, key, func(x *copies.Fact) { x.Replaced = x.Replaced || x.IsAnswer })
}

// EndReplaced ends a lease because its client has got another lease in its place. It ends the lease only at those servers of the reporter's source that no
// longer have it.
func (r *Derived) EndReplaced(by *source.Reporter, key record.EntryKey) {
	r.changeLease(by, key, func(x *copies.Fact) {
		if !x.Held && x.Server.Source == by.Number {
			x.EndReplaced(r.Clock)
		}
	})
}

// changeLease finds the active lease with this key, calls the function "change" for each fact of that lease's client, and stores the result.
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

// SettleDue handles a presumed lease that is left from level 14: one server has deleted the lease, and the partner may still have it. SettleDue keeps such
// a lease, so that the next resync of the partner's agent decides whether it ends. For any other lease, it does nothing.
func (r *Derived) SettleDue(key record.EntryKey, old *record.Entry) (isSettled, hasEnded bool) {
	if old.Reprieve() != record.Presumed {
		return false, false
	}
	r.Table.Edit(key, (*record.Entry).EndReprieve)
	return true, false
}

// IsDeleted always returns false. From level 15 on, deletions are recorded in the facts, so the caller need not check for them.
func (r *Derived) IsDeleted(*record.Entry) bool { return false }

// Tidy removes the facts that are no longer needed, from at most "limit" addresses. It reports whether more addresses have such facts.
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

// reviewUnsettled derives the lease again for the addresses whose answer may change when an agent checks its server, or when a server goes into
// maintenance. It handles at most reviewAfterLook addresses, and the next call continues with the rest.
func (r *Derived) reviewUnsettled() {
	for n := 0; n < reviewAfterLook && r.Table.NextFacts(&r.Review, copies.Differing); n++ {
		r.load(&r.Review.Address)
		r.store()
	}
}

// TakeOver converts the state of level 14. It is called once, when the log reaches format level 15.
//
// The contests, which are level 14's list of IPv4 leases that lost a conflict, become facts at once. A stored lease is turned into facts only when its
// address is next loaded. TakeOver also asks the agents for resyncs, which bring the copies that level 14 did not keep.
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
