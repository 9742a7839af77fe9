package link

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Table holds all links, and the link definitions of each source. A Table is not safe for concurrent use; readers use Snapshot.
type Table struct {
	links   Links  // the newest state; parts that a snapshot shares are copied before they change
	taken   *Links // the snapshot of the newest state, until the next change
	epoch   uint64 // counts snapshots: a chunk of an earlier epoch is shared with one
	sharing bool   // whether the list of chunks is shared with a snapshot

	configured claims // prefixes of links that a source defines
	others     claims // prefixes of all other links

	review    uint64 // the position that Review returns
	again     bool   // whether another review follows this one
	reselects bool   // see TakeReselection
	pools     claims // pools of delegated prefixes of links that a source defines
	pool      prefixLinks
	fit       []linkList // scratch buffer of proof
	pooled    []linkList // scratch buffer of proof

	changes uint64 // see Changes
	homes   homes  // cache of home; valid while changes stays the same

	records tally                             // by link number: client records on the link
	numbers numbers                           // link numbers in use
	sets    map[string]binding.LinkID         // links of several prefixes, by identity
	sources map[string]*source                // by name
	defined map[binding.LinkID][]reference    // the definitions of each configured link, by source and label
	former  map[binding.LinkID][]netip.Prefix // links.former, by link
}

// New returns an empty link table.
func New() *Table {
	t := &Table{
		sets:    map[string]binding.LinkID{},
		sources: map[string]*source{},
		defined: map[binding.LinkID][]reference{},
		former:  map[binding.LinkID][]netip.Prefix{},
	}
	t.numbers.mark(0) // there is no link 0
	t.configured = newClaims(&t.links.configured)
	t.others = newClaims(&t.links.others)
	t.pools = newClaims(&t.pool)
	t.links.relays, t.links.former = newPrefixMap[*linkList](), newPrefixMap[*linkList]()
	return t
}

// Snapshot returns the current state of the table, for readers. It is cheap, because the table is copied on write.
func (t *Table) Snapshot() *Links {
	if t.taken == nil {
		links := t.links
		links.agents = &agentCache{within: map[[3]string]bool{}}
		t.taken = &links
		t.epoch++
		t.sharing = true
	}
	return t.taken
}

// Changes returns a counter that grows whenever a link is added, changed or removed. The counter is local to this table: after ParseTable
// it starts at an arbitrary value.
func (t *Table) Changes() uint64 { return t.changes }

// Len returns the number of links. It counts the links that sources define, and the links that Home has created automatically.
func (t *Table) Len() int { return t.links.n }

// Configured reports whether a source defines the link.
func (t *Table) Configured(id binding.LinkID) bool { return t.links.Configured(id) }

// FirstPrefix returns the first of the link's prefixes, without allocating. It is invalid for an unknown link.
func (t *Table) FirstPrefix(id binding.LinkID) netip.Prefix {
	r := t.links.record(id)
	if r.set != nil {
		return r.set.prefixes[0]
	}
	return r.prefix
}

// Acquire increments the link's reference count. Call it when a client record is added to the link.
func (t *Table) Acquire(id binding.LinkID) { *t.records.at(id)++ }

// Release decrements the link's reference count. Call it when a client record is removed from the link. If the link then has no records,
// and no source defines it, the link is removed.
func (t *Table) Release(id binding.LinkID) {
	n := t.records.at(id)
	if *n == 0 {
		panic(fmt.Sprintf("link %d released more often than acquired", id))
	}
	*n--
	t.drop(id)
}

// drop takes the link out of the table if nothing needs it.
func (t *Table) drop(id binding.LinkID) {
	r := t.links.record(id)
	if *t.records.at(id) > 0 || r.configured() {
		return
	}
	for p := range r.prefixes {
		t.yield(&t.others, p, id)
	}
	if r.set != nil {
		delete(t.sets, string(r.set.identity))
	}
	t.removeFormer(id)
	t.setRecord(id, record{})
	t.numbers.release(id)
}

// setRecord stores the record of a link, copying on write. An empty record removes the link.
func (t *Table) setRecord(id binding.LinkID, r record) {
	t.taken = nil
	t.changes++
	at, i := int(id)/chunkLinks, int(id)%chunkLinks
	if t.sharing {
		t.links.chunks, t.sharing = slices.Clone(t.links.chunks), false
	}
	for at >= len(t.links.chunks) {
		t.links.chunks = append(t.links.chunks, nil)
	}
	c := t.links.chunks[at]
	switch {
	case c == nil:
		c = &chunk{epoch: t.epoch}
	case c.epoch != t.epoch:
		c = &chunk{epoch: t.epoch, records: c.records}
	}
	t.links.chunks[at] = c
	if c.records[i].used() {
		t.links.n--
	}
	if r.used() {
		t.links.n++
	}
	c.records[i] = r
}

// compare orders links by their canonical prefix sets.
func (l *Links) compare(a, b binding.LinkID) int {
	if a == b {
		return 0
	}
	var x, y [octetsOfPrefix]byte
	return bytes.Compare(l.appendIdentity(x[:0], a), l.appendIdentity(y[:0], b))
}

// has reports whether a link is in a list.
func (l *Links) has(list *linkList, id binding.LinkID) bool {
	return id != 0 && list.from(id, l.compare) == id
}

// octetsOfPrefix is how many octets a prefix has in an identity: 16 of address, one of length.
const octetsOfPrefix = 17

// appendPrefix appends a prefix of a link to the identity that distinguishes links.
func appendPrefix(dst []byte, p netip.Prefix) []byte {
	a := p.Addr().As16()
	return append(append(dst, a[:]...), byte(p.Bits()+128-p.Addr().BitLen()))
}
