package dev

import (
	"fmt"
	"io"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

func (d *demo) feedKea() error {
	job := agent.KeaImport{Files: []string{d.leases}, KeaConfig: d.keaConfig, Once: true, Shift: true, Source: "kea", Cluster: d.cluster.GRPC(), Out: io.Discard, Quiet: true}
	read, err := job.Run(d.ctx)
	if err != nil {
		return err
	}
	d.logf("%d leases and %d links of a real Kea are committed by a majority", read.Leases, read.Links)
	return nil
}

// DemoQueries is one query of each type about the leases of the recorded Kea.
func DemoQueries() []requestor.Query {
	relay, _ := binding.ParseHex("000200007ed9626e672d612d3031")
	client, _ := binding.ParseHex("00:02:00:00:7e:d9:a8:64:f6:e0:ba:06:1e:ad:8e:d6:ad:fd")
	return []requestor.Query{
		{Type: dhcpv6.QueryByAddress, Address: netip.MustParseAddr("2001:db8:1000::1001"), RelayData: true},
		{Type: dhcpv6.QueryByClientID, ClientID: client, RelayData: true},
		{Type: dhcpv6.QueryByRelayID, RelayID: relay, RelayData: true},
		{Type: dhcpv6.QueryByLinkAddress, LinkAddress: netip.MustParseAddr("2001:db8:1003::1"), RelayData: true},
		{Type: dhcpv6.QueryByRemoteID, RemoteID: dhcpv6.RemoteID{Enterprise: 32473, ID: []byte("olt1/1/0/0")}, RelayData: true},
	}
}

// queryAllNodes sends a query of each type to every node. All nodes must return the same clients in the same order.
func (d *demo) queryAllNodes() error {
	for _, q := range DemoQueries() {
		var first []string
		for i, n := range d.cluster.Nodes {
			answer, err := d.queryFingerprints(n.LeasequeryTCP, q)
			switch {
			case err != nil:
				return fmt.Errorf("%v at %s: %w", q.Type, n.Name, err)
			case len(answer) == 0:
				return fmt.Errorf("%v at %s: nothing found", q.Type, n.Name)
			case i == 0:
				first = answer
			case !slices.Equal(first, answer):
				return fmt.Errorf("%v: %s tells of other clients than %s, or in another order", q.Type, n.Name, d.cluster.Nodes[0].Name)
			}
			if err := d.checkUDPAnswer(n, q, first); err != nil {
				return err
			}
		}
		over := ""
		if worksOverUDP(q) {
			over = ", over UDP too"
		}
		d.logf("%-21v %3d clients, the same in the same order from all three nodes%s", q.Type, len(first), over)
	}
	return nil
}

// worksOverUDP reports whether the query's type exists over UDP (RFC 5007).
func worksOverUDP(q requestor.Query) bool {
	return q.Type == dhcpv6.QueryByAddress || q.Type == dhcpv6.QueryByClientID
}

// checkUDPAnswer repeats a query over UDP, if its type allows that. It returns an error if the answer differs from want.
func (d *demo) checkUDPAnswer(n *localcluster.Node, q requestor.Query, want []string) error {
	if !worksOverUDP(q) {
		return nil
	}
	var got []string
	err := requestor.QueryUDP(d.ctx, []string{n.LeasequeryUDP}, requestor.Config{ClientID: cli.NewDUID()}, q, func(c *requestor.Client) error {
		got = append(got, fingerprint(c))
		return nil
	})
	if err != nil {
		return fmt.Errorf("%v at %s over UDP: %w", q.Type, n.Name, err)
	}
	if !slices.Equal(want, got) {
		return fmt.Errorf("%v: %s tells something else over UDP than over TCP", q.Type, n.Name)
	}
	return nil
}

// queryFingerprints sends a query to one server, and returns the fingerprint of each client in the answer.
func (d *demo) queryFingerprints(server string, q requestor.Query) ([]string, error) {
	var out []string
	err := requestor.QueryAny(d.ctx, []string{server}, requestor.Config{ClientID: cli.NewDUID(), Rounds: 1}, q, func(c *requestor.Client) error {
		out = append(out, fingerprint(c))
		return nil
	})
	return out, err
}

// fingerprint returns a client's DUID, leases and relay links as text, so that answers can be compared. It leaves out the lifetimes, which
// change with time.
func fingerprint(c *requestor.Client) string {
	b := fmt.Appendf(nil, "%x", c.DUID)
	for _, a := range c.Addresses {
		b = fmt.Appendf(b, " %v", a.Address)
	}
	for _, p := range c.Prefixes {
		b = fmt.Appendf(b, " %v", p.Prefix)
	}
	for _, l := range c.Relay.Levels {
		b = fmt.Appendf(b, " via %v", l.Link)
	}
	return string(b)
}
