package store

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
)

// disputes is the table of reports that lost against other sources. It affects no decision, is not part of a snapshot, and starts empty.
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
	address address
	source  uint16
	agent   string // which of the source's agents; empty: not known
}

// dispute is a losing report, and the stored entry that it lost against.
type dispute struct {
	lost, won claim
	gen       uint8 // generation of the losing report
	kind      binding.ConflictKind
	first     binding.Time
	last      binding.Time
}

// claim is what a source says of an address.
type claim struct {
	source uint16
	agent  string
	kind   binding.Kind
	state  binding.State
	duid   []byte
	iaid   uint32
	valid  uint32
	lt     binding.Time
}

func claimOf(duid []byte, e *entry) claim {
	return claim{source: e.source, kind: e.kind, state: e.state, duid: duid, iaid: e.iaid, valid: e.valid, lt: e.told()}
}

// expiry is when the lease runs out that a source claims in a conflict.
func (c *claim) expiry() binding.Time { return expiryOf(c.valid, c.lt) }

// lifetimeSlack is by how much a lease may outlast another, in milliseconds, without the two being in conflict.
const lifetimeSlack = 60_000

// disagrees returns how the losing lease c differs from the winner. ok is false if they do not conflict.
func (c *claim) disagrees(won *claim) (kind binding.ConflictKind, ok bool) {
	switch {
	case won.state != binding.Active:
		return binding.EndedKind, true
	case c.iaid != won.iaid || c.kind != won.kind || !bytes.Equal(c.duid, won.duid):
		return binding.ClientKind, true
	case c.expiry()-lifetimeSlack > won.expiry():
		return binding.LifetimeKind, true
	}
	return 0, false
}

// dispute records a conflict: the lease lost was ignored or replaced, in favour of the entry won.
func (s *Store) dispute(lostDUID []byte, lost *entry, wonDUID []byte, won *entry) {
	x, y := claimOf(lostDUID, lost), claimOf(wonDUID, won)
	kind, ok := x.disagrees(&y)
	x.agent, y.agent = s.agentOf(lost), s.agentOf(won)
	if !lost.ended() && x.expiry() > s.clock && (x.source != y.source || x.agent != y.agent) && !bytes.Equal(lostDUID, wonDUID) {
		s.report(leaseevent.Doubt, leaseevent.Conflict, 0, lostDUID, lost)
	}
	if !ok || x.expiry() <= s.clock || x.source == y.source && (x.agent == y.agent || kind != binding.ClientKind) {
		if s.removeDispute(lost); s.runningAgent(lost.source, lost.gen) == nil { // lost may be older than an agent's contest
			s.settleContest(lost)
		}
		return
	}
	if s.proves && lost.ipv4() && !lost.ended() && !bytes.Equal(lostDUID, wonDUID) {
		s.noteContest(lostDUID, lost, x.source == y.source)
	}
	x.duid, y.duid = bytes.Clone(x.duid), bytes.Clone(y.duid)
	s.disputes.add(disputeKey{lost.address(), lost.source, x.agent}, dispute{lost: x, won: y, gen: lost.gen, kind: kind, first: s.clock, last: s.clock})
}

// agentOf returns the agent that last sent the entry, or "" if it is unknown.
func (s *Store) agentOf(e *entry) string {
	if of := s.sourceAt(e.source).of(e.gen); of != nil {
		return of.Agent
	}
	return ""
}

// settled removes the conflict of e's agent for e's address, because the agent has sent a newer report.
func (s *Store) settled(e *entry) {
	s.settleContest(e)
	s.removeDispute(e)
}

func (s *Store) removeDispute(e *entry) {
	d := &s.disputes
	if len(d.rows) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.rows, disputeKey{e.address(), e.source, s.agentOf(e)})
}

func (d *disputes) add(k disputeKey, row dispute) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if old := d.rows[k]; old != nil {
		if old.kind != row.kind {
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

// follow makes d, the table of a restored store, take over the counters of old. d is complete only from the time clock on.
func (d *disputes) follow(old *disputes, clock binding.Time) {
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

// Conflicts lists the bindings about which sources disagree, as far as one store has seen.
type Conflicts struct {
	Rows    []binding.Conflict // sorted by address, prefix length, and name of the losing source
	Since   binding.Time       // Rows lacks the conflicts whose last report was before this time; 0 if Rows is complete
	Dropped uint64             // number of rows that were dropped since the node started, because the table was full
	Total   map[binding.ConflictKind]uint64
}

// ConflictTotals returns the number of conflicts since the node started, by kind.
func (s *Store) ConflictTotals() map[binding.ConflictKind]uint64 {
	d := &s.disputes
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make(map[binding.ConflictKind]uint64, len(d.total))
	for kind := binding.ClientKind; kind <= binding.EndedKind; kind++ {
		out[kind] = d.total[kind]
	}
	return out
}

// Conflicts returns the conflicts that are still unresolved. It may be called from any goroutine.
func (s *Store) Conflicts() Conflicts {
	d := &s.disputes
	d.mu.Lock()
	rows := make(map[disputeKey]dispute, len(d.rows))
	for k, row := range d.rows {
		rows[k] = *row
	}
	out := Conflicts{Since: d.since, Dropped: d.dropped}
	d.mu.Unlock()
	out.Total = s.ConflictTotals()
	v := s.View() // not older than the rows
	defer v.Release()
	for _, k := range slices.SortedFunc(maps.Keys(rows), compareDisputes) {
		row := rows[k]
		if c, ok := v.conflict(&k.address, &row); ok {
			out.Rows = append(out.Rows, c)
		}
	}
	slices.SortStableFunc(out.Rows, func(x, y binding.Conflict) int {
		return cmp.Or(x.Key.Prefix.Compare(y.Key.Prefix), cmp.Compare(x.Lost.Source, y.Lost.Source))
	})
	return out
}

func compareDisputes(x, y disputeKey) int {
	return cmp.Or(bytes.Compare(x.address.octets[:], y.address.octets[:]), cmp.Compare(x.address.bits, y.address.bits),
		cmp.Compare(x.source, y.source), cmp.Compare(x.agent, y.agent))
}

// conflict is a noted conflict between sources as it stands in the view; ok is false when it is settled.
func (v *View) conflict(a *address, d *dispute) (c binding.Conflict, ok bool) {
	if d.lost.expiry() <= v.clock || v.resyncs[d.lost.source-1].complete(d) {
		return c, false // the losing lease has expired, or a later resync of its source did not list it
	}
	won, kind := d.won, d.kind
	if live, is := v.claim(a); is {
		won = live
		if kind, ok = d.lost.disagrees(&live); !ok || live.source == d.lost.source && (d.lost.agent == "" || kind != binding.ClientKind) {
			return c, false
		}
		if live.source == d.won.source {
			won.agent = d.won.agent
		}
	} else if won.state == binding.Active {
		won.state, kind = binding.Deleted, binding.EndedKind // the winning lease is gone, and the losing lease was not sent again
	}
	return binding.Conflict{
		Key: binding.Key{Prefix: a.prefix(), Delegated: a.delegated}, Kind: kind, First: d.first, Last: d.last,
		Lost: v.side(&d.lost), Won: v.side(&won), Tie: d.lost.lt == won.lt,
	}, true
}

func (v *View) side(c *claim) binding.Claim {
	return binding.Claim{Source: v.SourceName(c.source), Agent: c.agent, DUID: c.duid, IAID: c.iaid, Valid: c.valid, LastTransaction: c.lt, State: c.state}
}

// claim returns the active binding of the address, so that a recorded conflict can be checked against it.
func (v *View) claim(a *address) (c claim, ok bool) {
	var client binding.Client
	key := binding.Key{Prefix: a.prefix(), Delegated: a.delegated}
	for cursor := v.Select(binding.Query{By: binding.ByAddress, Key: key}); cursor.Next(&client); {
		for _, e := range client.Entries {
			if e.State == binding.Active && e.Prefix == key.Prefix && (e.Kind == binding.PD) == key.Delegated {
				return claim{source: e.Source, kind: e.Kind, state: e.State, duid: bytes.Clone(client.DUID), iaid: e.IAID, valid: e.Valid, lt: e.LastTransaction}, true
			}
		}
	}
	return c, false
}
