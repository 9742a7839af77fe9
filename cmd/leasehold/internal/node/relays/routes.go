package relays

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// checkRoutes sets NoRoute for each relay to which this node had a route, and now has none. The next connection of such a relay would fail
// without appearing in the query log. An address that never had a route in the main table, as with policy routing, is not marked.
func (s *Service) checkRoutes(requestors []*adminv1.Requestor) {
	s.mu.Lock()
	before := s.routed
	s.mu.Unlock()
	routed := map[string]bool{}
	for _, r := range requestors {
		if a, err := netip.ParseAddr(r.GetAddress()); err == nil && r.GetAllowed() && diagnose.AskedItself(r.GetQueries()) {
			has, had := s.hasRoute(a), before[r.GetAddress()]
			routed[r.GetAddress()], r.NoRoute = has || had, had && !has
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.routed = routed
}

// hasRoute reports whether the kernel has a route to a. It connects a UDP socket, which sends nothing.
func (s *Service) hasRoute(a netip.Addr) bool {
	const discard = 9
	conn, err := s.config.Host.Dial(context.Background(), new(net.Dialer), "udp", netip.AddrPortFrom(a, discard).String())
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	// The last two are for routes of the types prohibit and blackhole.
	return !slices.ContainsFunc([]error{syscall.ENETUNREACH, syscall.EHOSTUNREACH, syscall.EACCES, syscall.EINVAL}, func(e error) bool { return errors.Is(err, e) })
}
