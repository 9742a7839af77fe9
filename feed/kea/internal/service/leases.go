package service

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/gaissmai/bart"

	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Leases remembers the declined addresses, and the leases whose subnet Kea no longer has. Kea's own count of declined addresses is of no use: it
// drifts when servers share a database, and with many subnets it is too costly to read. The zero value is ready, and safe for concurrent use.
type Leases struct {
	mu       sync.Mutex
	subnets  *subnetTable // nil until Kea's configuration is known
	resync   uint64       // counts the calls of Begin
	declined map[netip.Addr]heldAddress
	orphans  map[netip.Addr]orphan
}

// heldAddress is an address that Kea gives to no new client.
type heldAddress struct {
	until  int64  // by Kea's clock, in seconds since 1970
	resync uint64 // the newest one when the address was last seen
}

// orphan is a lease with the id of a subnet that Kea does not have.
type orphan struct {
	heldAddress
	subnet string
	place  netip.Addr // its relay's link-address, or else its own address
}

// subnetTable indexes the links of one configuration.
type subnetTable struct {
	byID      map[string]*binding.Link
	byAddress bart.Table[*binding.Link] // by prefixes, pools and link-addresses
	former    map[string]netip.Prefix   // the first prefixes of the ids that only earlier configurations had
	served    map[string]bool           // the ids that are not in byID, although their clients renew
	complete  bool                      // every subnet has an id, and is known
	shared    bool                      // other servers may keep leases of other subnets in the same database
	read      int64                     // when, by Kea's clock, in seconds since 1970
}

// Begin begins a resync. links is empty if Kea's configuration could not be read; all means that Kea has no others; shared that its leases are in
// an SQL database. now is Kea's time.
func (l *Leases) Begin(links []binding.Link, all, shared bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.resync++; len(links) == 0 && !all {
		return
	}
	t := &subnetTable{byID: map[string]*binding.Link{}, former: map[string]netip.Prefix{}, served: map[string]bool{}, complete: all, shared: shared,
		read: now.Unix()}
	if before := l.subnets; before == nil {
		l.declined, l.orphans = map[netip.Addr]heldAddress{}, map[netip.Addr]orphan{}
	} else {
		maps.Copy(t.former, before.former)
		for id, link := range before.byID {
			t.former[id] = link.Prefixes[0]
		}
	}
	for i := range links {
		link := &links[i]
		t.complete = t.complete && len(link.Names) > 0
		for _, id := range link.Names {
			t.byID[id] = link
			delete(t.former, id)
		}
		for _, p := range slices.Concat(link.Prefixes, link.Pools) {
			t.byAddress.Insert(p, link)
		}
		for _, a := range link.Relays {
			t.byAddress.Insert(netip.PrefixFrom(a, a.BitLen()), link)
		}
	}
	l.subnets = t
}

// Note takes the newest record of an address.
func (l *Leases) Note(r *record.Row) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, a, held := l.subnets, r.Prefix.Addr(), heldAddress{r.Until(), l.resync}
	delete(l.declined, a)
	delete(l.orphans, a)
	switch {
	case t == nil:
	case r.State == record.StateDeclined && r.Valid > 0:
		l.declined[a] = held
	case !r.Leased() || !t.mayHaveLost(r.Subnet):
	case r.Transaction() > t.read+int64(keastate.SameTime.Seconds()): // the subnet is new, or another server has it now
		t.served[string(r.Subnet)] = true
		delete(t.former, string(r.Subnet))
	default:
		o := orphan{held, string(r.Subnet), a}
		for _, relay := range r.Relays { // the last is closest to the client
			if relay.Link.IsGlobalUnicast() {
				o.place = relay.Link
			}
		}
		l.orphans[a] = o
	}
}

// Keep notes that a resync has the address of r, although a newer record is known.
func (l *Leases) Keep(r *record.Row) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if held, ok := l.declined[r.Prefix.Addr()]; ok {
		l.declined[r.Prefix.Addr()] = heldAddress{held.until, l.resync}
	}
}

// mayHaveLost reports whether a lease with this subnet id may be of a subnet that was deleted.
func (t *subnetTable) mayHaveLost(id []byte) bool {
	if !t.complete || t.byID[string(id)] != nil || len(id) == 0 || string(id) == "0" {
		return false
	}
	return !t.shared || t.former[string(id)].IsValid()
}

// End ends a complete resync, and forgets the addresses that it lacked.
func (l *Leases) End() {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.declined, func(_ netip.Addr, h heldAddress) bool { return h.resync != l.resync })
	maps.DeleteFunc(l.orphans, func(_ netip.Addr, o orphan) bool { return o.resync != l.resync })
}

// linksByID returns Kea's links by their subnet ids. The caller must not change the map.
func (l *Leases) linksByID() map[string]*binding.Link {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.subnets == nil {
		return nil
	}
	return l.subnets.byID
}

// countDeclined returns how many addresses of each link's pools are declined at Kea's time now, the link with most first.
func (l *Leases) countDeclined(now time.Time) (out []*ingestv1.Declined) {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := map[netip.Prefix]uint64{}
	for a, held := range l.declined {
		if held.until <= now.Unix() {
			delete(l.declined, a)
		} else if link, ok := l.subnets.byAddress.Lookup(a); ok && isPooled(link, a) {
			counts[link.Prefixes[0]]++
		}
	}
	for link, n := range counts {
		out = append(out, &ingestv1.Declined{Link: link.String(), Addresses: n})
	}
	slices.SortFunc(out, func(a, b *ingestv1.Declined) int {
		return cmp.Or(cmp.Compare(b.GetAddresses(), a.GetAddresses()), cmp.Compare(a.GetLink(), b.GetLink()))
	})
	return out[:min(len(out), ingestv1.MaxDeclined)]
}

func isPooled(link *binding.Link, a netip.Addr) bool {
	return binding.InRanges(link.AddressPools, a) || slices.ContainsFunc(link.Pools, func(p netip.Prefix) bool { return p.Contains(a) })
}

// findDeletedSubnets returns a problem for each subnet that Kea no longer has, while its leases are in force at Kea's time now.
func (l *Leases) findDeletedSubnets(now time.Time) (out []*ingestv1.Problem) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.subnets
	leases, lowest, renumbered := map[string]int{}, map[string]netip.Addr{}, map[string]bool{}
	for a, o := range l.orphans {
		if o.until <= now.Unix() {
			delete(l.orphans, a)
			continue
		}
		if leases[o.subnet]++; leases[o.subnet] == 1 || o.place.Less(lowest[o.subnet]) {
			lowest[o.subnet] = o.place
		}
		renumbered[o.subnet] = renumbered[o.subnet] || t.byAddress.Contains(o.place)
	}
	for _, id := range slices.Sorted(maps.Keys(leases)) {
		if !renumbered[id] && !t.served[id] && t.mayHaveLost([]byte(id)) {
			out = append(out, &ingestv1.Problem{Code: ingestv1.ProblemSubnetGone, Link: cmp.Or(t.former[id], usualSubnet(lowest[id])).String(),
				Text: fmt.Sprintf("Kea has %s of the subnet with the id %s, which is not in its configuration", binding.FormatCount(leases[id], "lease", "leases"), id)})
		}
	}
	return out
}

// usualSubnet guesses the subnet of an address, as the cluster does for a link that no source defines.
func usualSubnet(a netip.Addr) netip.Prefix {
	if a.Is4() {
		return netip.PrefixFrom(a, 24).Masked()
	}
	return netip.PrefixFrom(a, 64).Masked()
}
