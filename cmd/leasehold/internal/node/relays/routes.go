package relays

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Each check of a route opens a socket. So the checks of known routes are spread over a period, called a round, and each route is checked once per round.
// Only a lost route is checked every time. The round gets longer with the number of routes, up to longestRouteRound.
const (
	routesPerSecond   = 8
	longestRouteRound = 2 * time.Minute
)

// route says whether this node has, or ever had, an IP route to a relay.
type route uint8

const (
	unchecked route = iota
	neverRouted
	routed
	lostRoute
)

// checkRoutes sets NoRoute for each relay to which this node had a route, and now has none. The next connection of such a relay would fail
// without appearing in the query log. An address that never had a route in the main table, as with policy routing, is not marked.
func (s *Service) checkRoutes(requestors []*adminv1.Requestor) {
	s.mu.Lock()
	before, last, now := s.routes, s.routesChecked, time.Now()
	s.mu.Unlock()
	routes, round := make(map[netip.Addr]route, len(before)), min(longestRouteRound, time.Duration(len(before)/routesPerSecond)*time.Second)
	for _, r := range requestors {
		a, err := netip.ParseAddr(r.GetAddress())
		if err != nil || !r.GetAllowed() || !diagnose.AskedItself(r.GetQueries()) {
			continue
		}
		if state, ok := routes[a]; ok { // this address was already handled for an earlier record
			r.NoRoute = state == lostRoute
			continue
		}
		state := before[a]
		switch isDue := state == unchecked || state == lostRoute || hasTurn(r.GetAddress(), round, last, now); {
		case !isDue:
		case s.hasRoute(a):
			state = routed
		case state == unchecked:
			state = neverRouted
		case state == routed:
			state = lostRoute
		}
		routes[a], r.NoRoute = state, state == lostRoute
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.routes, s.routesChecked = routes, now
}

// hasTurn reports whether the route to an address is due for a check. Each address has a fixed moment in every round, derived from a hash of the address.
// The check is due if that moment lies between "last", the time of the previous checkRoutes, and "now".
func hasTurn(address string, round time.Duration, last, now time.Time) bool {
	if round == 0 {
		return true
	}
	shift := time.Duration(xxhash.Sum64String(address) % uint64(round))
	return !last.Add(shift).Truncate(round).Equal(now.Add(shift).Truncate(round))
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
