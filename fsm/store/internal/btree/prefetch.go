package btree

import (
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/prefetch"
)

// TreePrefetch is the input and the result of Tree.Prefetch.
type TreePrefetch struct {
	Places []uint64
	Ways   []way // to the records at the places
	Pages  []Page
	nodes  []*Inner
}

// PrefetchAhead is the number of changes that are prefetched together. More would evict each other from the processor's L2 cache, about a
// megabyte, before they are applied.
const PrefetchAhead = 96

// way is a path without pointers: the number of the child at each depth, and the slot of the record.
type way struct {
	at [maxDepth]uint8
	i  uint16
}

// Prefetch loads the records at into.Places[first:] into the processor's caches, and notes the ways to them.
func (t *Tree) Prefetch(into *TreePrefetch, first int) {
	into.Ways, into.Pages = into.Ways[:first], into.Pages[:first]
	if t.Root.N == 0 {
		into.Places = into.Places[:first]
	}
	places := into.Places[first:]
	into.nodes = into.nodes[:0]
	for range places {
		into.nodes = append(into.nodes, t.Root)
		into.Ways = append(into.Ways, way{})
	}
	ways := into.Ways[first:]
	for d := range t.Height { // as in Index.Prefetch
		for i, n := range into.nodes {
			ways[i].at[d] = uint8(n.Find(&record.Key{Place: places[i]}))
		}
		for i, n := range into.nodes {
			if j := ways[i].at[d]; d < t.Height-1 {
				into.nodes[i] = n.kids[j]
			} else {
				into.Pages = append(into.Pages, n.Pages[j])
			}
		}
		if d == t.Height-2 {
			for _, n := range into.nodes {
				prefetch.Value(&n.Place)
			}
		}
	}
	if t.Epochs != nil { // the writer notes a change in the bounds
		for i, n := range into.nodes {
			j := ways[i].at[t.Height-1]
			prefetch.Value(&n.due[j])
			prefetch.Value(&n.Newest[j])
		}
	}
	pages := into.Pages[first:]
	for _, pg := range pages {
		prefetch.Octets(pg[:usualDirectory])
	}
	for i, pg := range pages {
		j := pg.LowerPlace(places[i])
		ways[i].i = uint16(j)
		if j < pg.Count() && pg.Place(j) == places[i] {
			prefetch.Octets(pg.Record(j))
		} else if t.Epochs != nil { // the writer puts a new client's record here
			prefetch.Octets(pg[max(0, pg.heap()-usualRecord):pg.heap()])
		}
	}
}

const (
	usualDirectory = 256 // octets of a page's header and directory, with 18 clients
	usualRecord    = 224 // octets of a client with an address and a prefix, behind one relay
)

// Holds reports whether the client has an active lease of the address in this page. It searches from w on, and moves w to the record that it
// finds.
func (p Page) Holds(w *way, place uint64, duid []byte, a *record.Address) bool {
	for i, n := int(w.i), p.Count(); i < n && p.Place(i) == place; i++ {
		if r := p.Record(i); r.IsOf(duid) && r.FindActive(a) >= 0 {
			w.i = uint16(i)
			return true
		}
	}
	return false
}

// Follow goes down the noted path again, and sets p to the page where it ended; false if this path no longer exists.
func (p *Path) Follow(t *Tree, w *way) bool {
	p.Depth = t.Height
	n := t.Root
	for d := range t.Height {
		i := int(w.at[d])
		if i >= n.N {
			return false
		}
		p.Nodes[d], p.At[d] = n, i
		if d == t.Height-1 {
			p.Page = n.Pages[i]
			break
		}
		n = n.kids[i]
	}
	p.Slot = int(w.i)
	return true
}
