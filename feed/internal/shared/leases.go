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

// most is how many networks are kept: such prefixes are rare, but a server may have nothing else. Of the leases in a network beyond them,
// the cluster has the one that was reported last, and none once that has ended. Full, they take some 40 MB with leases of Kea.
const most = 1 << 16

// mostLeases is how many leases of one network are told apart.
const mostLeases = 16

// Leases has the leases of each network in which a server has delegated a prefix with bits behind its length. The cluster is to have the one
// that was renewed last, and when that ends, the one before. L is what is reported of a lease. The zero value is ready for use, by one
// goroutine.
type Leases[L any] struct {
	met  map[netip.Prefix]*network[L]
	last Lease[L] // the last one without such bits: lists in the order of addresses have it just before the others of its network
	due  int64    // when Overdue has something to do; 0: never
}

// Lease is a delegated prefix in force.
type Lease[L any] struct {
	Prefix  netip.Prefix
	Renewed int64  // the last transaction, in seconds since 1970
	Until   int64  // seconds since 1970
	List    uint64 // the number of the server's newest full list when it told of the lease: one that a newer list lacks may have ended
	Older   bool   // the list is about to tell of one in the same network that was renewed later
	Report  L
}

type network[L any] struct {
	leases   []Lease[L]     // the one that the cluster is to have first
	reported netip.Prefix   // the one that it has
	named    []netip.Prefix // see Other
}

// Expect has the leases kept that are met in the network of this prefix. Without it, one without bits behind its length is kept only if one
// with such bits is, or comes next.
func (s *Leases[L]) Expect(p netip.Prefix) {
	at := p.Masked()
	if s.met[at] != nil || len(s.met) >= most {
		return
	}
	if s.met == nil {
		s.met = map[netip.Prefix]*network[L]{}
	}
	s.met[at] = &network[L]{}
	if s.last.Prefix == at {
		s.met[at].leases, s.met[at].reported = []Lease[L]{s.last}, at
	}
}

// Meet notes a lease in force, and tells whether to report it: not if another one of its network was renewed later.
func (s *Leases[L]) Meet(l Lease[L], now int64) bool {
	at := l.Prefix.Masked()
	if l.Prefix != at {
		s.Expect(l.Prefix)
	}
	n := s.met[at]
	if n == nil {
		s.last = l
		return true
	}
	n.drop(l.Prefix, now)
	n.leases = append(n.leases, l)
	slices.SortFunc(n.leases, func(a, b Lease[L]) int { // the address only has it always be the same one
		return cmp.Or(cmp.Compare(b.List, a.List), cmp.Compare(b.Renewed, a.Renewed), a.Prefix.Addr().Compare(b.Prefix.Addr()))
	})
	n.leases = n.leases[:min(len(n.leases), mostLeases)]
	s.watch(n)
	if l.Older || n.leases[0].Prefix != l.Prefix {
		return false
	}
	n.reported = l.Prefix
	return true
}

// drop removes a lease, and those that have run out.
func (n *network[L]) drop(p netip.Prefix, now int64) {
	n.leases = slices.DeleteFunc(n.leases, func(l Lease[L]) bool { return l.Prefix == p || l.Until <= now })
}

// Has tells whether the lease of a prefix is kept.
func (s *Leases[L]) Has(p netip.Prefix) bool { return s.met[p.Masked()].has(p) }

// Taken tells whether a lease is kept of another prefix that has the same network.
func (s *Leases[L]) Taken(p netip.Prefix) bool {
	n := s.met[p.Masked()]
	return n != nil && slices.ContainsFunc(n.leases, func(l Lease[L]) bool { return l.Prefix != p })
}

func (n *network[L]) has(p netip.Prefix) bool {
	return n != nil && slices.ContainsFunc(n.leases, func(l Lease[L]) bool { return l.Prefix == p })
}

// Other returns another prefix that is kept for the same network; first tells that this was not said of p before.
func (s *Leases[L]) Other(p netip.Prefix) (other netip.Prefix, first bool) {
	n := s.met[p.Masked()]
	if !n.has(p) || len(n.leases) < 2 {
		return netip.Prefix{}, false
	}
	if other = n.leases[0].Prefix; other == p {
		other = n.leases[1].Prefix
	}
	if slices.Contains(n.named, p) || len(n.named) >= mostLeases {
		return other, false
	}
	n.named = append(n.named, other, p)
	return other, true
}

// Leave notes that a lease has ended, and tells whether to report that: not if the cluster has another lease of the network. next is what to
// report then of the lease that takes its place; nil: none is known. list is the number of the server's newest full list.
func (s *Leases[L]) Leave(p netip.Prefix, list uint64, now int64) (ended bool, next *L) {
	if s.last.Prefix == p {
		s.last = Lease[L]{}
	}
	n := s.met[p.Masked()]
	if n == nil {
		return true, nil
	}
	if n.drop(p, now); len(n.leases) == 0 {
		delete(s.met, p.Masked())
		return true, nil
	}
	if n.has(n.reported) {
		return false, nil
	}
	if n.reported = (netip.Prefix{}); n.leases[0].List != list { // the list under way will have it, or it has ended
		return true, nil
	}
	l := n.leases[0]
	n.reported = l.Prefix
	return true, &l.Report
}

// watch sets when Overdue looks at a network.
func (s *Leases[L]) watch(n *network[L]) {
	if len(n.leases) < 2 {
		return
	}
	for i := range n.leases {
		if until := n.leases[i].Until; until != Forever && (s.due == 0 || until < s.due) {
			s.due = until
		}
	}
}

// Due is when Overdue has something to do, in seconds since 1970; 0: never.
func (s *Leases[L]) Due() int64 { return s.due }

// Overdue returns what to report because the lease that the cluster had of a network has run out: servers may not tell that.
func (s *Leases[L]) Overdue(list uint64, now int64) (next []*L) {
	if s.due == 0 || now < s.due {
		return nil
	}
	s.due = 0
	for at, n := range s.met {
		if i := slices.IndexFunc(n.leases, func(l Lease[L]) bool { return l.Prefix == n.reported }); i >= 0 && n.leases[i].Until <= now {
			if _, l := s.Leave(n.reported, list, now); l != nil {
				next = append(next, l)
			}
		}
		if n.drop(netip.Prefix{}, now); len(n.leases) == 0 {
			delete(s.met, at)
		}
		s.watch(n)
	}
	return next
}
