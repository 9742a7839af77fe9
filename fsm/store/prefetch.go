package store

import (
	"bytes"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/internal/prefetch"
)

// touches holds the tree paths that a batch of changes will need. Their memory is prefetched for many changes at once, before the changes
// are applied one by one. This is several times faster, because the cache misses overlap.
type touches struct {
	places []uint64
	ways   []way // to what is at places
	pages  []page
	nodes  []*inner
	asked  []int       // changes whose addresses are looked up
	index  pairTouches // of these addresses

	hints [touchAhead]hint
	links uint64 // how often the link table had changed
}

// hint is the result of the prefetch for one change. Other changes may have been applied since, so a hint is verified before use.
type hint struct {
	place   uint64 // the client's place, valid while the link table is unchanged; 0 if it is not known yet
	way     int    // index in touches.ways of the path to that place
	unknown int    // if no record had its address: the number of that address in touches.index, from 1; else 0
}

// way is how a path went down a tree: at which child of each node, and to which record.
type way struct {
	at [maxDepth]uint8
	i  uint16
}

// touchAhead is the number of changes that are prefetched together. More would evict each other from the processor's L2 cache, about a
// megabyte, before they are applied.
const touchAhead = 96

// touch prefetches the tree paths for several changes at once, level by level. Most changes are renewals. The client's record, which is
// needed anyway, shows this, so renewals skip the address index.
func (s *Store) touch(src *source, changes []binding.Change) {
	t := &s.touched
	t.links = s.links.Changes()
	s.touchClients(src, changes)
	t.index.pairs, t.asked = t.index.pairs[:0], t.asked[:0]
	for i := range changes {
		h := &t.hints[i]
		a := address{}
		if e := changes[i].Event; e == binding.Upsert || e == binding.End {
			a = addressOf(changes[i].Binding.Key())
		}
		if h.place == 0 || len(t.pages) == 0 || !t.pages[h.way].holds(&t.ways[h.way], h.place, changes[i].Binding.DUID, &a) {
			t.asked = append(t.asked, i)
			t.index.pairs = append(t.index.pairs, pair{thing: a.hash(s.hash)})
		}
	}
	if len(t.asked) > 0 {
		s.touchAddresses(changes)
	}
}

// touchClients fetches the records of the clients whose place is sure.
func (s *Store) touchClients(src *source, changes []binding.Change) {
	t := &s.touched
	t.places = t.places[:0]
	var before *binding.Binding
	var relay netip.Addr
	for i := range changes {
		b, h := &changes[i].Binding, &t.hints[i]
		*h = hint{}
		if changes[i].Event != binding.Upsert {
			continue
		}
		if before == nil || !bytes.Equal(b.Chain, before.Chain) {
			relay, _ = b.Chain.LinkAddress()
		}
		before = b
		f := link.Facts{Source: src.name, Name: b.LinkName, LinkAddress: relay, Prefix: b.Prefix, Delegated: b.Kind == binding.PD}
		if f.Delegated && len(b.Chain) == 0 {
			continue // it may follow an address of its client
		}
		id := s.links.Known(f)
		if id == 0 {
			continue
		}
		h.place = place(id, s.hash.of(b.DUID))
		if n := len(t.places); n == 0 || t.places[n-1] != h.place {
			t.places = append(t.places, h.place)
		}
		h.way = len(t.places) - 1
	}
	s.clients.touch(t, 0)
}

// touchAddresses looks up the addresses of changes that are not renewals, and fetches the records that have them.
func (s *Store) touchAddresses(changes []binding.Change) {
	t := &s.touched
	s.addresses.touch(&t.index)
	clients := len(t.places)
	for k, l := range t.index.leaves {
		i := t.asked[k]
		if l != nil {
			thing := t.index.pairs[k].thing
			if j := l.lower(t.index.pairs[k]); j < l.n && l.p[j].thing == thing {
				t.places = append(t.places, l.p[j].place())
				continue
			}
		}
		if changes[i].Event == binding.Upsert {
			t.hints[i].unknown = k + 1
		}
	}
	s.clients.touch(t, clients)
}

// touch fetches the clients' records at into.places, but for the first ones, into the processor's caches, and notes the ways to them.
func (t *tree) touch(into *touches, first int) {
	into.ways, into.pages = into.ways[:first], into.pages[:first]
	if t.root.n == 0 {
		into.places = into.places[:first]
	}
	places := into.places[first:]
	into.nodes = into.nodes[:0]
	for range places {
		into.nodes = append(into.nodes, t.root)
		into.ways = append(into.ways, way{})
	}
	ways := into.ways[first:]
	for d := range t.height { // as in pairTree.touch
		for i, n := range into.nodes {
			ways[i].at[d] = uint8(n.find(&key{place: places[i]}))
		}
		for i, n := range into.nodes {
			if j := ways[i].at[d]; d < t.height-1 {
				into.nodes[i] = n.kids[j]
			} else {
				into.pages = append(into.pages, n.pages[j])
			}
		}
		if d == t.height-2 {
			for _, n := range into.nodes {
				prefetch.Value(&n.place)
			}
		}
	}
	if t.epochs != nil { // the writer notes a change in the bounds
		for i, n := range into.nodes {
			j := ways[i].at[t.height-1]
			prefetch.Value(&n.due[j])
			prefetch.Value(&n.newest[j])
		}
	}
	pages := into.pages[first:]
	for _, pg := range pages {
		prefetch.Octets(pg[:usualDirectory])
	}
	for i, pg := range pages {
		j := pg.lowerPlace(places[i])
		ways[i].i = uint16(j)
		if j < pg.count() && pg.place(j) == places[i] {
			prefetch.Octets(pg.record(j))
		} else if t.epochs != nil { // the writer puts a new client's record here
			prefetch.Octets(pg[max(0, pg.heap()-usualRecord):pg.heap()])
		}
	}
}

const (
	usualDirectory = 256 // octets of a page's header and directory, with 18 clients
	usualRecord    = 224 // octets of a client with an address and a prefix, behind one relay
)

// holds reports whether the client's record to which the way leads in the page has the address in force; the way then ends at that record.
func (p page) holds(w *way, lh uint64, duid []byte, a *address) bool {
	for i, n := int(w.i), p.count(); i < n && p.place(i) == lh; i++ {
		if r := p.record(i); r.isOf(duid) && r.liveAt(a) >= 0 {
			w.i = uint16(i)
			return true
		}
	}
	return false
}

// follow goes down the noted path again, and sets p to the page where it ended; false if this path no longer exists.
func (p *path) follow(t *tree, w *way) bool {
	p.depth = t.height
	n := t.root
	for d := range t.height {
		i := int(w.at[d])
		if i >= n.n {
			return false
		}
		p.nodes[d], p.at[d] = n, i
		if d == t.height-1 {
			p.page = n.pages[i]
			break
		}
		n = n.kids[i]
	}
	p.i = int(w.i)
	return true
}

// again follows the path that was noted for a client, and sets p to the client's only record, or to the place where its first record
// belongs. sure is false if that must be searched for in the normal way: the page alone shows it only if the place is between records of
// other clients.
func (s *Store) again(p *path, touched *hint, lh uint64, duid []byte) (found, sure bool) {
	if touched == nil || touched.place != lh || touched.way >= len(s.touched.ways) || !p.follow(s.clients, &s.touched.ways[touched.way]) {
		return false, false
	}
	p.i = p.page.lowerPlace(lh)
	n := p.page.count()
	if p.i == 0 || p.i == n {
		return false, false
	}
	if p.place() != lh {
		return false, true
	}
	return true, p.i+1 < n && p.page.place(p.i+1) != lh && p.record().isOf(duid)
}

// marks holds the changes since the last call of TakeMarks, in order. Only the writer uses it.
type marks struct {
	limit int // how many are kept at most; 0: none is
	made  []binding.Mark
	lost  uint64 // number of the newest change that was dropped
}

// keepMarks is the largest capacity at which the list is reused. A changed link may move millions of bindings in one log entry.
const keepMarks = 1 << 17

// CollectMarks makes the store record each change as a binding.Mark, for TakeMarks. The argument limit is the maximum number of changes
// that are kept between two calls of TakeMarks. Only the writer goroutine may call CollectMarks.
func (s *Store) CollectMarks(limit int) { s.marks = marks{limit: limit} }

// TakeMarks returns the changes since the previous call, in order. The slice is valid until the next write. If there were more changes than
// the limit of CollectMarks, the oldest changes were dropped. The result lost is the number of the newest dropped change, or 0 if none was
// dropped. Only the writer goroutine may call TakeMarks.
func (s *Store) TakeMarks() (made []binding.Mark, lost uint64) {
	m := &s.marks
	made, lost = m.made, m.lost
	m.made, m.lost = m.made[:0], 0
	if cap(made) > keepMarks {
		m.made = nil
	}
	return made, lost
}

// Change returns the number of the newest change. Only the writer goroutine may call this method.
func (s *Store) Change() uint64 { return s.mark }

// nextMark numbers the next change, which is of a client at the place.
func (s *Store) nextMark(lh uint64) uint64 {
	s.mark = max(s.mark, binding.ChangesFrom(s.clock)) + 1
	m := &s.marks
	if m.limit > 0 {
		if len(m.made) == m.limit {
			m.lost, m.made = m.made[m.limit-1].Change, m.made[:0]
		}
		m.made = append(m.made, binding.Mark{Change: s.mark, Place: lh})
	}
	return s.mark
}

// Continue prepares a freshly restored store to replace the store in the argument. The new store takes over the LinksChanged counter, the
// limit of CollectMarks, and the conflict counters. Conflicts and events start empty. Only the writer goroutine may call Continue.
func (s *Store) Continue(old *Store) {
	s.linksBefore = old.linksChanged() + 1
	s.CollectMarks(old.marks.limit)
	if s.events = old.events; s.events != nil {
		s.events.Restart(s.clock, s.index)
	}
	s.disputes.follow(&old.disputes, s.clock)
}

// linksChanged counts the events that may make a link-address select other links: a link is added, changed or removed, or a link gets its
// first or loses its last binding with that link-address.
func (s *Store) linksChanged() uint64 { return s.linksBefore + s.links.Changes() + s.census.changes }
