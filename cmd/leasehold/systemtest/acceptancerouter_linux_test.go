package systemtest

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// dualStack has the two addresses of a machine.
type dualStack struct{ v6, v4 string }

// scriptedRouter relays for customers in both families, and asks for their leases. It uses none of Leasehold's encoders.
type scriptedRouter struct {
	t          *testing.T
	ctx        context.Context
	host       *netlab.Host
	giaddr     net.IP
	relayID    []byte
	udp6, udp4 net.PacketConn
}

func newScriptedRouter(t *testing.T, ctx context.Context, h *netlab.Host, at dualStack) *scriptedRouter {
	id, err := hex.DecodeString(manualRelayID)
	errtest.Must(t, err)
	return &scriptedRouter{t: t, ctx: ctx, host: h, giaddr: net.ParseIP(at.v4), relayID: id,
		udp6: newRelaySocket(t, h, netip.AddrPortFrom(netip.MustParseAddr(at.v6), 547)),
		udp4: newRelaySocket(t, h, netip.AddrPortFrom(netip.MustParseAddr(at.v4), 67))}
}

// routerCustomer has a delegated prefix and an IPv4 address.
type routerCustomer struct {
	*leasetest.Client
	reply *dhcpv6.Message
	ack   *dhcpv4.DHCPv4
}

func (r *scriptedRouter) relayIDOption() dhcpv6.Option {
	return &dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionRelayID, OptionData: r.relayID}
}

func (r *scriptedRouter) withOption82(m *dhcpv4.DHCPv4) {
	m.UpdateOption(dhcpv4.OptRelayAgentInfo(dhcpv4.OptGeneric(dhcpv4.GenericOptionCode(12), r.relayID)))
}

// connect gets the leases of customer n from a DHCP server.
func (r *scriptedRouter) connect(server dualStack, n byte) routerCustomer {
	c := &leasetest.Client{Conn: r.udp6, Server: &net.UDPAddr{IP: net.ParseIP(server.v6), Port: 547}, DUID: proofDUID(uint32(n)), Alone: true,
		Relays: []leasetest.Relay{{Link: netip.MustParseAddr("2001:db8:1::1"), Peer: netip.AddrFrom16([16]byte{0xfe, 0x80, 15: n}),
			Options: []dhcpv6.Option{r.relayIDOption()}}}}
	reply, err := c.Lease(r.ctx)
	errtest.Must(r.t, err)
	mac := dhcpv4.WithHwAddr(proofMAC(uint32(n)))
	offer := r.exchange4(server, r.message4(dhcpv4.MessageTypeDiscover, mac, r.withOption82))
	return routerCustomer{c, reply, r.exchange4(server, r.message4(dhcpv4.MessageTypeRequest, mac, r.withOption82,
		dhcpv4.WithOption(dhcpv4.OptRequestedIPAddress(offer.YourIPAddr)), dhcpv4.WithOptionCopied(offer, dhcpv4.OptionServerIdentifier)))}
}

// renewAndRelease acts as a DHCPv4 proxy may: it takes the customer's server from option 54 of a leasequery answer.
func (r *scriptedRouter) renewAndRelease(leasehold dualStack, c routerCustomer) {
	for _, kind := range []dhcpv6.MessageType{dhcpv6.MessageTypeRenew, dhcpv6.MessageTypeRelease} {
		_, err := c.Tell(r.ctx, kind, c.reply)
		errtest.Must(r.t, err)
	}
	lease := []dhcpv4.Modifier{dhcpv4.WithClientIP(c.ack.YourIPAddr), dhcpv4.WithHwAddr(c.ack.ClientHWAddr), r.withOption82}
	server := r.exchange4(leasehold, r.message4(v4Leasequery, lease[0])).ServerIdentifier()
	if m := r.exchange4(dualStack{v4: server.String()}, r.message4(dhcpv4.MessageTypeRequest, lease...)); m.MessageType() != dhcpv4.MessageTypeAck {
		r.t.Fatalf("the renewal got %s", m.Summary())
	}
	_, err := r.udp4.WriteTo(r.message4(dhcpv4.MessageTypeRelease, lease...), &net.UDPAddr{IP: server, Port: 67})
	errtest.Must(r.t, err)
}

// Message types of RFC 4388 and RFC 6926.
const (
	v4Leasequery     dhcpv4.MessageType = 10
	v4LeaseActive    dhcpv4.MessageType = 13
	v4BulkLeasequery dhcpv4.MessageType = 14
)

func (r *scriptedRouter) message4(kind dhcpv4.MessageType, more ...dhcpv4.Modifier) []byte {
	m, err := dhcpv4.New(dhcpv4.PrependModifiers(more, dhcpv4.WithHwAddr(nil), dhcpv4.WithMessageType(kind), dhcpv4.WithGatewayIP(r.giaddr))...)
	errtest.Must(r.t, err)
	if len(m.ClientHWAddr) == 0 {
		m.HWType = 0
	}
	return m.ToBytes()
}

// query6 returns a LEASEQUERY of a query type, which asks for relay data.
func (r *scriptedRouter) query6(by byte, key dhcpv6.Option) []byte {
	m, err := dhcpv6.NewMessage()
	errtest.Must(r.t, err)
	m.MessageType = dhcpv6.MessageTypeLeaseQuery
	m.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionClientID, OptionData: r.relayID})
	options := dhcpv6.Options{key, dhcpv6.OptRequestedOption(dhcpv6.OptionLQRelayData)}
	m.AddOption(&dhcpv6.OptionGeneric{OptionCode: dhcpv6.OptionLQQuery, OptionData: slices.Concat([]byte{by}, net.IPv6zero, options.ToBytes())})
	return m.ToBytes()
}

// exchange repeats a datagram until an answer has the same transaction-id, which is in the octets from begin to end.
func (r *scriptedRouter) exchange(c net.PacketConn, to *net.UDPAddr, out []byte, begin, end int) []byte {
	in, n := make([]byte, 1500), 0
	clitest.Until(r.t, r.ctx, "an answer from "+to.String(), func() bool {
		errtest.Must(r.t, c.SetReadDeadline(time.Now().Add(time.Second)))
		_, err := c.WriteTo(out, to)
		for err == nil && !slices.Equal(in[begin:end], out[begin:end]) {
			n, _, err = c.ReadFrom(in)
		}
		return err == nil
	})
	return in[:n]
}

func (r *scriptedRouter) exchange4(to dualStack, out []byte) *dhcpv4.DHCPv4 {
	m, err := dhcpv4.FromBytes(r.exchange(r.udp4, &net.UDPAddr{IP: net.ParseIP(to.v4), Port: 67}, out, 4, 8))
	errtest.Must(r.t, err)
	return m
}

// bulk sends a query over TCP, and returns the leases that read finds in the answer. A message without one ends the answer.
func (r *scriptedRouter) bulk(address, port string, query []byte, read func([]byte) string) (leases []string) {
	c, err := r.host.Dial(r.ctx, net.Dialer{}, "tcp", net.JoinHostPort(address, port))
	errtest.Must(r.t, err)
	defer c.Close()
	errtest.Must(r.t, c.SetDeadline(time.Now().Add(time.Minute)))
	_, err = c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(query))), query...))
	errtest.Must(r.t, err)
	for {
		var size uint16
		errtest.Must(r.t, binary.Read(c, binary.BigEndian, &size))
		message := make([]byte, size)
		_, err = io.ReadFull(c, message)
		errtest.Must(r.t, err)
		lease := read(message)
		if lease == "" {
			return leases
		}
		leases = append(leases, lease)
	}
}

// route6 returns the route in an answer as "PREFIX via NEXT-HOP", or "".
func (r *scriptedRouter) route6(answer []byte) string {
	m, err := dhcpv6.MessageFromBytes(answer)
	errtest.Must(r.t, err)
	var client dhcpv6.PDOptions
	if o := m.GetOneOption(dhcpv6.OptionClientData); o != nil {
		errtest.Must(r.t, client.FromBytes(o.ToBytes()))
	}
	data := client.GetOne(dhcpv6.OptionLQRelayData)
	if data == nil || len(client.Prefixes()) == 0 {
		return ""
	}
	relay, err := dhcpv6.RelayMessageFromBytes(data.ToBytes()[net.IPv6len:])
	errtest.Must(r.t, err)
	return client.Prefixes()[0].Prefix.String() + " via " + relay.PeerAddr.String()
}

// route4 returns the lease in an answer as "ADDRESS at MAC", or "".
func (r *scriptedRouter) route4(answer []byte) string {
	m, err := dhcpv4.FromBytes(answer)
	errtest.Must(r.t, err)
	if m.MessageType() != v4LeaseActive {
		return ""
	}
	return m.ClientIPAddr.String() + " at " + m.ClientHWAddr.String()
}

// restart asks a server for each customer over UDP, and for all over TCP. Both ways must give exactly the customers' routes.
func (r *scriptedRouter) restart(server dualStack, customers []routerCustomer) {
	r.t.Helper()
	const byClientID, byRelayID = 2, 3
	var want, single []string
	for _, c := range customers {
		want = append(want, c.reply.Options.OneIAPD().Options.Prefixes()[0].Prefix.String()+" via "+c.Relays[0].Peer.String(),
			c.ack.YourIPAddr.String()+" at "+c.ack.ClientHWAddr.String())
		single = append(single,
			r.route6(r.exchange(r.udp6, &net.UDPAddr{IP: net.ParseIP(server.v6), Port: 547}, r.query6(byClientID, dhcpv6.OptClientID(c.DUID)), 1, 4)),
			r.route4(r.exchange4(server, r.message4(v4Leasequery, dhcpv4.WithClientIP(c.ack.YourIPAddr))).ToBytes()))
	}
	all := slices.Concat(r.bulk(server.v6, "547", r.query6(byRelayID, r.relayIDOption()), r.route6),
		r.bulk(server.v4, "67", r.message4(v4BulkLeasequery, r.withOption82), r.route4))
	slices.Sort(all)
	if !slices.Equal(single, want) || !slices.Equal(all, slices.Sorted(slices.Values(want))) {
		r.t.Fatalf("from %v over UDP: %q; over TCP: %q; want %q", server, single, all, want)
	}
}
