package search

import (
	"bytes"
	"cmp"
	"context"
	"net/netip"
	"runtime"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/searchtext"
	"github.com/leasehold/leasehold/fsm/binding"
)

// maxClients is how many clients an answer has at most.
const maxClients = 200

// maxExported is the same for an export.
const maxExported = 20_000

// stretch is how many clients a scan reads before it lets other goroutines run: about 100 µs.
const stretch = 256

// hit is a client on a link that has matched.
type hit struct {
	link   binding.LinkID
	duid   []byte
	family binding.Family
	match
	live bool // it has a lease in force
}

// is reports whether two hits are the same client.
func (h *hit) is(o hit) bool { return o.link == h.link && bytes.Equal(o.duid, h.duid) }

// read returns the client of a hit, from the view in which it was found.
func (h *hit) read(view binding.View) (c binding.Client) {
	q := binding.Query{By: binding.ByClientID, Value: h.duid, Links: []binding.LinkID{h.link}, Ended: true}
	if h.family == binding.IPv4 {
		q.By = binding.ByMAC
	}
	view.Select(q).Next(&c)
	return c
}

// rank sorts whole matches before partial ones, and clients with leases before those without.
func (h *hit) rank() (rank int) {
	if !h.whole {
		rank += 2
	}
	if !h.live {
		rank++
	}
	return rank
}

// hits collects the best clients of one search: "cpe-1" must find cpe-1, however many clients are called cpe-1234.
type hits struct {
	view   binding.View
	export bool
	ranks  [4][]hit // each has at most one more than an answer, which shows that there are more
	seen   map[clientKey]bool
}

type clientKey struct {
	link binding.LinkID
	duid string
}

// limits returns how many clients and octets an answer may have.
func limits(export bool) (clients, octets int) {
	if export {
		return maxExported, clientinfo.MaxExport
	}
	return maxClients, maxAnswer
}

func (h *hits) rankFull(rank int) bool {
	most, _ := limits(h.export)
	return len(h.ranks[rank]) > most
}

// full reports whether no other client can get into the answer.
func (h *hits) full() bool { return h.rankFull(0) }

func (h *hits) add(c *binding.Client, m match) {
	x := hit{link: c.Link, duid: c.DUID, family: familyOf(c), match: m, live: slices.ContainsFunc(c.Entries, func(e binding.Entry) bool { return e.State == binding.Active })}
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

// list returns the hits, the best first.
func (h *hits) list() []hit {
	all := slices.Concat(h.ranks[:]...)
	slices.SortFunc(all, func(a, b hit) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.link, b.link), bytes.Compare(a.duid, b.duid))
	})
	return all
}

// lookUp adds what the indexes have for a text, and reports whether that is the answer, so that no scan is needed.
func (h *hits) lookUp(t *searchtext.Text) (done bool) {
	if t.MAC != nil { // so that a scan which is cut short has at least this client
		h.selected("mac", binding.Query{By: binding.ByClientID, Value: append([]byte{0, 3, 0, 1}, t.MAC...)})
		h.selected("mac", binding.Query{By: binding.ByMAC, Value: binding.AppendDUID4(nil, 1, t.MAC, nil)})
		return false
	}
	if t.Octets != nil {
		done = h.selected("duid", binding.Query{By: binding.ByClientID, Value: t.Octets})
		done = h.selected("relay-id", binding.Query{By: binding.ByRelayID, Value: t.Octets}) || done
		done = h.selected("client-id", binding.Query{By: binding.ByClientID, Value: t.Octets, Family: binding.IPv4}) || done
		done = h.selected("relay-id", binding.Query{By: binding.ByRelayID, Value: t.Octets, Family: binding.IPv4}) || done
	}
	if t.RemoteID != nil {
		done = h.selected("remote-id", binding.Query{By: binding.ByRemoteID, Value: t.RemoteID}) || done
	}
	place := t.Prefix
	if t.Address.IsValid() {
		place = netip.PrefixFrom(t.Address, t.Address.BitLen())
		done = h.holders("address", binding.Key{Prefix: place}) || done
	}
	for bits := place.Bits(); bits > 0 && place.Addr().Is6(); bits-- { // FindDelegated would not find prefixes that have ended
		found := h.holders("prefix", binding.Key{Prefix: netip.PrefixFrom(place.Addr(), bits).Masked(), Delegated: true})
		done = done || found && t.Address.IsValid()
	}
	if !t.Prefix.IsValid() {
		return done
	}
	key, _, ok := h.view.FindDelegated(t.Prefix.Addr())
	return ok && key.Prefix.Bits() <= t.Prefix.Bits() // unless one client has all of it, other leases may be inside it
}

// holders adds the clients that have an address or a prefix, or had it.
func (h *hits) holders(field string, key binding.Key) (found bool) {
	return h.selected(field, binding.Query{By: binding.ByAddress, Key: key})
}

// selected adds the clients that an index selects, also by leases that have ended.
func (h *hits) selected(field string, q binding.Query) (found bool) {
	q.Ended = true
	var c binding.Client
	for cursor := h.view.Select(q); !h.full() && cursor.Next(&c); found = true {
		h.add(&c, match{field, true})
	}
	return found
}

// scan compares every client with a text. It is false if ctx has ended before.
func (h *hits) scan(ctx context.Context, t *searchtext.Text) (complete bool) {
	m := newMatcher(t)
	return walk(ctx, h.view, binding.AnyFamily, func(c *binding.Client) bool {
		if found := m.client(c); found.field != "" {
			h.add(c, found)
		}
		return !h.full()
	})
}

// walk calls f with every client of a family until f returns false. It is false if ctx has ended before.
func walk(ctx context.Context, view binding.View, family binding.Family, f func(*binding.Client) bool) (complete bool) {
	var c binding.Client
	for cursor, n := view.Select(binding.Query{Ended: true, Family: family}), 0; cursor.Next(&c); n++ {
		if n%stretch == 0 {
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
