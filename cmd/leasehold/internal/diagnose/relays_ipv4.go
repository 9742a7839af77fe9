package diagnose

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// effectIPv4Blocked is the Effect text of findings about a relay that gets no answer about IPv4 leases.
const effectIPv4Blocked = "The relay cannot verify its hosts' IPv4 addresses, and may drop their packets until they renew."

// AsksOnlyIPv4 reports whether a relay has sent queries of DHCPv4, and no others. Its addresses do not show that: over TCP, DHCPv6 queries
// can come from IPv4 addresses.
func AsksOnlyIPv4(r *adminv1.Relay) bool {
	return len(r.GetQueries()) > 0 && !slices.ContainsFunc(r.GetQueries(), func(q *adminv1.RelayQuery) bool { return !q.GetIpv4() })
}

// Port returns the ports to which a relay sends its queries. If it has sent none, the ports are guessed from its addresses.
func Port(r *adminv1.Relay) string {
	ipv4, ipv6 := false, false
	for _, q := range r.GetQueries() {
		ipv4, ipv6 = ipv4 || q.GetIpv4(), ipv6 || !q.GetIpv4()
	}
	for _, s := range r.GetAddresses() {
		s, _, _ = strings.Cut(s, "/")
		if a, _ := netip.ParseAddr(s); len(r.GetQueries()) == 0 && !a.IsLoopback() {
			ipv4, ipv6 = ipv4 || a.Is4(), ipv6 || a.Is6()
		}
	}
	switch {
	case ipv4 && ipv6:
		return "547 and 67"
	case ipv4:
		return "67"
	}
	return "547"
}

// WithoutOption82 returns a sentence about how many IPv4 leases have no relay data.
func WithoutOption82(c *adminv1.LeaseCounts) string {
	return fmt.Sprintf("%d of %s have no option 82", c.GetWithoutRelayData(), binding.FormatCount(c.GetLeases(), "IPv4 lease", "IPv4 leases"))
}

// countsFor returns the cluster's IPv4 lease counts for a DHCPv4 query, and the IPv6 lease counts for other queries.
func countsFor(report *adminv1.RelayReport, q *adminv1.RelayQuery) *adminv1.LeaseCounts {
	if q.GetIpv4() {
		return report.GetCounts().GetIpv4()
	}
	return report.GetCounts()
}

// option82Step checks whether the IPv4 leases have relay data (option 82). The step never has the state Failed, because many relays send no
// option 82, and need none.
func option82Step(counts *adminv1.LeaseCounts) Step {
	switch {
	case counts.GetLeases() == 0:
		return Step{State: Unknown}
	case counts.GetWithoutRelayData() == 0:
		return Step{State: Passed, Evidence: "option 82, for all IPv4 leases"}
	}
	return Step{State: Unknown, Evidence: WithoutOption82(counts)}
}

// noSuchRelayID4 explains why a DHCPv4 query by a relay-id finds no lease.
func noSuchRelayID4(c *adminv1.LeaseCounts) string {
	if c.GetLeases() == 0 {
		return "the cluster has no IPv4 leases"
	}
	return explainMissingRelayID(c, "IPv4 lease", "sub-option 12", "option 82")
}
