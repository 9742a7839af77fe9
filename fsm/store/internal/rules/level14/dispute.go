package level14

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
	"github.com/leasehold/leasehold/internal/leaseevent"
)

// disputes is the table of reports that lost against those of other servers. It affects no decision, is not part of a snapshot, and starts empty.
// Only the writer changes it, with the mutex held. The writer may read rows without the mutex.
type disputes struct {
	mu      sync.Mutex
	limit   int // rows
	rows    map[disputeKey]*dispute
	order   []disputeKey // of rows, the oldest first; some may be gone
	total   [binding.EndedKind + 1]uint64
	dropped uint64
	since   binding.Time // the table is complete since this time; 0 means since the beginning
}

// maxDisputes bounds the table: about a megabyte.
const maxDisputes = 4096

// disputeKey identifies a row: the last losing report of one source and agent for an address.
type disputeKey struct {
	address record.Address
	source  uint16
	agent   string // which of the source's agents; empty: not known
}

// dispute is a losing report, and the stored entry that it lost against.
type dispute struct {
	lost, won side
	gen       uint8 // generation of the losing report
	kind      binding.ConflictKind
	first     binding.Time
	last      binding.Time
	isSplit   bool // two servers of one source have given the address to two clients
	isDropped bool // the losing server no longer has the lease, and has not reported its end
}

// side is what one of the two servers in a dispute says of the address.
type side struct {
	source          uint16
	agent           string
	kind            binding.Kind
	state           binding.State
	duid            []byte
	clientID        []byte // of an IPv4 lease, where it tells clients with one MAC address apart
	iaid            uint32
	valid           uint32
	lastTransaction binding.Time
}

func sideOf(duid []byte, e *record.Entry) side {
	return side{source: e.Source, kind: e.Kind, state: e.State, duid: duid, iaid: e.IAID, valid: e.Valid, lastTransaction: e.LastEvent()}
}

func (c *side) isOtherClient(other *side) bool {
	return !bytes.Equal(c.duid, other.duid) || len(c.clientID) > 0 && len(other.clientID) > 0 && !bytes.Equal(c.clientID, other.clientID)
}

func (c *side) expiry() binding.Time { return record.ExpiryOf(c.valid, c.lastTransaction) }

// lifetimeSlack is by how much a lease may outlast another, in milliseconds, without the two being in conflict.
const lifetimeSlack = 60_000

// disagrees returns how the losing lease c differs from the winner. ok is false if they do not conflict.
func (c *side) disagrees(won *side) (kind binding.ConflictKind, ok bool) {
	switch {
	case won.state != binding.Active:
		return binding.EndedKind, true
	case c.iaid != won.iaid || c.kind != won.kind || c.isOtherClient(won):
		return binding.ClientKind, true
	case c.expiry()-lifetimeSlack > won.expiry():
		return binding.LifetimeKind, true
	}
	return 0, false
}

// settleConflicts removes the contest and the dispute that e's agent has for e's address. The newer report e makes them out of date.
func (r *Rules) settleConflicts(e *record.Entry) {
	r.Sources.SettleContest(e)
	r.removeDispute(e)
}

func (r *Rules) removeDispute(e *record.Entry) {
	d := &r.Disputes
	if len(d.rows) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	key := disputeKey{e.Address(), e.Source, r.Sources.AgentOf(e)}
	if row := d.rows[key]; row != nil && row.outlastsItsServer(r.Clock) {
		row.isDropped = true
	} else {
		delete(d.rows, key)
	}
}

// endDispute removes the dispute of a lease whose end its server has reported. duid is empty if the report names no client. Then it means the
// lease that the server had last, which may be the winner's.
func (r *Rules) endDispute(duid []byte, end *record.Entry) {
	d := &r.Disputes
	if len(d.rows) == 0 {
		return
	}
	key := disputeKey{end.Address(), end.Source, r.Sources.AgentOf(end)}
	row := d.rows[key]
	if row != nil && (bytes.Equal(duid, row.lost.duid) || (len(duid) == 0 && !row.wasDroppedBy(r.Sources.At(end.Source)))) {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.rows, key)
	}
}

// wasDroppedBy reports whether the losing server of the source has stopped having the lease, without a report of its end.
func (d *dispute) wasDroppedBy(src *source.Source) bool {
	return d.isDropped || src.HasResyncedSince(d.lost.agent, d.gen, d.last)
}

// sharedAddressKept is how long the loser of a split pair is listed, in milliseconds. That is a little longer than the finding lasts.
const sharedAddressKept = 16 * 60_000

// outlastsItsServer reports whether the dispute stays when the losing server drops the lease. A pair that heals overwrites it, and tells the
// client nothing.
func (d *dispute) outlastsItsServer(now binding.Time) bool {
	return d.isSplit && now < d.last+sharedAddressKept
}

// wasGivenBack reports whether a server has reported the end of the lease e. Its partner may have been down then, and so still have it.
func (r *Rules) wasGivenBack(duid []byte, e *record.Entry) bool {
	return r.hasStoredEnd(duid, e, func(end record.Packed) bool { return isReportedEnd(end) && int32(end.Stamp()-e.Stamp) >= 0 })
}

// mayHaveComeBack reports whether the lease e, which seems to have ended, may be a new grant by a clock that is behind.
func (r *Rules) mayHaveComeBack(old, e *record.Entry) bool {
	return r.followsOwnDeletion(old, e) && !r.Sources.At(e.Source).IsOpen(e.Generation)
}

func isReportedEnd(end record.Packed) bool {
	return end.State() == binding.Released || end.State() == binding.Deleted || end.State() == binding.Declined
}

// hasStoredEnd reports whether the client of the lease e has an end of the same address that matches.
func (r *Rules) hasStoredEnd(duid []byte, e *record.Entry, matches func(end record.Packed) bool) (found bool) {
	address, records := e.Address(), 0
	r.Table.EachRecord(duid, e.Kind, func(_ uint64, rec record.Record) bool {
		for end := range rec.All {
			if end.State() != binding.Active && end.Holds(&address) && matches(end) {
				found = found || !e.IPv4() || !record.HaveOtherClientIDs(duid, rec.Unpack(end).Options, e.Options)
			}
		}
		records++
		return !found && records < rules.LookupCost
	})
	return found
}

func (d *disputes) add(k disputeKey, row dispute) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if old := d.rows[k]; old != nil {
		if old.kind != row.kind || old.isDropped {
			d.total[row.kind]++
		}
		row.first = old.first
		*old = row
		return
	}
	if d.rows == nil {
		d.rows = map[disputeKey]*dispute{}
	}
	d.total[row.kind]++
	for len(d.rows) >= d.limit {
		oldest := d.order[0]
		d.order = d.order[1:]
		if d.rows[oldest] != nil {
			delete(d.rows, oldest)
			d.dropped++
		}
	}
	d.rows[k] = &row
	d.order = append(d.order, k)
	if len(d.order) > 2*d.limit {
		d.compact()
	}
}

// Continue makes d, the table of a restored store, take over the counters of old. d is complete only from the time clock on.
func (d *disputes) Continue(old *disputes, clock binding.Time) {
	old.mu.Lock()
	defer old.mu.Unlock()
	d.total, d.dropped, d.limit, d.since = old.total, old.dropped, old.limit, clock
}

// compact removes the keys of settled conflicts from d.order.
func (d *disputes) compact() {
	seen := make(map[disputeKey]bool, len(d.rows))
	kept := make([]disputeKey, 0, 2*d.limit)
	for _, k := range d.order {
		if d.rows[k] != nil && !seen[k] {
			seen[k] = true
			kept = append(kept, k)
		}
	}
	d.order = kept
}

func compareDisputes(x, y disputeKey) int {
	return cmp.Or(bytes.Compare(x.address.Octets[:], y.address.Octets[:]), cmp.Compare(x.address.Bits, y.address.Bits),
		cmp.Compare(x.source, y.source), cmp.Compare(x.agent, y.agent))
}

// noteDispute compares a lease that was ignored or replaced (lost) with the entry that stays (won). If two servers disagree, it records a
// dispute for operators; otherwise it removes an earlier one. If they give one IPv4 address to two clients, it also records a contest, which
// is replicated and changes answers.
func (r *Rules) noteDispute(lostDUID []byte, lost *record.Entry, wonDUID []byte, won *record.Entry) {
	x, y := sideOf(lostDUID, lost), sideOf(wonDUID, won)
	if lost.IPv4() && x.source == y.source {
		x.clientID, y.clientID = record.Lease4(lostDUID, lost.Options).ClientID, record.Lease4(wonDUID, won.Options).ClientID
	}
	kind, differ := x.disagrees(&y)
	x.agent, y.agent = r.Sources.AgentOf(lost), r.Sources.AgentOf(won)
	sameSource, valid := x.source == y.source, x.expiry() > r.Clock
	twoServers := !sameSource || x.agent != y.agent
	twoClients := !lost.Ended() && x.isOtherClient(&y)
	if valid && twoServers && twoClients {
		r.Emit(leaseevent.Doubt, leaseevent.Conflict, 0, lostDUID, lost)
	}
	harmless := sameSource && kind != binding.ClientKind // the servers of a pair hear of renewals and ends at different times
	if !differ || !valid || !twoServers || harmless {
		r.removeDispute(lost)
		// Remove the contest only if the losing report is not from an agent. An agent's contest may be about a newer lease than the losing one.
		if r.Sources.RunningAgent(lost.Source, lost.Generation) == nil {
			r.Sources.SettleContest(lost)
		}
		return
	}
	if sameSource && r.wasGivenBack(lostDUID, lost) && !r.mayHaveComeBack(won, lost) {
		return
	}
	if lost.IPv4() && twoClients {
		r.Sources.NoteContest(lostDUID, lost, sameSource)
	}
	x.duid, y.duid = bytes.Clone(x.duid), bytes.Clone(y.duid)
	x.clientID, y.clientID = bytes.Clone(x.clientID), bytes.Clone(y.clientID)
	r.Disputes.add(disputeKey{lost.Address(), lost.Source, x.agent}, dispute{lost: x, won: y, gen: lost.Generation, kind: kind, first: r.Clock, last: r.Clock, isSplit: sameSource})
}

// noteFormerWinner lists the stored lease as a loser of a split, because the other client's lease e has replaced it. Its server may have lost it.
func (r *Rules) noteFormerWinner(stored *table.Stored, duid []byte, e *record.Entry) {
	lost, won := sideOf(bytes.Clone(stored.DUID), &stored.Entry), sideOf(bytes.Clone(duid), e)
	lost.agent = r.Sources.AgentOf(e)
	row := dispute{lost: lost, won: won, gen: e.Generation, kind: binding.ClientKind, first: r.Clock, last: r.Clock, isSplit: true}
	r.Disputes.add(disputeKey{e.Address(), e.Source, lost.agent}, row)
}

// noteOverwritten lists the stored lease as a loser of a split, because its server has replaced it by the end c of another client.
// An IPv4 client is also displaced.
func (r *Rules) noteOverwritten(stored *table.Stored, c *binding.Change) {
	e, end := &stored.Entry, &c.Binding
	if e.IPv4() {
		r.Sources.NoteDisplaced(stored.DUID, e)
	}
	lost := sideOf(bytes.Clone(stored.DUID), e)
	lost.agent = r.Sources.AgentOf(e)
	won := side{source: e.Source, kind: end.Kind, state: c.Reason, duid: bytes.Clone(end.DUID), iaid: end.IAID, lastTransaction: end.LastTransaction}
	row := dispute{lost: lost, won: won, gen: e.Generation, kind: binding.ClientKind, first: r.Clock, last: r.Clock, isSplit: true, isDropped: true}
	r.Disputes.add(disputeKey{e.Address(), e.Source, lost.agent}, row)
}

// Totals returns the number of conflicts since the node started, by kind. Any goroutine may call it.
func (d *disputes) Totals() map[binding.ConflictKind]uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make(map[binding.ConflictKind]uint64, len(d.total))
	for kind := binding.ClientKind; kind <= binding.EndedKind; kind++ {
		out[kind] = d.total[kind]
	}
	return out
}

// Unresolved returns the conflicts that still exist in the newest state, which it gets from takeView. Any goroutine may call it.
func (d *disputes) Unresolved(takeView func() (binding.View, *source.View)) rules.Conflicts {
	d.mu.Lock()
	rows := make(map[disputeKey]dispute, len(d.rows))
	for k, row := range d.rows {
		rows[k] = *row
	}
	out := rules.Conflicts{Since: d.since, Dropped: d.dropped}
	d.mu.Unlock()
	out.Total = d.Totals()
	leases, sources := takeView() // not older than the rows
	defer leases.Release()
	for _, k := range slices.SortedFunc(maps.Keys(rows), compareDisputes) {
		row := rows[k]
		if c, ok := row.check(leases, sources, &k.address); ok {
			out.Rows = append(out.Rows, c)
		}
	}
	slices.SortStableFunc(out.Rows, func(x, y binding.Conflict) int {
		return cmp.Or(x.Key.Prefix.Compare(y.Key.Prefix), cmp.Compare(x.Lost.Source, y.Lost.Source))
	})
	return out
}

// check returns the dispute about an address as it stands now; ok is false if it is settled.
func (d *dispute) check(leases binding.View, sources *source.View, a *record.Address) (c binding.Conflict, ok bool) {
	isDropped := d.wasDroppedBy(sources.At(d.lost.source))
	if d.lost.expiry() <= leases.Clock() || (isDropped && !d.outlastsItsServer(leases.Clock())) {
		return c, false
	}
	lost, won, kind := d.lost, d.won, d.kind
	if active, is := findHolder(leases, a); is {
		won = active
		kind, ok = d.lost.disagrees(&active)
		if !ok || active.source == d.lost.source && (d.lost.agent == "" || kind != binding.ClientKind) {
			return c, false
		}
		if active.source == d.won.source {
			won.agent = d.won.agent
		}
	} else if isDropped && a.Prefix().Addr().Is4() { // a contest tells of that client
		return c, false
	} else if isDropped { // no server has a lease, but the loser may still use its prefix
		lost.state, won.state = binding.Reassigned, binding.Deleted
	} else if won.state == binding.Active {
		won.state = binding.Deleted // the winning lease is gone, and the losing lease was not sent again
		if !d.isSplit {             // the loser of a split still has no route, so the warning must last
			kind = binding.EndedKind
		}
	}
	return binding.Conflict{
		Key: binding.Key{Prefix: a.Prefix(), Delegated: a.Delegated}, Kind: kind, First: d.first, Last: d.last,
		Lost: lost.describe(sources), Won: won.describe(sources), Tie: d.lost.lastTransaction == won.lastTransaction,
	}, true
}

func (c *side) describe(sources *source.View) binding.Claim {
	return binding.Claim{Source: sources.At(c.source).Name, Agent: c.agent, DUID: c.duid, IAID: c.iaid, Valid: c.valid, LastTransaction: c.lastTransaction, State: c.state}
}

// findHolder returns the active binding of the address, so that a recorded conflict can be checked against it.
func findHolder(v binding.View, a *record.Address) (c side, ok bool) {
	var client binding.Client
	key := binding.Key{Prefix: a.Prefix(), Delegated: a.Delegated}
	for cursor := v.Select(binding.Query{By: binding.ByAddress, Key: key}); cursor.Next(&client); {
		for _, e := range client.Entries {
			if e.State == binding.Active && e.Prefix == key.Prefix && (e.Kind == binding.PD) == key.Delegated {
				c = side{source: e.Source, kind: e.Kind, state: e.State, duid: bytes.Clone(client.DUID), iaid: e.IAID, valid: e.Valid, lastTransaction: e.LastTransaction}
				if e.Prefix.Addr().Is4() {
					c.clientID = bytes.Clone(record.Lease4(client.DUID, e.Options).ClientID)
				}
				return c, true
			}
		}
	}
	return c, false
}
