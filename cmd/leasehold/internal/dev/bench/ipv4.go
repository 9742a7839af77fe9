package bench

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/requestor4"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// comparedLeases is the maximum number of leases in the DHCPv4 comparison with ISC dhcpd and Kea. These servers need minutes to load millions of leases.
const comparedLeases = 100_000

// leases4 returns a source of n generated IPv4 leases. Each lease has a client-id, and an option 82 of 43 octets.
func (c Config) leases4(n int) (*synthetic.Source, error) {
	return synthetic.New(synthetic.Config{Leases: n, Relays: c.Relays, Seed: 1, Valid: 86400, Preferred: 43200, Links: true, IPv4: true})
}

func (m *benchRun) fill4(n int) error {
	source, err := m.leases4(n)
	if err != nil {
		return err
	}
	config := m.feedConfig("ladder4")
	config.Epoch = func() uint64 { return ingestv1.CommandEpoch(rand.Uint64()) } // else the source is in doubt when its feeder has ended
	agent, err := feed.New(config, source)
	if err != nil {
		return err
	}
	return agent.Run(m.ctx)
}

// withIPv4Cluster calls measure with a new, empty cluster that answers DHCPv4 leasequery.
func (m *benchRun) withIPv4Cluster(measure func(*benchRun) error) error {
	config := m.Config
	config.ipv4 = true
	return config.withNewCluster(m.ctx, measure)
}

// measureMemory4 measures the memory per IPv4 lease, in octets, on the node of cluster c that uses the most memory. It fills the cluster in the
// same way as for IPv6: it feeds half of the leases, restarts the nodes, and feeds the rest. It measures again after a second restart.
func (m *benchRun) measureMemory4(c *benchRun) error {
	source, err := c.leases4(c.Bindings)
	if err != nil {
		return err
	}
	feed := func(from, to int) func() error {
		return func() error {
			_, err := c.feed(c.ctx, "ladder4", &leaseRange{source: source, from: from, to: to})
			return err
		}
	}
	start := func() error { return c.cluster.Start(c.ctx) }
	note := func(key, when string) func() error {
		return func() error {
			_, most, err := c.settledMemory()
			if err == nil {
				name := fmt.Sprintf("memory of a whole node, the largest of three, with %d IPv4 leases with option 82, %s", c.Bindings, when)
				m.note(row(key, name, float64(most-c.emptyMemory)/float64(c.Bindings), "octets a lease", 0, ""))
			}
			return err
		}
	}
	for _, step := range []func() error{
		feed(0, c.Bindings/2), c.stopNodes, start, feed(c.Bindings/2, 0), note("ipv4.memory", "just fed"), c.stopNodes, start, note("ipv4.restarted", "after a restart"),
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// measureDHCPv4 measures the memory of IPv4 leases, and compares the speed of answers with that of other servers.
func (m *benchRun) measureDHCPv4() error {
	if err := m.withIPv4Cluster(m.measureMemory4); err != nil {
		return err
	}
	n := min(m.Bindings, comparedLeases)
	source, err := m.leases4(n)
	if err != nil {
		return err
	}
	return m.withIPv4Cluster(func(c *benchRun) error {
		if err := c.fill4(n); err != nil {
			return err
		}
		node := netip.MustParseAddrPort(c.cluster.Nodes[0].DHCPv4)
		if err := m.udp4(node, source); err != nil {
			return err
		}
		return m.bulk4(node, source)
	})
}

// compareWithServer alternately measures a node and another DHCP server, and records the result. It calls measure(0) for the node, and measure(1)
// for the other server. If the other server could not be started, missing is the reason, and only the node is measured.
func (m *benchRun) compareWithServer(r Row, missing error, measure func(which int) (float64, error)) error {
	var rates [2]samples
	for i := range 2 * turns {
		if which := i % 2; which == 0 || missing == nil {
			rate, err := measure(which)
			if err != nil {
				return fmt.Errorf("ask %s: %w", []string{"the node", r.Note}[which], err)
			}
			rates[which] = append(rates[which], rate)
		}
	}
	if missing != nil {
		m.Say("%s has no reference: %v", r.Name, missing)
	}
	m.note(medianRow(r.Key, r.Name, r.Unit, rates, r.Note))
	return nil
}

// udp4 measures the rate of DHCPv4 queries by address over UDP. It uses only one socket, because ISC dhcpd answers only to port 67.
func (m *benchRun) udp4(node netip.AddrPort, source *synthetic.Source) error {
	conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(node.Addr(), 0)))
	if err != nil {
		return fmt.Errorf("ask over UDP: %w", err)
	}
	var clients [2]*udpClient
	if clients[0], err = udpClientOn(conn, node); err != nil {
		return err
	}
	defer conn.Close()
	dhcpd, missing := m.startDHCPD(source)
	if missing == nil {
		defer dhcpd.stop()
		clients[1] = dhcpd.client
	}
	r := Row{Key: "ipv4.udp", Name: "DHCPv4 over UDP, by address, one socket", Unit: "queries/s", Note: "ISC dhcpd with the same leases, behind a veth pair, without its log"}
	return m.compareWithServer(r, missing, func(which int) (float64, error) {
		answers, err := flood4(m.ctx, clients[which], source, referenceTime)
		return float64(answers) / referenceTime.Seconds(), err
	})
}

// flood4 sends queries by address for the given duration, spread over all leases. It returns the number of answers.
func flood4(ctx context.Context, c *udpClient, source *synthetic.Source, during time.Duration) (int64, error) {
	giaddr, queries := c.conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr(), make([][]byte, min(udpSubjects, source.Clients()))
	for i := range queries {
		queries[i] = (&requestor4.Query{Address: source.Client4(i * source.Clients() / len(queries)).Address}).AppendUDP(nil, uint32(i), giaddr)
	}
	var answer dhcpv4.Message
	return c.flood(ctx, queries, func(b []byte) bool {
		return answer.Parse(b) == nil && answer.Type == dhcpv4.MessageLeaseActive && answer.Options.Has(dhcpv4.OptionRelayAgentInfo)
	}, time.Now().Add(during))
}

// bulk4 measures the rate of DHCPv4 bulk answers by relay-id, for a node and for Kea. The queries follow each other on one connection.
func (m *benchRun) bulk4(node netip.AddrPort, source *synthetic.Source) error {
	servers := [2]netip.AddrPort{node}
	kea, missing := m.startKea(source)
	if missing == nil {
		defer kea.stop()
		servers[1] = kea.address
	}
	r := Row{Key: "ipv4.bulk", Name: "DHCPv4 bulk answer, by relay-id, one connection", Unit: "messages/s", Note: "Kea with the same leases in its memory"}
	return m.compareWithServer(r, missing, func(which int) (float64, error) { return m.stream4(servers[which], source, referenceTime) })
}

// stream4 sends DHCPv4 bulk queries for one relay after the other, for the given duration. It sends at least one query, and returns the leases
// received per second.
func (m *benchRun) stream4(server netip.AddrPort, source *synthetic.Source, during time.Duration) (float64, error) {
	conn, err := dialClear(m.ctx, server.String())
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	defer context.AfterFunc(m.ctx, func() { conn.Close() })()
	in, begin, messages := bufio.NewReaderSize(conn, 256<<10), time.Now(), 0
	for i := 0; i == 0 || time.Since(begin) < during; i++ {
		relay, before := i%m.Relays, messages
		query := requestor4.Query{RelayID: source.Subnet(relay).RelayID}
		if _, err := conn.Write(query.AppendTCP(nil, uint32(i+1))); err != nil {
			return 0, err
		}
		if err := requestor4.ReadAnswer(in, uint32(i+1), func([]byte) error { messages++; return nil }); err != nil {
			return 0, err
		}
		if want := (source.Clients() - relay + m.Relays - 1) / m.Relays; messages-before != want {
			return 0, fmt.Errorf("an answer has %d leases, want %d", messages-before, want)
		}
	}
	return float64(messages) / time.Since(begin).Seconds(), nil
}
