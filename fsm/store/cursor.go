package store

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/prefetch"
)

// Cursor iterates over the clients that a query selects. It does not allocate for each client.
type Cursor struct {
	st      *state
	query   binding.Query
	address record.Address
	byDUID  bool                                 // whether the walk is by the index of DUIDs
	duid    []byte                               // with byDUID: the DUID to look for
	room    [3 + binding.MaxHardwareAddress]byte // for duid
	byID4   bool                                 // whether the query's value is an id in the options of an IPv4 lease
	path    btree.Path                           // the record where the walk goes on
	ready   bool                                 // whether path leads anywhere yet
	pairs   btree.IndexPath                      // by index: the place being walked
	index   btree.IndexRoot
	keyHash uint32
	place   uint64 // by index: the place that path is in
	inPlace bool
	link    int        // of query.Links: all before have been passed
	page    btree.Page // the page that taken refers to
	taken   int        // clients taken from page
	ahead   []byte     // the part of the next page that is not prefetched yet
	share   int        // octets of ahead to prefetch for each client
}

var _ binding.Cursor = (*Cursor)(nil)

// Select returns a cursor over the clients that match the query. The caller must not change the query's slices while it uses the cursor.
func (v *View) Select(q binding.Query) binding.Cursor { return v.Walk(q) }

// Walk is like Select, but returns the concrete type *Cursor.
func (v *View) Walk(q binding.Query) *Cursor {
	c := new(Cursor)
	v.walk(c, q)
	return c
}

// Reselect is like Select, but avoids an allocation by reusing the cursor in the argument old. The caller must have finished using that
// cursor.
func (v *View) Reselect(old binding.Cursor, q binding.Query) binding.Cursor {
	c, ours := old.(*Cursor)
	if !ours {
		return v.Walk(q)
	}
	v.walk(c, q)
	return c
}

// walk resets c to the start of the query q.
func (v *View) walk(c *Cursor, q binding.Query) {
	*c = Cursor{st: v.state, query: q}
	switch ipv4 := q.Family == binding.IPv4; {
	case q.By == binding.ByAddress:
		c.address, c.query.Family = record.AddressOf(q.Key), binding.FamilyOf(q.Key.Prefix.Addr())
		c.by(v.table.Addresses, c.address.Hash(v.table.Hash))
	case q.By == binding.ByMAC:
		c.query.Family = binding.IPv4
		c.byClient(q.Value)
	case ipv4 && q.By == binding.ByRelayID:
		c.byID4 = true
		c.by(v.table.Relays, v.table.Hash.Of4(q.By, q.Value))
	case ipv4 && (q.By == binding.ByRemoteID || q.By == binding.ByClientID):
		c.byID4 = true
		c.by(v.table.Remotes, v.table.Hash.Of4(q.By, q.Value))
	case q.By == binding.ByClientID:
		c.byClient(q.Value)
	case q.By == binding.ByRelayID:
		c.by(v.table.Relays, v.table.Hash.Of(q.Value))
	case q.By == binding.ByRemoteID:
		c.by(v.table.Remotes, v.table.Hash.Of(q.Value))
	case q.By == binding.ByLinkAddress && q.Links == nil:
		c.query.Links = []binding.LinkID{}
	}
}

func (c *Cursor) by(index btree.IndexRoot, keyHash uint32) {
	c.index, c.keyHash = index, keyHash
	c.pairs.Seek(index.Root, index.Height, btree.Pair{KeyHash: keyHash})
}

func (c *Cursor) byClient(duid []byte) {
	c.byDUID, c.duid = true, duid
	c.by(c.st.table.DUIDs, c.st.table.Hash.Of(duid))
}

// goOnByMAC continues an IPv4 query by client-id after the index of ids is exhausted: it looks up the client whose hardware address equals
// the client-id. It returns false for other queries.
func (c *Cursor) goOnByMAC() bool {
	id := c.query.Value
	if !c.byID4 || c.byDUID || c.query.By != binding.ByClientID || len(id) < 2 || len(id) > 1+binding.MaxHardwareAddress {
		return false
	}
	*c = Cursor{st: c.st, query: c.query, byID4: true}
	c.byClient(binding.AppendDUID4(c.room[:0], id[0], id[1:], nil))
	return true
}

// Next stores the next client in *out, with all entries of that client on one link. It returns false if there are no more clients.
func (c *Cursor) Next(out *binding.Client) bool {
	for c.lead() {
		if c.fill(out) {
			return true
		}
	}
	return false
}

// lead moves the cursor to the record of the next client of the query's family. It returns false at the end. A link has one family, so
// links of the other family are skipped in one step.
func (c *Cursor) lead() bool {
	if c.index.Root != nil {
		for ; c.nextInIndex(); c.inPlace = false {
			if c.inFamily() {
				return true
			}
		}
		return c.goOnByMAC() && c.lead()
	}
	for c.nextOnLinks() {
		if c.query.ChangedAfter > 0 && c.skipUnchanged() {
			continue
		}
		if c.inFamily() {
			return true
		}
		c.path.Seek(c.st.table.Clients.Root, c.st.table.Clients.Height, &record.Key{Place: record.PlaceOf(record.LinkOf(c.path.Place())+1, 0)})
	}
	return false
}

// skipUnchanged skips the cursor's current page or record, if that page or record has no change after query.ChangedAfter. It reports whether it has skipped
// anything. If it skips nothing, it moves the cursor back to the first record of the current client, because an earlier call may have skipped that record.
func (c *Cursor) skipUnchanged() bool {
	p, after := &c.path, c.query.ChangedAfter
	if p.Page.Newest() <= after {
		p.NextChanged(after)
		return true
	}
	if _, newest := p.Record().Bounds(0); newest <= after {
		p.Slot++
		return true
	}
	p.Seek(c.st.table.Clients.Root, c.st.table.Clients.Height, &record.Key{Place: p.Place(), DUID: p.Record().DUID()})
	p.Settle()
	return false
}

func (c *Cursor) inFamily() bool {
	return c.query.Family == binding.AnyFamily || c.path.Record().Family() == c.query.Family
}

// nextOnLinks moves the cursor to the record of the next client on the query's links.
func (c *Cursor) nextOnLinks() bool {
	if !c.ready {
		c.ready = true
		if !c.path.Seek(c.st.table.Clients.Root, c.st.table.Clients.Height, &record.Key{}) {
			return false
		}
	}
	if !c.path.Settle() {
		return false
	}
	if c.query.Links == nil {
		return true
	}
	for {
		id := record.LinkOf(c.path.Place())
		if !c.passTo(id) {
			return false
		}
		if c.query.Links[c.link] == id {
			return true
		}
		c.path.Seek(c.st.table.Clients.Root, c.st.table.Clients.Height, &record.Key{Place: record.PlaceOf(c.query.Links[c.link], 0)})
		if !c.path.Settle() {
			return false
		}
	}
}

// passTo skips the query's links with a number below id. It returns false if no link is left.
func (c *Cursor) passTo(id binding.LinkID) bool {
	links := c.query.Links
	if c.link < len(links) && links[c.link] < id {
		i, _ := slices.BinarySearch(links[c.link:], id)
		c.link += i
	}
	return c.link < len(links)
}

// nextInIndex moves the cursor to the next client at a place that the index has for the query.
func (c *Cursor) nextInIndex() bool {
	for {
		if c.inPlace && c.path.Settle() && c.path.Place() == c.place {
			return true
		}
		c.inPlace = false
		place, ok := c.nextPlace()
		if !ok {
			return false
		}
		c.place = place
		c.goTo(place)
		c.inPlace = c.query.Only || !c.isOver()
	}
}

// isOver reports whether the cursor can skip a place with several records, because the query asks for an address in force and no client
// there has it. Otherwise it would read whole clients, and one may have had thousands of addresses.
func (c *Cursor) isOver() bool {
	p := &c.path
	return c.query.By == binding.ByAddress && !c.query.Ended && p.Settle() && p.Place() == c.place && !p.Alone() && !c.st.table.Holds(c.place, &c.address)
}

// nextPlace returns the next place from the index that is on one of the query's links.
func (c *Cursor) nextPlace() (uint64, bool) {
	for c.pairs.Settle() && c.pairs.Pair().KeyHash == c.keyHash {
		q := c.pairs.Pair()
		place := q.Place()
		if c.byDUID {
			place = record.PlaceOf(binding.LinkID(q.Link), c.keyHash)
		}
		if c.ready && place <= c.place {
			c.passPlace()
			continue
		}
		if c.query.Links != nil {
			id := record.LinkOf(place)
			if !c.passTo(id) {
				return 0, false
			}
			if want := c.query.Links[c.link]; want != id {
				c.pairs.Seek(c.index.Root, c.index.Height, btree.Pair{KeyHash: c.keyHash, Link: uint32(want)})
				continue
			}
		}
		c.pairs.Slot++
		return place, true
	}
	return 0, false
}

// passPlace skips an index pair whose place the cursor has already visited. AppendPlain may have moved far ahead without the index.
func (c *Cursor) passPlace() {
	l, at := c.pairs.Leaf, btree.PairOf(c.keyHash, c.place)
	if !c.byDUID && l.P[l.N-1].Less(at) {
		c.pairs.Seek(c.index.Root, c.index.Height, at)
		return
	}
	c.pairs.Slot++
}

// goTo moves the cursor forward to the first record at the place.
func (c *Cursor) goTo(place uint64) {
	p := &c.path
	if c.ready && p.Page != nil {
		if p.Slot < p.Page.Count() && p.Place() == place {
			return
		}
		d := p.Depth - 1
		n := p.Nodes[d]
		if i := p.At[d]; i+1 < n.N && place < n.Place[i+1] {
			p.Slot = p.Page.LowerPlace(place)
			return
		}
		if place < n.Place[n.N-1] {
			p.At[d] = n.Find(&record.Key{Place: place})
			p.Page = n.Pages[p.At[d]]
			p.Slot = p.Page.LowerPlace(place)
			return
		}
	}
	c.ready = true
	p.Seek(c.st.table.Clients.Root, c.st.table.Clients.Height, &record.Key{Place: place})
}

// fill decodes the records of the client at c.path into out, moves to the next client, and reports whether the client matches the query.
func (c *Cursor) fill(out *binding.Client) (matched bool) {
	c.planFetch()
	c.taken, c.ahead = c.taken+1, fetchPart(c.ahead, c.share)
	if c.query.Only && !c.path.Alone() {
		return c.takeOnly(out)
	}
	matched = c.take(out)
	return matched && (!c.byDUID || string(out.DUID) == string(c.duid))
}

// dense is how many clients a walk by index must take from a page before it prefetches the next page.
const dense = 4

// planFetch decides, once for each page, to fetch the next one if the walk is likely to go on there: a part with each client. The processor
// fetches only some dozen lines of its cache at a time, and would wait if it were asked for a whole page.
func (c *Cursor) planFetch() {
	if p := &c.path; len(c.page) == 0 || &p.Page[0] != &c.page[0] {
		c.ahead = nil
		if c.index.Root == nil || c.taken >= dense {
			c.ahead = p.Following()
			c.share = len(c.ahead) / max(1, min(c.taken, p.Page.Count())*3/4) // done early, so that the last part has come in time
		}
		c.page, c.taken = p.Page, 0
	}
}

// fetchPart begins to fetch the first n octets, and returns the rest.
func fetchPart(ahead []byte, n int) []byte {
	if n = min(n, len(ahead)); n > 0 {
		prefetch.Octets(ahead[:n])
	}
	return ahead[n:]
}
