package rules

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/proof"
)

// mostRead is the maximum number of addresses whose facts a reader decodes for one copies.Concern.
const mostRead = 4096

// Conflicts lists the bindings about which servers disagree.
type Conflicts struct {
	Rows    []binding.Conflict // sorted by address, prefix length, and name of the losing source
	Since   binding.Time       // conflicts that were last reported before this time are missing from Rows; 0 if Rows is complete
	Dropped uint64             // how many addresses may be missing from Rows, because there were too many
	Total   map[binding.ConflictKind]uint64
}

// Totals counts the conflicts since the node started, by kind. Any goroutine may read it.
type Totals [binding.EndedKind + 1]atomic.Uint64

func (t *Totals) add(kind binding.ConflictKind) { t[kind].Add(1) }

// Continue copies the totals from old into t. Call it when a restored store replaces the old store, so that the counts do not start again at 0.
func (t *Totals) Continue(old *Totals) {
	for kind := range t {
		t[kind].Store(old[kind].Load())
	}
}

// AddTo adds the totals to counts.
func (t *Totals) AddTo(counts map[binding.ConflictKind]uint64) {
	for kind := binding.ClientKind; kind <= binding.EndedKind; kind++ {
		counts[kind] += t[kind].Load()
	}
}

// FactsView reads conflicts and doubts from the stored facts, in one unchanging state of the store. It derives nothing itself, but uses the verdict that
// was stored with each fact.
type FactsView struct {
	Table    *table.View
	Sources  *source.View
	Withheld *Decoded
}

// Decoded caches the decoded facts of all addresses with one concern, for one state of the store. The facts are decoded at their first use. The cache
// exists because every query by client may have to read all of these facts.
type Decoded struct {
	once      sync.Once
	addresses []record.Address
	facts     []copies.Facts
}

// eachWithheld calls f with the facts of each address that has the concern copies.Withheld, until f returns false. Like the method each, it reads at most
// mostRead addresses. The decoded facts are cached in v.Withheld.
func (v FactsView) eachWithheld(f func(a *record.Address, all copies.Facts) bool) {
	d := v.Withheld
	d.once.Do(func() {
		v.each(copies.Withheld, func(a *record.Address, all copies.Facts) bool {
			d.addresses, d.facts = append(d.addresses, *a), append(d.facts, slices.Clone(all))
			return true
		})
	})
	for i := 0; i < len(d.facts) && f(&d.addresses[i], d.facts[i]); i++ {
	}
}

// each calls f with the facts of each address that has the given concern, until f returns false. It reads at most mostRead addresses, and returns the
// number of addresses beyond that limit.
func (v FactsView) each(concern copies.Concern, f func(a *record.Address, all copies.Facts) bool) (leftOut uint64) {
	count := v.Table.Sums.Facts[concern]
	if count == 0 {
		return 0
	}
	var codec copies.Codec
	var all copies.Facts
	servers, read := v.Sources.Servers(), 0
	v.Table.EachFacts(concern, func(a record.Address, octets []byte, _ binding.Time) bool {
		all, _ = codec.Read(all[:0], octets, &servers)
		read++
		return f(&a, all) && read < mostRead
	})
	return count - min(count, mostRead)
}

// withholds reports whether the fact x forbids the answer "no lease". A server's remaining copy of an ended lease normally forbids that answer. The copy is
// ignored if another agent's proof in s says that an operator has declared that server down.
func withholds(x *copies.Fact, s *proof.Set, now binding.Time) bool {
	declaresDown := func(l proof.Look) bool { return l.Partner == proof.Down && l.Agent != x.Server.Agent }
	return x.Withheld && x.Expiry() > now && (x.Use != copies.Gone || !slices.ContainsFunc(s.Looks[x.Server.SourceName], declaresDown))
}

// DoubtOfAddress returns a doubt if the IPv4 address a must not be called free, because a server or a client may still have a lease of it. Otherwise it
// returns the zero Doubt.
func (v FactsView) DoubtOfAddress(s *proof.Set, a netip.Addr, now binding.Time) proof.Doubt {
	if v.Table.Sums.Facts[copies.Withheld] == 0 {
		return proof.Doubt{}
	}
	octets := v.Table.FindFacts(&table.FactsKey{Concern: copies.Withheld, Address: record.AddressOf(binding.Key{Prefix: netip.PrefixFrom(a, record.IPv4Bits)})})
	if octets == nil {
		return proof.Doubt{}
	}
	servers := v.Sources.Servers()
	all, _ := new(copies.Codec).Read(nil, octets, &servers)
	for i := range all {
		if withholds(&all[i], s, now) {
			return proof.Doubt{Source: all[i].Server.SourceName, Is: true}
		}
	}
	return proof.Doubt{}
}

// DoubtOfClients is like DoubtOfAddress, but checks all withheld leases for which the function "matches" returns true. If more than mostRead addresses are
// withheld, it returns a doubt without checking them.
func (v FactsView) DoubtOfClients(s *proof.Set, matches func(duid []byte, e *binding.Entry) bool, now binding.Time) (doubt proof.Doubt) {
	count := v.Table.Sums.Facts[copies.Withheld]
	if count == 0 {
		return doubt
	}
	if count > mostRead {
		v.each(copies.Withheld, func(_ *record.Address, all copies.Facts) bool {
			doubt = proof.Doubt{Source: all[0].Server.SourceName, Is: true}
			return false
		})
		return doubt
	}
	e := new(binding.Entry)
	v.eachWithheld(func(a *record.Address, all copies.Facts) bool {
		for i := range all {
			x := &all[i]
			if e.State, e.Prefix, e.Options = binding.Released, a.Prefix(), x.Options; x.Held && x.Use != copies.Gone {
				e.State = binding.Active
			}
			if x.Withheld && matches(x.DUID, e) && withholds(x, s, now) {
				doubt = proof.Doubt{Source: x.Server.SourceName, Is: true}
			}
		}
		return !doubt.Is
	})
	return doubt
}

// WasEnded reports whether some server has ended the lease that the client duid had for the address k. The result may be true although the lease is
// active, because a server can get the lease back from its partner's old copy.
func (v FactsView) WasEnded(k binding.Key, duid []byte) bool {
	servers := v.Sources.Servers()
	for concern := range copies.History {
		if octets := v.Table.FindFacts(&table.FactsKey{Concern: concern, Address: record.AddressOf(k)}); octets != nil {
			all, _ := new(copies.Codec).Read(nil, octets, &servers)
			return slices.ContainsFunc(all, func(x copies.Fact) bool {
				hasEnded, isOldCopy := x.End != copies.NoEnd && !x.Held && !x.Renewed, x.Held && x.Use == copies.Gone
				return (hasEnded || isOldCopy) && bytes.Equal(x.DUID, duid)
			})
		}
	}
	return false
}

// AddToStatus adds to status the IPv4 leases of the named source for which queries get no answer: contested, displaced and stale leases.
func (v FactsView) AddToStatus(name string, status *proof.Status) {
	v.eachWithheld(func(a *record.Address, all copies.Facts) bool {
		address, isLeased := a.Prefix().Addr(), slices.ContainsFunc(all, func(x copies.Fact) bool { return x.IsAnswer })
		for i := range all {
			x := &all[i]
			if !x.Withheld || x.Server.SourceName != name || x.Expiry() <= v.Sources.Clock {
				continue
			}
			isConflict := x.Conflict == binding.ClientKind && all.StandsForConflict(x)
			isStale := x.Use == copies.Gone && !isLeased && all.LastSeen()+source.OnTheWay <= x.Server.Looked
			agent := slices.IndexFunc(status.Agents, func(a proof.Agent) bool { return a.Agent == x.Server.Agent })
			switch {
			case isConflict && x.Held && agent >= 0:
				status.Contested++
			case isConflict && !slices.Contains(status.Displaced, address):
				status.Displaced = append(status.Displaced, address)
			case isStale && agent >= 0:
				status.Agents[agent].Stale = append(status.Agents[agent].Stale, address)
			}
		}
		return true
	})
}

// CountDeletions counts the leases that one server of the named source has deleted, although another server of that source still has them. The map's key
// is the agent of the deleting server. A recent deletion is not counted, because it may be a release that has not reached the other server yet.
func (v FactsView) CountDeletions(name string) map[string]int {
	counts := map[string]int{}
	v.each(copies.Unsettled, func(_ *record.Address, all copies.Facts) bool {
		for i := range all {
			x := &all[i]
			isKept := func(y copies.Fact) bool {
				return y.IsAnswer && y.Held && y.Server.Source == x.Server.Source && y.IsOfClient(x) && y.Server.Looked > x.Seen+source.OnTheWay
			}
			// isBack reports whether y shows that the deleting server has the lease again, perhaps in an older version.
			isBack := func(y copies.Fact) bool { return y.Held && y.Server == x.Server && y.IsOfClient(x) }
			isDeleted := x.End == copies.Deleted && !x.Renewed && !slices.ContainsFunc(all, isBack)
			if isDeleted && x.Server.SourceName == name && slices.ContainsFunc(all, isKept) {
				counts[x.Server.Agent]++
			}
		}
		return true
	})
	return counts
}

// Conflicts returns the conflicts in this state of the store. It does not set the field Total.
func (v FactsView) Conflicts() (out Conflicts) {
	for _, concern := range []copies.Concern{copies.Withheld, copies.Conflicting} {
		out.Dropped += v.each(concern, func(a *record.Address, all copies.Facts) bool {
			for i := range all {
				if x := &all[i]; x.Conflict != 0 && x.Expiry() > v.Sources.Clock && all.StandsForConflict(x) {
					out.Rows = append(out.Rows, describeConflict(a, x, all.Opponent(x)))
				}
			}
			return true
		})
	}
	slices.SortStableFunc(out.Rows, func(x, y binding.Conflict) int {
		return cmp.Or(x.Key.Prefix.Compare(y.Key.Prefix), cmp.Compare(x.Lost.Source, y.Lost.Source))
	})
	return out
}

func describeConflict(a *record.Address, lost, won *copies.Fact) binding.Conflict {
	c := binding.Conflict{Key: binding.Key{Prefix: a.Prefix(), Delegated: a.Delegated}, Kind: lost.Conflict, First: lost.Since, Last: max(lost.Since, lost.Seen),
		Lost: claimOf(lost), Won: claimOf(won)}
	switch {
	case won == lost: // no fact of the winning lease is left, so describe the winner as deleted
		c.Won = binding.Claim{Source: lost.Server.SourceName, State: binding.Deleted, LastTransaction: lost.Seen}
	case !won.IsAnswer:
		c.Won.State, c.Won.LastTransaction = cmp.Or(won.Reason, binding.Deleted), max(won.EndAt, won.LastTransaction)
	}
	c.Tie = won != lost && c.Lost.LastTransaction == c.Won.LastTransaction
	return c
}

func claimOf(x *copies.Fact) binding.Claim {
	return binding.Claim{Source: x.Server.SourceName, Agent: x.Server.Agent, DUID: bytes.Clone(x.DUID), IAID: x.IAID, Valid: x.Valid, LastTransaction: x.LastTransaction}
}

// DoubtsAsEvents yields a Doubt event for each conflict between two clients of an IPv4 address.
func (v FactsView) DoubtsAsEvents(yield func(leaseevent.Event) bool) {
	for _, c := range v.Conflicts().Rows {
		e := leaseevent.Event{Kind: leaseevent.Doubt, Reason: leaseevent.Conflict, Source: c.Lost.Source, DUID: c.Lost.DUID, Prefix: c.Key.Prefix,
			Time: c.Lost.LastTransaction, Valid: c.Lost.Valid}
		if c.Kind == binding.ClientKind && c.Key.Prefix.Addr().Is4() && !yield(e) {
			return
		}
	}
}
