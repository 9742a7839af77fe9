package kea

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
)

// strays counts the leases of a full statement that name a subnet which does not hold them: Kea's subnets were numbered again, and its
// leases keep the numbers from before until they are renewed. The cluster goes by the addresses then, so nothing is lost. A reservation in
// a database looks the same. So the count is only a notice.
type strays struct {
	links    map[string]*binding.Link // by subnet id
	prefixes prefixTable
	pools    prefixTable
	reserved keaconfig.Reservations
	all      bool // whether every link is known, and has an id
	seen     int

	last atomic.Int64 // of the newest statement that came to its end
}

// prefixTable has the links by their prefixes, or by their pools. Several may have the same.
type prefixTable struct {
	has  map[linkPrefix]bool // each prefix with each of its links, and with nil
	bits []int               // the lengths that there are
}

type linkPrefix struct {
	link   *binding.Link
	prefix netip.Prefix
}

func (t *prefixTable) add(p netip.Prefix, l *binding.Link) {
	if t.has == nil {
		t.has = map[linkPrefix]bool{}
	}
	t.has[linkPrefix{l, p}], t.has[linkPrefix{nil, p}] = true, true
	if !slices.Contains(t.bits, p.Bits()) {
		t.bits = append(t.bits, p.Bits())
	}
}

// holds reports whether a link holds p; for nil, whether any does.
func (t *prefixTable) holds(l *binding.Link, p netip.Prefix) bool {
	for _, bits := range t.bits {
		if within, err := p.Addr().Prefix(bits); err == nil && bits <= p.Bits() && t.has[linkPrefix{l, within}] {
			return true
		}
	}
	return false
}

// begin begins to count the leases outside of their Kea subnets in a statement, of leases on these links; none are known
// where Kea's configuration is not. whole tells whether these are all links.
func (s *strays) begin(links []binding.Link, whole bool, reserved keaconfig.Reservations) {
	s.reserved = reserved
	s.links, s.prefixes, s.pools, s.all, s.seen = map[string]*binding.Link{}, prefixTable{}, prefixTable{}, whole && len(links) > 0, 0
	for i := range links {
		l := &links[i]
		s.all = s.all && len(l.Names) > 0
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

// note counts a lease of the statement, if its Kea subnet does not hold it.
func (s *strays) note(r *record.Row) {
	if r.Leased() && s.strayed(r) {
		s.seen++
	}
}

func (s *strays) strayed(r *record.Row) bool {
	l := s.links[string(r.Subnet)]
	switch {
	case l == nil:
		return s.all && len(r.Subnet) > 0 && string(r.Subnet) != "0"
	case r.Kind == binding.PD: // a reserved prefix may be in no pool
		if s.pools.holds(l, r.Prefix) || !s.pools.holds(nil, r.Prefix) {
			return false
		}
	case l.Prefixes[0].Contains(r.Prefix.Addr()), s.prefixes.holds(l, r.Prefix): // the first is nearly all
		return false
	}
	for _, id := range s.reserved[r.Prefix.Masked()] {
		if id == "" || s.links[id] == l {
			return false
		}
	}
	return true
}

// end ends the statement, and logs the count of leases outside of their Kea subnets when it begins and when it is over.
func (s *strays) end(log *slog.Logger) {
	switch before := s.last.Swap(int64(s.seen)); {
	case before == 0 && s.seen > 0:
		log.Warn("some leases have the id of a subnet that does not contain them, perhaps because Kea's subnet ids changed or a database reserves them; using the links that contain them",
			"leases", s.seen)
	case before > 0 && s.seen == 0:
		log.Info("every lease has the id of its own subnet again")
	}
	s.links, s.prefixes, s.pools, s.reserved = nil, prefixTable{}, prefixTable{}, nil
}

// notice says how many leases outside of their Kea subnets there were in the newest statement; empty: none.
func (s *strays) notice() string {
	if n := s.last.Load(); n > 0 {
		return fmt.Sprintf("leases with the id of a subnet that does not contain them: %d", n)
	}
	return ""
}
