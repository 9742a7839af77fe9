package sample

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/requestor4"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// auditEvery is the mean time between the bulk queries of a relay.
const auditEvery = 40 * time.Second

// relay is a BNG with one link.
type relay struct {
	number byte
	site   int        // index from 0, used in the IPv6 addresses
	town   string     // the label of its link
	from   netip.Addr // source address of its queries
}

func (r *relay) name() string { return fmt.Sprint("bng-", r.number) }

// id returns the relay's DUID, which is also its relay-id. It is a DUID-LL with a MAC address for documentation (RFC 7042 2.1.2).
func (r *relay) id() []byte { return []byte{0, 3, 0, 1, 0, 0, 0x5e, 0, 0x53, r.number} }

// address6 returns an IPv6 address on the relay's link. The relay itself is host 1.
func (r *relay) address6(host int) netip.Addr {
	return netip.MustParseAddr(fmt.Sprintf("2001:db8:10%02d::%x", r.site, host))
}

// The first and the last host number in the pool of an IPv4 subnet.
const firstPooled, lastPooled = 10, 254

// address4 returns an IPv4 address on the relay's link. It uses the shared address space (RFC 6598), because the ranges for documentation are
// too small.
func (r *relay) address4(host int) netip.Addr {
	return netip.AddrFrom4([4]byte{100, 64, r.number, byte(host)})
}

// link returns the relay's link, as a DHCP server's configuration would define it.
func (r *relay) link(ipv4 bool) *binding.Link {
	l := &binding.Link{Label: r.town, Names: []string{r.town}, Prefixes: []netip.Prefix{netip.PrefixFrom(r.address6(0), 64)},
		Relays: []netip.Addr{r.address6(1)}, Pools: []netip.Prefix{netip.PrefixFrom(r.delegatedPrefix(0).Addr(), 48)},
		Title: r.town, AddressPools: []binding.Range{{First: r.address6(0x1000), Last: r.address6(0x13ff)}}}
	if ipv4 {
		l.Prefixes, l.Relays, l.AddressPools = []netip.Prefix{netip.PrefixFrom(r.address4(0), 24)}, nil, nil
		l.Pools = binding.AppendRange(nil, r.address4(firstPooled), r.address4(lastPooled))
	}
	return l
}

// delegatedPrefix returns prefix number n from the pool of the relay's link.
func (r *relay) delegatedPrefix(n int) netip.Prefix {
	return netip.MustParsePrefix(fmt.Sprintf("2001:db8:a1%02d:%x00::/56", r.site, n))
}

// hasAddress reports whether this machine has the address that the relay asks from.
func (r *relay) hasAddress() bool {
	l, err := net.Listen("tcp", netip.AddrPortFrom(r.from, 0).String())
	return err == nil && l.Close() == nil
}

func (r *relay) config() requestor.Config {
	c := requestor.Config{ClientID: r.id(), MaxBackoff: 2 * time.Second}
	dialer := c.Dialer()
	dialer.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(r.from, 0))
	c.Dial = func(ctx context.Context, server string) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", server)
	}
	return c
}

func (r *relay) query() requestor.Query {
	return requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: r.id(), RelayData: true}
}

// subscribe follows the changes of the relay's leases. If a node fails, it continues at the next one.
func (r *relay) subscribe(ctx context.Context, nodes []string) error {
	return requestor.Watch(ctx, nodes, r.config(), requestor.ActiveQuery{Query: r.query()}, func(*requestor.Event) error { return nil })
}

// audit periodically asks for all leases of the relay, until ctx ends. nodes4 are the nodes' addresses for DHCPv4.
func (r *relay) audit(ctx context.Context, nodes, nodes4 []string) {
	ask := func(ipv4 bool) { // errors are ignored here, because the page shows the result of each query
		if ipv4 {
			_ = requestor4.QueryTCP(ctx, nodes4, r.config(), requestor4.Query{RelayID: r.id()}, func(*dhcpv4.Message) error { return nil })
		} else {
			_ = requestor.QueryAny(ctx, nodes, r.config(), r.query(), func(*requestor.Client) error { return nil })
		}
	}
	ask(false)
	for ipv4 := true; ; ipv4 = !ipv4 {
		ask(ipv4)
		select {
		case <-time.After(auditEvery/2 + rand.N(auditEvery)):
		case <-ctx.Done():
			return
		}
	}
}
