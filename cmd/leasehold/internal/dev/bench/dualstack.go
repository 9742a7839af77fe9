package bench

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"
)

// measureDualStack measures the IPv6 rates of a cluster that has as many IPv4 leases as IPv6 leases. The reference is a cluster without IPv4
// leases, which runs the binary of --against if that flag is set.
func (m *benchRun) measureDualStack() error {
	n, alone := m.Bindings/2, m.Config
	alone.Binary = cmp.Or(m.Other, m.Binary)
	_, reference := m.builds()
	var renewals, bulk, udp [2]samples
	err := alternateBuilds(m.ctx, []Config{m.Config, alone}, n, 1+turns, func(c *benchRun, which, round int) error {
		if round == 0 {
			if which == 0 {
				return c.fill4(n)
			}
			return nil
		}
		r, b, u, err := c.measureRates6()
		c.Say("%s: %s renewals/s, %s messages/s, %s queries/s", []string{"with IPv4", "alone"}[which], formatNumber(r), formatNumber(b), formatNumber(u))
		renewals[which], bulk[which], udp[which] = append(renewals[which], r), append(bulk[which], b), append(udp[which], u)
		return err
	})
	if err != nil {
		return err
	}
	reference = "without IPv4 leases: " + cmp.Or(reference, "this build, in turns")
	with := fmt.Sprintf(", beside %d IPv4 leases", n)
	m.note(medianRow("dual-stack.renewals", "IPv6 renewals"+with, "bindings/s", renewals, reference))
	m.note(medianRow("dual-stack.bulk", "IPv6 bulk answer"+with, "messages/s", bulk, reference))
	m.note(medianRow("dual-stack.udp", "IPv6 queries over UDP"+with, "queries/s", udp, reference))
	return nil
}

// measureRates6 measures three IPv6 rates once, each per second: renewals, messages of bulk answers, and queries over UDP.
func (m *benchRun) measureRates6() (renewals, bulk, udp float64, err error) {
	source, err := m.leases(m.Bindings)
	if err != nil {
		return 0, 0, 0, err
	}
	took, err := m.feed(m.ctx, "ladder", &leaseRange{source: source})
	if err != nil {
		return 0, 0, 0, err
	}
	if err := wait(m.ctx, 2*time.Second); err != nil { // lets the followers catch up, and lets the nodes finish a snapshot
		return 0, 0, 0, err
	}
	node := m.cluster.Nodes[0]
	relays, err := m.relayIDs()
	if err != nil {
		return 0, 0, 0, err
	}
	s, err := streamRelays(m.ctx, dialClear, node.LeasequeryTCP, relays, referenceTime)
	if err != nil {
		return 0, 0, 0, err
	}
	queries, err := m.udpQueries()
	if err != nil {
		return 0, 0, 0, err
	}
	server := netip.MustParseAddrPort(node.LeasequeryUDP)
	size, err := udpAnswerSize(m.ctx, server, queries[0])
	if err == nil {
		udp, err = udpFlood(m.ctx, server, queries, size, referenceTime)
	}
	return float64(m.Bindings) / took.Seconds(), float64(s.messages) / s.took.Seconds(), udp, err
}
