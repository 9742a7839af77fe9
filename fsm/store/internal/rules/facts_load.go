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

// site is the address that is being changed.
type site struct {
	address record.Address
	facts   copies.Facts // a plain lease's facts point into the table. So does Entry if hasHandle

	table.Stored // the active lease, or else the newest end
	isFound      bool
	isActive     bool
	handle       table.Handle
	hasHandle    bool

	stored  []byte // a copy of the address's stored facts; nil if there are none
	concern copies.Concern
	due     binding.Time
	buffer  []byte
	counted []generation // the generations whose counters include the stored facts

	// The cause of the change.
	by            *source.Reporter
	report        *copies.Fact
	reported      copies.Fact
	reportedPlace uint64
	end           *binding.Change
	hasExpired    bool
	isForgotten   bool // an operator has removed the owner's fact

	hasEnded bool // set by store: the client has lost its lease
}

type generation struct {
	source uint16
	number uint8
}

// begin starts the change of an address.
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

// load starts the change of an address, and reads its facts.
func (r *Derived) load(a *record.Address) *site {
	at := r.begin(a)
	r.findEntry()
	r.loadFacts()
	return at
}

// loadKey is load for the address of an active lease. It returns nil if there is no such lease.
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

// loadFacts reads the facts of the address, and applies what resyncs have shown since they were stored.
func (r *Derived) loadFacts() {
	at := &r.at
	switch {
	case at.stored != nil:
		at.facts, _ = r.codec.Read(at.facts, at.stored, &r.servers) // the store has written them, or has checked their snapshot
		at.counted = appendCounted(at.counted, at.facts)
		if at.isActive && at.concern == copies.History {
			r.expandLease()
		}
	case at.isActive:
		r.expandLease()
	case at.isFound && at.Entry.Until > r.Clock && at.Entry.State == binding.Released:
		x := r.factOf(r.servers.Named(at.Entry.Source, nil), at.DUID, &at.Entry) // level 14 kept only this end
		x.End, x.Reason, x.EndAt, x.Seen, x.Preferred = copies.Released, binding.Released, x.At, record.ChangeTime(at.Entry.Change), 0
		at.facts = append(at.facts, x)
	}
	at.facts.Remove(r.judgeAbsence)
}

// appendCounted appends the generations of the facts that are not stored as claims. Like the generations of claims, they must not be reused.
func appendCounted(dst []generation, all copies.Facts) []generation {
	for i := range all {
		if x := &all[i]; x.IsListed && !x.IsClaim {
			dst = append(dst, generation{x.Server.Source, x.Generation})
		}
	}
	return dst
}

// factOf returns the fact that a server has the lease e.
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

// tellsClientIDs reports whether the facts of a source need client-ids, because it has several servers. In a split, these servers can give one
// address to two clients with the same MAC address.
func (r *Derived) tellsClientIDs(number uint16) bool { return r.Sources.At(number).HasSeveralAgents() }

// entryOf is the inverse of factOf.
func entryOf(a *record.Address, x *copies.Fact) record.Entry {
	return record.Entry{Kind: x.Kind, Bits: a.Bits, Octets: a.Octets, Generation: x.Generation, Source: x.Server.Source, IAID: x.IAID, Preferred: x.Preferred,
		Valid: x.Valid, Stamp: x.Stamp, LastTransaction: x.LastTransaction, Chain: x.Chain, LinkName: x.LinkName, Options: x.Options}
}

// expandLease turns a plain lease into facts: one fact for the owner, and one for each claim. A lease is plain if its facts need not be stored: see
// isPlain.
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
		if origin.Server == at.facts[first].Server && origin.Server.Agent != "" { // level 14's mark of an inherited lease
			continue
		}
		at.facts = append(at.facts, at.facts[first])
		x, later := &at.facts[len(at.facts)-1], claim.SecondsAfter(&own)
		x.Server, x.Origin, x.Replaced, x.IsAnswer, x.Seen = origin.Server, origin.Origin, false, false, x.Seen-1
		if claim.Source != own.Source {
			x.LinkName = claim.LinkName
		}
		if later > 0 { // a claim from level 14: an older version that lasts longer
			x.Valid = uint32(min(int64(x.Valid)+later, int64(binding.Infinity)))
		} else {
			x.Stamp, x.At = x.Stamp+uint32(later), x.At+binding.Time(later)*1000
			x.LastTransaction = x.At
			if later == -1 && x.Valid != binding.Infinity { // the copy at the partner of a dhcpd
				x.Valid++
			}
		}
	}
}

// judgeAbsence updates the fact x from its server's last resync, and from an operator's requests. It returns true if x must be removed.
func (r *Derived) judgeAbsence(x *copies.Fact) (isRemoved bool) {
	src := r.Sources.At(x.Server.Source)
	if x.IsListed && x.Server.Agent == "" { // its agent may have another name now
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
		return !x.Passed // the next listing could not bring that mark back
	case state == binding.Swept && x.Shadowed && !x.WasTogether():
		r.leave(x, x.Memory, copies.Overwritten)
	case state == binding.Swept:
		r.leave(x, x.Memory, copies.Deleted)
	case origin.IsLost && origin.IsUnseen && x.Shadowed:
		r.leave(x, x.Server.Memory, copies.Overwritten)
	case origin.IsLost:
		x.Held, x.Unseen = false, origin.IsUnseen
	}
	if src.Sweeping && src.Merges(x.Generation) {
		x.Generation = src.SharedGeneration()
		r.servers.ForgetOrigins()
	}
	return false
}

// isListedByAnother reports whether another agent has just listed the lease x from the same data, as the agents of one database do.
func (r *Derived) isListedByAnother(x *copies.Fact) bool {
	src := r.Sources.At(x.Server.Source)
	return slices.ContainsFunc(r.at.facts, func(y copies.Fact) bool {
		isSameData := y.Server != x.Server && y.Server.Source == src.Number && y.Memory == x.Memory
		return isSameData && y.Held && y.IsListed && y.IsOfClient(x) && src.StateAfterSweep(y.Generation, y.Stamp, y.Valid, false) == binding.Active
	})
}

// leave ends the copy x, because a resync lacks it. memory is the Memory of that resync.
func (r *Derived) leave(x *copies.Fact, memory uint32, how copies.End) {
	newest, _ := r.servers.NewestOrigin(x.Server)
	r.at.facts.Leave(x, copies.Origin{Memory: memory, Session: newest.Session}, how, binding.Swept, r.Clock)
}

// RestoreFacts adds the facts of one address from a snapshot. Call it after the sources are read. The error wraps record.ErrSnapshot.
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
