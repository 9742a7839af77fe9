package rules

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// site is the working state for the one address that is being changed: its facts, its entry in the table, and the cause of the change.
type site struct {
	address record.Address
	// Facts that expandLease has made point into the table's memory. If hasHandle is set, Entry points into that memory too.
	facts copies.Facts

	table.Stored // the active lease of the address, or its newest end if it has no active lease
	isFound      bool
	isActive     bool
	handle       table.Handle
	hasHandle    bool

	stored  []byte // a copy of the address's stored facts, in encoded form; nil if there are none
	concern copies.Concern
	due     binding.Time
	buffer  []byte
	counted []generation // the generations in whose LeasesByGeneration counters the stored facts are included

	// The following fields describe what has caused the change.
	by            *source.Reporter
	report        *copies.Fact
	reported      copies.Fact
	reportedPlace uint64
	end           *binding.Change
	hasExpired    bool
	isForgotten   bool // an operator's request has removed the fact of the server that owns the lease

	hasEnded bool // the change has ended the stored lease; the method store sets this field
}

type generation struct {
	source uint16
	number uint8
}

// begin resets r.at for a change of the address a, and returns it. It fetches the stored facts of a, but does not decode them yet.
func (r *Derived) begin(a *record.Address) *site {
	at := &r.at
	at.address, at.facts, at.counted = *a, at.facts[:0], at.counted[:0]
	at.isFound, at.isActive, at.hasHandle, at.hasExpired, at.isForgotten, at.hasEnded = false, false, false, false, false, false
	at.by, at.report, at.end = nil, nil, nil
	if at.concern, at.stored, at.due = r.Table.FindFacts(a); at.stored != nil {
		at.buffer = append(at.buffer[:0], at.stored...)
		at.stored = at.buffer
	}
	return at
}

// load starts a change of the address a: it fills r.at with the address's entry and facts, and returns r.at.
func (r *Derived) load(a *record.Address) *site {
	at := r.begin(a)
	r.findEntry()
	r.loadFacts()
	return at
}

// loadKey is like load, but takes the key of an active lease instead of an address. It returns nil if no active lease has that key.
func (r *Derived) loadKey(key record.EntryKey) *site {
	at := r.begin(&record.Address{Octets: key.Order.Octets, Bits: key.Order.Bits, Delegated: key.Order.Kind == binding.PD})
	if !r.Table.FindActive(&at.handle, table.Hint{}, key.Place, key.DUID, &at.address) {
		return nil
	}
	at.setHandle(key.DUID)
	r.loadFacts()
	return at
}

func (r *Derived) findEntry() {
	at := &r.at
	at.Stored, at.isFound = r.Table.FindAddress(&at.address)
	at.isActive = at.isFound && !at.Entry.Ended()
}

func (at *site) setHandle(duid []byte) {
	at.Place, at.DUID, at.Entry = at.handle.Place(), duid, at.handle.Entry()
	at.isFound, at.isActive, at.hasHandle = true, true, true
}

func (at *site) isIPv4() bool { return at.address.Bits == record.IPv4Bits && !at.address.Delegated }

func (at *site) mayGiveRelays(duid []byte) bool {
	return at.isFound && len(at.Entry.Chain) > 0 && bytes.Equal(at.DUID, duid)
}

// isOfStoredClient reports whether x is a fact of the client that has the active lease.
func (at *site) isOfStoredClient(x *copies.Fact) bool {
	e := &at.Entry
	if !at.isActive || x.IAID != e.IAID || !bytes.Equal(x.DUID, at.DUID) {
		return false
	}
	return len(x.ClientID) == 0 || !record.HaveOtherClientIDs(at.DUID, e.Options, x.Options)
}

// loadFacts reads the facts of the address into r.at.facts. It then updates them with what resyncs have shown since the facts were stored.
func (r *Derived) loadFacts() {
	at := &r.at
	switch {
	case at.stored != nil:
		at.facts, _ = r.codec.Read(at.facts, at.stored, &r.servers) // Read cannot fail: the store wrote these facts itself, or checked them in RestoreFacts
		at.counted = appendCounted(at.counted, at.facts)
		if at.isActive && at.concern == copies.History {
			r.expandLease()
		}
	case at.isActive:
		r.expandLease()
	case at.isFound && at.Entry.Until > r.Clock && at.Entry.State == binding.Released:
		// The address has a release but no facts, because level 14 stored only the end of a lease. Make a fact from that end.
		x := r.factOf(r.servers.Named(at.Entry.Source, nil), at.DUID, &at.Entry)
		x.End, x.Reason, x.EndAt, x.Seen, x.Preferred = copies.Released, binding.Released, x.At, record.ChangeTime(at.Entry.Change), 0
		at.facts = append(at.facts, x)
	}
	at.facts.Remove(r.judgeAbsence)
}

// appendCounted appends to dst the generations that the facts refer to. The store counts these references, so that it does not reuse a generation's number
// too early. Facts that are stored as claims in the lease are left out, because claims are already counted.
func appendCounted(dst []generation, all copies.Facts) []generation {
	for i := range all {
		if x := &all[i]; x.IsListed && !x.IsClaim {
			dst = append(dst, generation{x.Server.Source, x.Generation})
		}
	}
	return dst
}

// factOf returns a fact that records that the server has the lease e for the client duid.
func (r *Derived) factOf(server *copies.Server, duid []byte, e *record.Entry) copies.Fact {
	x := copies.Fact{Server: server, At: e.LastTransaction, Port: e.Chain, HasPort: len(e.Chain) > 0, Kind: e.Kind, IAID: e.IAID, Preferred: e.Preferred,
		Valid: e.Valid, Stamp: e.Stamp, LastTransaction: e.LastTransaction, DUID: duid, Chain: e.Chain, LinkName: e.LinkName, Options: e.Options}
	if e.IPv4() {
		l := record.Lease4(duid, e.Options)
		x.Port, x.HasPort, x.Preferred = l.RelayAgentInfo, len(l.RelayAgentInfo) > 0, 0
		if r.tellsClientIDs(server.Source) {
			x.ClientID = l.ClientID
		}
	}
	return x
}

// tellsClientIDs reports whether the facts of a source need DHCPv4 client-ids. That is the case if the source has several agents. In a split, its servers
// can give one address to two clients with the same MAC address, and only the client-ids distinguish these clients.
func (r *Derived) tellsClientIDs(number uint16) bool { return r.Sources.At(number).HasSeveralAgents() }

// entryOf converts the fact x about the address a to a table entry. It is the inverse of factOf.
func entryOf(a *record.Address, x *copies.Fact) record.Entry {
	return record.Entry{Kind: x.Kind, Bits: a.Bits, Octets: a.Octets, Generation: x.Generation, Source: x.Server.Source, IAID: x.IAID, Preferred: x.Preferred,
		Valid: x.Valid, Stamp: x.Stamp, LastTransaction: x.LastTransaction, Chain: x.Chain, LinkName: x.LinkName, Options: x.Options}
}

// expandLease makes the facts of a plain lease: one fact for the owner, and one for each claim of another server. A lease is plain if its facts are not
// stored, because they can be rebuilt from the lease. The method isPlain decides that.
func (r *Derived) expandLease() {
	at, e := &r.at, &r.at.Entry
	origin := r.servers.Of(e.Source, e.Generation)
	at.facts = append(at.facts, r.factOf(origin.Server, at.DUID, e))
	first := len(at.facts) - 1
	owner := &at.facts[first]
	owner.Origin, owner.Held, owner.Replaced, owner.Seen, owner.IsAnswer = origin.Origin, true, e.Replaced, record.ChangeTime(e.Change)-1, true
	hasOlderPort := e.IPv4() && e.HasOlderOption82()
	port := owner.Port
	if hasOlderPort {
		owner.Port, owner.HasPort = nil, false
	}
	if e.HasOtherClaims() {
		r.expandClaims(first)
	}
	if hasOlderPort {
		at.facts = append(at.facts, at.facts[first])
		x := &at.facts[len(at.facts)-1]
		x.Port, x.HasPort, x.Held, x.Renewed, x.IsListed, x.IsAnswer = port, true, false, true, false, false
		x.At = binding.Time(e.Option82Time()) * 1000
		x.Stamp -= uint32(max(e.LastTransaction-x.At, 1000) / 1000)
	}
}

func (r *Derived) expandClaims(first int) {
	at, own := &r.at, r.at.Entry.OwnerClaim()
	for claim := range at.Entry.OtherClaims.All {
		origin := r.servers.Of(claim.Source, claim.Generation)
		// Skip a claim of the owner's own server. Level 14 used such a claim only to mark a lease that the owner had inherited.
		if origin.Server == at.facts[first].Server && origin.Server.Agent != "" {
			continue
		}
		at.facts = append(at.facts, at.facts[first])
		x, later := &at.facts[len(at.facts)-1], claim.SecondsAfter(&own)
		x.Server, x.Origin, x.Replaced, x.IsAnswer, x.Seen = origin.Server, origin.Origin, false, false, x.Seen-1
		if claim.Source != own.Source {
			x.LinkName = claim.LinkName
		}
		if later > 0 { // this claim is from level 14, and stands for an older version of the lease that expires later
			x.Valid = uint32(min(int64(x.Valid)+later, int64(binding.Infinity)))
		} else {
			x.Stamp, x.At = x.Stamp+uint32(later), x.At+binding.Time(later)*1000
			x.LastTransaction = x.At
			// The partner of a dhcpd dates its copy a second earlier, with a lifetime that is a second longer. After a renewal at the other
			// server, any older IPv4 copy may be such a copy.
			mayBeDatedEarly := later == -1 || (later < 0 && at.isIPv4())
			if mayBeDatedEarly && x.Valid != binding.Infinity {
				x.Valid++
			}
		}
	}
}

// judgeAbsence updates the fact x if its server's last resync did not list the lease, or if an operator has asked to forget it. It returns true if x must
// be removed.
func (r *Derived) judgeAbsence(x *copies.Fact) (isRemoved bool) {
	src := r.Sources.At(x.Server.Source)
	// The fact belongs to no known agent, perhaps because its agent was renamed. Find the server by the fact's generation.
	if x.IsListed && x.Server.Agent == "" {
		x.Server = r.servers.Of(src.Number, x.Generation).Server
	}
	if x.Unseen {
		x.TakeBack()
	}
	if src.Sweeping && src.Removes(x) {
		r.at.isForgotten = r.at.isForgotten || (x.IsAnswer && src.IsForgotten(x.Generation))
		return true
	}
	if !x.IsListed {
		return false
	}
	origin := r.servers.Of(src.Number, x.Generation)
	state := binding.Active
	if src.Sweeping {
		state = src.StateAfterSweep(x.Generation, x.Stamp, x.Valid, x.Replaced)
	}
	switch {
	case state == binding.Expired:
		x.EndReplaced(r.Clock)
	case !x.Held:
	case state == binding.Swept && r.isListedByAnother(x):
		x.IsListed = false
		// Remove x, because the other agent's fact has the same lease. But keep x if it is marked Passed: a later resync could not restore that mark.
		return !x.Passed
	case state == binding.Swept && x.Shadowed && !x.WasTogether():
		r.leave(x, x.Memory, copies.Overwritten)
	case state == binding.Swept:
		r.leave(x, x.Memory, copies.Deleted)
	case origin.IsLost && origin.IsUnseen && x.Shadowed:
		newest, _ := r.servers.NewestOrigin(x.Server)
		r.leave(x, newest.Memory, copies.Overwritten)
	case origin.IsLost:
		x.Held, x.Unseen = false, origin.IsUnseen
	}
	if src.Sweeping && src.Merges(x.Generation) {
		x.Generation = src.SharedGeneration()
		r.servers.ForgetOrigins()
	}
	return false
}

// isListedByAnother reports whether another agent has just listed the lease x from the same data. That happens if several agents read one database.
func (r *Derived) isListedByAnother(x *copies.Fact) bool {
	src := r.Sources.At(x.Server.Source)
	return slices.ContainsFunc(r.at.facts, func(y copies.Fact) bool {
		isSameData := y.Server != x.Server && y.Server.Source == src.Number && y.Memory == x.Memory
		return isSameData && y.Held && y.IsListed && y.IsOfClient(x) && src.StateAfterSweep(y.Generation, y.Stamp, y.Valid, false) == binding.Active
	})
}

// leave records that the server of x no longer has that lease, because a resync did not list it. The parameter "memory" is the Memory of that resync, and
// "how" is the kind of end that copies.Facts.Leave may give to x.
func (r *Derived) leave(x *copies.Fact, memory uint32, how copies.End) {
	newest, _ := r.servers.NewestOrigin(x.Server)
	r.at.facts.Leave(x, copies.Origin{Memory: memory, Session: newest.Session}, how, binding.Swept, r.Clock)
}

// RestoreFacts adds the facts of one address from a snapshot. Call it after the snapshot's sources have been read. If the facts are invalid, it returns an
// error that wraps record.ErrSnapshot.
func (r *Derived) RestoreFacts(key *table.FactsKey, octets []byte, due binding.Time) error {
	all, err := r.codec.Read(r.at.facts[:0], octets, &r.servers)
	for i := 0; err == nil && i < len(all); i++ {
		err = all[i].Validate(&key.Address)
	}
	_, known, _ := r.Table.FindFacts(&key.Address)
	if err == nil && (len(octets) > copies.MostOctets || known != nil) {
		err = copies.ErrMalformed
	}
	if r.at.facts = all; err != nil {
		return fmt.Errorf("%w: address %v: %w", record.ErrSnapshot, key.Address.Prefix(), err)
	}
	r.count(appendCounted(nil, all), 1)
	r.Table.PutFacts(key, octets, due)
	return nil
}
