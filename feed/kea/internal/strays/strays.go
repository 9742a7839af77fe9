// Package strays counts the leases of a resync whose subnet id names a subnet that does not contain them. That happens when Kea's subnets get new
// ids: a lease keeps the old id until it is renewed. A reservation in a database looks the same. The cluster then finds the link by the address,
// so nothing is lost, and the count is only a notice.
package strays

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Counter counts stray leases. Only Problem is safe for concurrent use.
type Counter struct {
	links    map[string]*binding.Link // by subnet id
	prefixes prefixTable
	pools    prefixTable
	reserved keaconfig.Reservations
	allKnown bool // whether every link is known, and has an id
	count    int

	last atomic.Int64 // the number of stray leases in the last complete resync
}

// prefixTable records which links have which prefixes (or pools). Several links may have the same prefix.
type prefixTable struct {
	has  map[linkPrefix]bool // has an entry for each link and prefix, and an entry with a nil link for each prefix
	bits []int               // the prefix lengths that occur
}

type linkPrefix struct {
	link   *binding.Link
	prefix netip.Prefix
}

func (t *prefixTable) add(p netip.Prefix, l *binding.Link) {
	t.has[linkPrefix{l, p}], t.has[linkPrefix{nil, p}] = true, true
	if !slices.Contains(t.bits, p.Bits()) {
		t.bits = append(t.bits, p.Bits())
	}
}

// contains reports whether the link l contains p. If l is nil, it reports whether any link contains p.
func (t *prefixTable) contains(l *binding.Link, p netip.Prefix) bool {
	for _, bits := range t.bits {
		if within, err := p.Addr().Prefix(bits); err == nil && bits <= p.Bits() && t.has[linkPrefix{l, within}] {
			return true
		}
	}
	return false
}

// Begin begins the count of a resync. links is empty if Kea's configuration is not known; all means that Kea has no other links.
func (s *Counter) Begin(links []binding.Link, all bool, reserved keaconfig.Reservations) {
	s.links, s.reserved, s.allKnown, s.count = map[string]*binding.Link{}, reserved, all && len(links) > 0, 0
	s.prefixes, s.pools = prefixTable{has: map[linkPrefix]bool{}}, prefixTable{has: map[linkPrefix]bool{}}
	for i := range links {
		l := &links[i]
		s.allKnown = s.allKnown && len(l.Names) > 0
		for _, id := range l.Names {
			s.links[id] = l
		}
		for _, p := range l.Prefixes {
			s.prefixes.add(p, l)
		}
		for _, p := range l.Pools {
			s.pools.add(p, l)
		}
	}
}

// Note counts a lease of the resync if it is a stray.
func (s *Counter) Note(r *record.Row) {
	if r.Leased() && s.isStray(r) {
		s.count++
	}
}

func (s *Counter) isStray(r *record.Row) bool {
	l := s.links[string(r.Subnet)]
	switch {
	case l == nil:
		return s.allKnown && len(r.Subnet) > 0 && string(r.Subnet) != "0"
	case r.Kind == binding.PD: // a reserved prefix may be in no pool
		if s.pools.contains(l, r.Prefix) || !s.pools.contains(nil, r.Prefix) {
			return false
		}
	case l.Prefixes[0].Contains(r.Prefix.Addr()), s.prefixes.contains(l, r.Prefix): // nearly all leases are in the first prefix
		return false
	}
	for _, id := range s.reserved[r.Prefix.Masked()] {
		if id == "" || s.links[id] == l {
			return false
		}
	}
	return true
}

// End ends the count. It logs when strays first appear, and when they are gone.
func (s *Counter) End(log *slog.Logger) {
	switch before := s.last.Swap(int64(s.count)); {
	case before == 0 && s.count > 0:
		log.Warn("some leases have the id of a subnet that does not contain them, perhaps because Kea's subnet ids changed or a database reserves them; using the links that contain them",
			"leases", s.count)
	case before > 0 && s.count == 0:
		log.Info("every lease has the id of its own subnet again")
	}
	s.links, s.prefixes, s.pools, s.reserved = nil, prefixTable{}, prefixTable{}, nil
}

// Problem returns the notice about the strays of the last complete resync. It has no text if there were none.
func (s *Counter) Problem() problem.Problem {
	p := problem.Problem{About: "the subnet ids of leases", Code: problem.Notice}
	if n := s.last.Load(); n > 0 {
		p.Text = fmt.Sprintf("leases with the id of a subnet that does not contain them: %d", n)
	}
	return p
}
