package link

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Links is an immutable snapshot of the link table. It may be read from any goroutine.
type Links struct {
	agents *agentCache // only in a snapshot

	chunks     []*chunk             // what is known of each link, by number
	n          int                  // links in use
	configured prefixLinks          // the configured links by prefix
	others     prefixLinks          // the links that no source defines, by prefix
	relays     prefixMap[*linkList] // by relay address: the configured links that list it
	moving     bool                 // whether bindings may still be on former links: see review.go
	former     prefixMap[*linkList] // by prefix: links that its link-addresses selected before the changes that are being reviewed
}

// linkList is the links that have one prefix, or list one relay address, by canonical prefix set; in former, by number.
type linkList = sorted[binding.LinkID]

const chunkLinks = 128

// chunk holds the links of consecutive numbers. It is changed in place only in the epoch in which it was made.
type chunk struct {
	epoch   uint64
	records [chunkLinks]record
}

// record is one link. Most links of a large table are made up: of one prefix, and nothing else.
type record struct {
	prefix netip.Prefix // its first prefix
	set    *set         // nil for a link of one prefix that no source defines
}

// set holds the properties of a link other than its first prefix. It never changes.
type set struct {
	identity []byte
	prefixes []netip.Prefix
	relays   []netip.Addr
	labels   []string
	pools    []netip.Prefix
	servers  []Server // of an IPv4 link
	details
	networkOf string // the source that defines the shared network
}

func (r *record) used() bool { return r.prefix.IsValid() }

func (r *record) configured() bool { return r.set != nil && len(r.set.labels) > 0 }

// count is how many prefixes the link has.
func (r *record) count() int {
	switch {
	case r.set != nil:
		return len(r.set.prefixes)
	case r.used():
		return 1
	}
	return 0
}

// prefixes iterates over the link's prefixes in order.
func (r *record) prefixes(yield func(netip.Prefix) bool) {
	if r.set == nil {
		yield(r.prefix)
		return
	}
	for _, p := range r.set.prefixes {
		if !yield(p) {
			return
		}
	}
}

var noRecord record

// record is what is known of the link; an empty record for an unknown one.
func (l *Links) record(id binding.LinkID) *record {
	at := int(id) / chunkLinks
	if at >= len(l.chunks) || l.chunks[at] == nil {
		return &noRecord
	}
	return &l.chunks[at].records[int(id)%chunkLinks]
}

// Len returns the number of links. It counts the links that sources define, and the links that Table.Home has created automatically.
func (l *Links) Len() int { return l.n }

// All iterates over the links in the order of their numbers.
func (l *Links) All() iter.Seq[binding.LinkID] {
	return func(yield func(binding.LinkID) bool) {
		for at, c := range l.chunks {
			if c == nil {
				continue
			}
			for i := range c.records {
				if c.records[i].used() && !yield(binding.LinkID(at*chunkLinks+i)) {
					return
				}
			}
		}
	}
}

// Select finds the links that the link-address of a query selects, and appends them to dst, sorted and without duplicates. A link is
// selected if it lists the address as a relay address, or if the link's prefix is the longest match for the address.
//
// Several links can have that prefix. For example, two DHCP servers serve one subnet, and only one server has the subnet in a shared
// network.
//
// After a change of link definitions, bindings need some time to move to their new links. During that time, Select also includes the links
// that the address selected before the change.
func (l *Links) Select(dst []binding.LinkID, a netip.Addr) []binding.LinkID {
	if !a.IsValid() {
		return dst
	}
	from, k := len(dst), addrKey(a)
	dst = l.holding(dst, k)
	if l.moving {
		dst = l.appendFormer(dst, k)
	}
	if listing, ok := l.relays.get(k); ok {
		dst = listing.appendTo(dst)
	}
	slices.Sort(dst[from:])
	return dst[:from+len(slices.Compact(dst[from:]))]
}

// holding appends the configured links with the longest prefix that holds k or, if there are none, the other links with the longest.
func (l *Links) holding(dst []binding.LinkID, k prefixKey) []binding.LinkID {
	for _, links := range []*prefixLinks{&l.configured, &l.others} {
		if p, _, ok := links.longest(k); ok {
			return links.appendHaving(dst, p)
		}
	}
	return dst
}

// Holding returns the link whose prefix is the longest match for the address. Links that a source defines take precedence over all other
// links. If two links have the same prefix, the one with the lower Identity is returned.
func (l *Links) Holding(a netip.Addr) (binding.LinkID, bool) {
	_, id, ok := l.holder(a)
	return id, ok
}

// Prefixes returns the link's prefixes, sorted by address and length, or nil for an unknown link. The caller must not change them.
func (l *Links) Prefixes(id binding.LinkID) []netip.Prefix {
	r := l.record(id)
	switch {
	case !r.used():
		return nil
	case r.set == nil:
		return []netip.Prefix{r.prefix}
	}
	return r.set.prefixes
}

// Relays returns the addresses that relays on the link use as link-address, sorted. The caller must not change them.
func (l *Links) Relays(id binding.LinkID) []netip.Addr {
	if r := l.record(id); r.set != nil {
		return r.set.relays
	}
	return nil
}

// Pools returns the link's pools of delegated prefixes or of IPv4 addresses, sorted. The caller must not change them.
func (l *Links) Pools(id binding.LinkID) []netip.Prefix {
	if r := l.record(id); r.set != nil {
		return r.set.pools
	}
	return nil
}

// Labels returns the link's labels as "source/label", sorted. A link has no labels if no source defines it. The caller must not change the
// slice.
func (l *Links) Labels(id binding.LinkID) []string {
	if r := l.record(id); r.set != nil {
		return r.set.labels
	}
	return nil
}

// Configured reports whether a source defines the link.
func (l *Links) Configured(id binding.LinkID) bool { return l.record(id).configured() }

// Identity returns the canonical encoding of the link's prefix set. The prefixes are sorted, and each is encoded as the address (16 octets)
// and the length (1 octet). IPv4 prefixes are IPv4-mapped. The result is the same on every node, and does not depend on the link's number.
// The caller must not change the result.
func (l *Links) Identity(id binding.LinkID) []byte {
	if r := l.record(id); r.set != nil {
		return r.set.identity
	}
	return l.appendIdentity(nil, id)
}

func (l *Links) appendIdentity(dst []byte, id binding.LinkID) []byte {
	r := l.record(id)
	switch {
	case !r.used():
		return dst
	case r.set != nil:
		return append(dst, r.set.identity...)
	}
	return appendPrefix(dst, r.prefix)
}

// Representative returns an address that selects this link in a query. This is the lowest address in the link's prefixes, not counting
// addresses that are inside a longer prefix of another link. If there is no such address, the result is the link's lowest relay address. If
// the link has no relay address either, the result is the lowest address of the link's first prefix. For an unknown link, the result is the
// zero Addr.
func (l *Links) Representative(id binding.LinkID) netip.Addr {
	r := l.record(id)
	if !r.used() {
		return netip.Addr{}
	}
	var lowest netip.Addr
	for p := range r.prefixes {
		if lowest.IsValid() && lowest.Compare(p.Addr()) <= 0 {
			break
		}
		if a := l.lowest(id, p); a.IsValid() && (!lowest.IsValid() || a.Less(lowest)) {
			lowest = a
		}
	}
	if lowest.IsValid() {
		return lowest
	}
	if r.set != nil && len(r.set.relays) > 0 {
		return r.set.relays[0]
	}
	return r.prefix.Addr()
}

// lowest returns the lowest address in p, a prefix of the link id, for which Holding returns this link. It returns the zero Addr if there
// is none.
func (l *Links) lowest(id binding.LinkID, p netip.Prefix) netip.Addr {
	for a := p.Addr(); p.Contains(a); {
		q, holder, _ := l.holder(a)
		switch {
		case holder == id:
			return a
		case int(q.bits) <= p.Bits():
			return netip.Addr{} // another link has all of p
		}
		a = after(q.prefix())
	}
	return netip.Addr{}
}

// holder is like Holding, but also returns the matching prefix.
func (l *Links) holder(a netip.Addr) (prefixKey, binding.LinkID, bool) {
	k := addrKey(a)
	if p, id, ok := l.configured.longest(k); ok {
		return p, id, true
	}
	return l.others.longest(k)
}

// after is the address after the last one of a link's prefix p; the zero Addr when there is none.
func after(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for i := range b {
		switch bits := p.Bits() - 8*i; {
		case bits <= 0:
			b[i] = 0xff
		case bits < 8:
			b[i] |= 0xff >> bits
		}
	}
	last, _ := netip.AddrFromSlice(b)
	return last.Next()
}
