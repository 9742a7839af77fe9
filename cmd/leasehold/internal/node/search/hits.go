package search

import (
	"bytes"
	"cmp"
	"context"
	"net/netip"
	"runtime"
	"slices"

	"github.com/leasehold/leasehold/cluster/admin"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/searchtext"
	"github.com/leasehold/leasehold/fsm/binding"
)

// maxClients is how many clients an answer has at most.
const maxClients = 200

// maxExported is how many clients an export has at most.
const maxExported = 20_000

// yieldInterval is how many clients a scan reads before it lets other goroutines run. Reading them takes about 100 µs.
const yieldInterval = 256

// hit identifies a client that has matched the search.
type hit struct {
	link   binding.LinkID
	duid   []byte
	family binding.Family
	match
	live bool // whether the client has a lease in force
}

func (h *hit) key() clientKey { return clientKey{h.link, string(h.duid)} }

// read returns the client of a hit, from the view in which it was found.
func (h *hit) read(view binding.View) (c binding.Client) {
	q := binding.Query{By: binding.ByClientID, Value: h.duid, Links: []binding.LinkID{h.link}, Ended: true}
	if h.family == binding.IPv4 {
		q.By = binding.ByMAC
	}
	view.Select(q).Next(&c)
	return c
}

// rank returns the sort order of a hit, from 0 (best) to 3. Whole matches come before partial ones. Within each group, clients with a lease in
// force come first.
func (h *hit) rank() (rank int) {
	if !h.whole {
		rank += 2
	}
	if !h.live {
		rank++
	}
	return rank
}

// hits collects the matches of one search, and keeps the best ones. For example, a search for "cpe-1" must return the client cpe-1, even if
// very many clients have names such as cpe-1234.
type hits struct {
	view  binding.View
	most  int
	ranks [4][]hit // the hits of each rank; a list holds up to most+1 hits, and the extra hit shows that there are too many
	seen  map[clientKey]bool
}

type clientKey struct {
	link binding.LinkID
	duid string
}

func (h *hits) rankFull(rank int) bool { return len(h.ranks[rank]) > h.most }

// overflows reports whether hits may have been dropped.
func (h *hits) overflows() bool {
	return slices.ContainsFunc(h.ranks[:], func(list []hit) bool { return len(list) > h.most })
}

// full reports whether the answer is already filled with hits of the best rank, so that the search can stop.
func (h *hits) full() bool { return h.rankFull(0) }

// isLive reports whether a client has a lease in force.
func isLive(c *binding.Client) bool {
	return slices.ContainsFunc(c.Entries, func(e binding.Entry) bool { return e.State == binding.Active })
}

// isBehind reports whether at least one lease of the client belongs to the relay.
func isBehind(c *binding.Client, relay *admin.RelayLeases) bool {
	for i := range c.Entries {
		if relay.Has(c.Link, &c.Entries[i]) {
			return true
		}
	}
	return false
}

func (h *hits) add(c *binding.Client, m match) {
	x := hit{link: c.Link, duid: c.DUID, family: familyOf(c), match: m, live: isLive(c)}
	if h.rankFull(x.rank()) || h.seen[clientKey{c.Link, string(c.DUID)}] {
		return
	}
	if h.seen == nil {
		h.seen = map[clientKey]bool{}
	}
	h.seen[clientKey{c.Link, string(c.DUID)}] = true
	x.duid = bytes.Clone(c.DUID)
	h.ranks[x.rank()] = append(h.ranks[x.rank()], x)
}

// list returns the hits, the best first. Within a rank IPv6 is first: the number of a link only tells which source was fed first.
func (h *hits) list() []hit {
	all := slices.Concat(h.ranks[:]...)
	slices.SortFunc(all, func(a, b hit) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.family, b.family), cmp.Compare(a.link, b.link), bytes.Compare(a.duid, b.duid))
	})
	return all
}

// lookUp adds the clients that the indexes find for a text. It reports whether the result is complete, so that no scan is needed.
func (h *hits) lookUp(t *searchtext.Text) (done bool) {
	if t.MAC != nil { // so that a scan which is cut short has at least this client
		h.addSelected("mac", binding.Query{By: binding.ByClientID, Value: append([]byte{0, 3, 0, 1}, t.MAC...)})
		h.addSelected("mac", binding.Query{By: binding.ByMAC, Value: binding.AppendDUID4(nil, 1, t.MAC, nil)})
		return false
	}
	if t.Octets != nil {
		done = h.addSelected("duid", binding.Query{By: binding.ByClientID, Value: t.Octets})
		done = h.addByRelayID(t, binding.IPv6) || done
		done = h.addSelected("client-id", binding.Query{By: binding.ByClientID, Value: t.Octets, Family: binding.IPv4}) || done
		done = h.addByRelayID(t, binding.IPv4) || done
	}
	if t.RemoteID != nil {
		done = h.addSelected("remote-id", binding.Query{By: binding.ByRemoteID, Value: t.RemoteID}) || done
	}
	place := t.Prefix
	if t.Address.IsValid() {
		place = netip.PrefixFrom(t.Address, t.Address.BitLen())
		done = h.addHolders("address", binding.Key{Prefix: place}) || done
	}
	for bits := place.Bits(); bits > 0 && place.Addr().Is6(); bits-- { // FindDelegated would not find prefixes that have ended
		found := h.addHolders("prefix", binding.Key{Prefix: netip.PrefixFrom(place.Addr(), bits).Masked(), Delegated: true})
		done = done || found && t.Address.IsValid()
	}
	if !t.Prefix.IsValid() {
		return done
	}
	key, _, ok := h.view.FindDelegated(t.Prefix.Addr())
	return ok && key.Prefix.Bits() <= t.Prefix.Bits() // unless one client has all of it, other leases may be inside it
}

// addHolders adds the clients that have or had an address or a prefix.
func (h *hits) addHolders(field string, key binding.Key) (found bool) {
	return h.addSelected(field, binding.Query{By: binding.ByAddress, Key: key})
}

// addSelected adds the clients that a query selects, including clients whose matching leases have ended.
func (h *hits) addSelected(field string, q binding.Query) (found bool) {
	q.Ended = true
	var c binding.Client
	for cursor := h.view.Select(q); !h.full() && cursor.Next(&c); found = true {
		h.add(&c, match{field, true})
	}
	return found
}

// addByRelayID adds the clients whose relay has the search text as its relay-id. The store's index by relay-id also lists clients that have left that
// relay, so addByRelayID compares each client with the text again.
func (h *hits) addByRelayID(t *searchtext.Text, family binding.Family) (found bool) {
	var c binding.Client
	m := newMatcher(t)
	for cursor := h.view.Select(binding.Query{By: binding.ByRelayID, Value: t.Octets, Family: family, Ended: true}); !h.full() && cursor.Next(&c); found = true {
		if best := m.matchClient(&c); best.field != "" {
			h.add(&c, best)
		}
	}
	return found
}

// addBehind adds the clients that have a lease behind the relay. It returns false if ctx ends first.
func (h *hits) addBehind(ctx context.Context, relay *admin.RelayLeases) (complete bool) {
	return walk(ctx, h.view, binding.Query{By: binding.ByLinkAddress, Links: relay.Links}, func(c *binding.Client) bool {
		if isBehind(c, relay) {
			h.add(c, match{"relay", true})
		}
		return !h.full()
	})
}

// scan compares every client with a text. It returns false if ctx ends first.
func (h *hits) scan(ctx context.Context, t *searchtext.Text) (complete bool) {
	m := newMatcher(t)
	return walk(ctx, h.view, binding.Query{}, func(c *binding.Client) bool {
		if found := m.matchClient(c); found.field != "" {
			h.add(c, found)
		}
		return !h.full()
	})
}

// walk calls f with every client that a query selects in either family, until f returns false. walk returns false if ctx ends first.
func walk(ctx context.Context, view binding.View, q binding.Query, f func(*binding.Client) bool) (complete bool) {
	var c binding.Client
	q.Ended, q.Family = true, binding.AnyFamily
	for cursor, n := view.Select(q), 0; cursor.Next(&c); n++ {
		if n%yieldInterval == 0 {
			if ctx.Err() != nil {
				return false
			}
			runtime.Gosched() // answers to relays go first
		}
		if !f(&c) {
			break
		}
	}
	return true
}
