// Package shared finds delegated prefixes that differ only in the bits after their prefix length. A DHCP server may treat them as two prefixes,
// but for routers and for the cluster they are one network.
package shared

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
)

// Warning is what the log says of two leases that Other has found.
const Warning = "two leases are for the same prefix, and the cluster keeps only the one that was renewed last. In the DHCP server, give one of them another prefix"

// Forever is the end of a lease that never runs out.
const Forever int64 = math.MaxInt64

// maxNetworks is the maximum number of networks that are tracked. Prefixes with bits set after their length are rare, but one server may delegate only
// such prefixes. For an untracked network, the cluster keeps the lease that was reported last. When that lease ends, no other lease takes its place. At
// the limit, leases of Kea take about 40 MB.
const maxNetworks = 1 << 16

// maxLeasesPerNetwork is the maximum number of leases that are tracked for one network.
const maxLeasesPerNetwork = 16

// Leases tracks the leases of each network in which a server has delegated a prefix with bits set after its length. The cluster should have
// the lease that was renewed last, and after its end the next newest. L is the type of a lease's report. The zero value is ready for use.
// Leases is not safe for concurrent use.
type Leases[L any] struct {
	networks map[netip.Prefix]*network[L]
	last     Lease[L] // the latest lease without extra bits; a list sorted by address has it just before the other leases of its network
	due      int64    // when Overdue must be called next, in seconds since 1970; 0 means never
}

// Lease is an active lease of a delegated prefix.
type Lease[L any] struct {
	Prefix  netip.Prefix
	Renewed int64  // the last transaction, in seconds since 1970
	Until   int64  // seconds since 1970
	List    uint64 // number of the server's newest full list when it reported the lease; a lease that a newer list lacks may have ended
	Older   bool   // whether the list will soon report a lease of the same network that was renewed later
	Report  L
}

type network[L any] struct {
	leases   []Lease[L]     // the lease that the cluster should have comes first
	reported netip.Prefix   // the lease that the cluster has
	named    []netip.Prefix // the prefixes whose conflict Other has already returned
}

// Expect starts to track the network of p. Without this call, a lease without extra bits is tracked only if a lease with such bits is already
// tracked, or comes next.
func (s *Leases[L]) Expect(p netip.Prefix) {
	at := p.Masked()
	if s.networks[at] != nil || len(s.networks) >= maxNetworks {
		return
	}
	if s.networks == nil {
		s.networks = map[netip.Prefix]*network[L]{}
	}
	s.networks[at] = &network[L]{}
	if s.last.Prefix == at {
		s.networks[at].leases, s.networks[at].reported = []Lease[L]{s.last}, at
	}
}

// Meet records an active lease, and reports whether to send it. It returns false if another lease of its network was renewed later.
func (s *Leases[L]) Meet(l Lease[L], now int64) bool {
	at := l.Prefix.Masked()
	if l.Prefix != at {
		s.Expect(l.Prefix)
	}
	n := s.networks[at]
	if n == nil {
		s.last = l
		return true
	}
	n.drop(l.Prefix, now)
	n.leases = append(n.leases, l)
	slices.SortFunc(n.leases, func(a, b Lease[L]) int { // the address only makes the order deterministic
		return cmp.Or(cmp.Compare(b.List, a.List), cmp.Compare(b.Renewed, a.Renewed), a.Prefix.Addr().Compare(b.Prefix.Addr()))
	})
	n.leases = n.leases[:min(len(n.leases), maxLeasesPerNetwork)]
	s.updateDue(n)
	if l.Older || n.leases[0].Prefix != l.Prefix {
		return false
	}
	n.reported = l.Prefix
	return true
}

// drop removes the lease of p, and all expired leases.
func (n *network[L]) drop(p netip.Prefix, now int64) {
	n.leases = slices.DeleteFunc(n.leases, func(l Lease[L]) bool { return l.Prefix == p || l.Until <= now })
}

// Has reports whether the lease of p is tracked.
func (s *Leases[L]) Has(p netip.Prefix) bool { return s.networks[p.Masked()].has(p) }

// Taken reports whether a lease of another prefix with the same network is tracked.
func (s *Leases[L]) Taken(p netip.Prefix) bool {
	n := s.networks[p.Masked()]
	return n != nil && slices.ContainsFunc(n.leases, func(l Lease[L]) bool { return l.Prefix != p })
}

func (n *network[L]) has(p netip.Prefix) bool {
	return n != nil && slices.ContainsFunc(n.leases, func(l Lease[L]) bool { return l.Prefix == p })
}

// Other returns another tracked prefix of the same network. first is true if no earlier call has returned this conflict for p.
func (s *Leases[L]) Other(p netip.Prefix) (other netip.Prefix, first bool) {
	n := s.networks[p.Masked()]
	if !n.has(p) || len(n.leases) < 2 {
		return netip.Prefix{}, false
	}
	if other = n.leases[0].Prefix; other == p {
		other = n.leases[1].Prefix
	}
	if slices.Contains(n.named, p) || len(n.named) >= maxLeasesPerNetwork {
		return other, false
	}
	n.named = append(n.named, other, p)
	return other, true
}

// Leave records that a lease has ended, and reports whether to send the end. ended is false if the cluster has another lease of the network.
// next is the report of the lease that takes its place, or nil if none is known. list is the number of the server's newest full list.
func (s *Leases[L]) Leave(p netip.Prefix, list uint64, now int64) (ended bool, next *L) {
	if s.last.Prefix == p {
		s.last = Lease[L]{}
	}
	n := s.networks[p.Masked()]
	if n == nil {
		return true, nil
	}
	if n.drop(p, now); len(n.leases) == 0 {
		delete(s.networks, p.Masked())
		return true, nil
	}
	if n.has(n.reported) {
		return false, nil
	}
	if n.reported = (netip.Prefix{}); n.leases[0].List != list { // either the current list will report it, or it has ended
		return true, nil
	}
	l := n.leases[0]
	n.reported = l.Prefix
	return true, &l.Report
}

// updateDue lowers s.due to the earliest expiry in a network that has several leases.
func (s *Leases[L]) updateDue(n *network[L]) {
	if len(n.leases) < 2 {
		return
	}
	for i := range n.leases {
		if until := n.leases[i].Until; until != Forever && (s.due == 0 || until < s.due) {
			s.due = until
		}
	}
}

// Due returns when Overdue must be called next, in seconds since 1970; 0: never.
func (s *Leases[L]) Due() int64 { return s.due }

// Overdue returns the reports of the leases that take the place of expired ones. It is needed because a server may not report an expiry.
func (s *Leases[L]) Overdue(list uint64, now int64) (next []*L) {
	if s.due == 0 || now < s.due {
		return nil
	}
	s.due = 0
	for at, n := range s.networks {
		if i := slices.IndexFunc(n.leases, func(l Lease[L]) bool { return l.Prefix == n.reported }); i >= 0 && n.leases[i].Until <= now {
			if _, l := s.Leave(n.reported, list, now); l != nil {
				next = append(next, l)
			}
		}
		if n.drop(netip.Prefix{}, now); len(n.leases) == 0 {
			delete(s.networks, at)
		}
		s.updateDue(n)
	}
	return next
}
