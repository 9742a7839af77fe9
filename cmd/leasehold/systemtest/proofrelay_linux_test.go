package systemtest

import (
	"encoding/binary"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// dhcpStep is a message of a client, in either family.
type dhcpStep int

const (
	stepDiscover dhcpStep = iota
	stepRequest
	stepRenew // as a rebind, so that each server of a pair may answer
	stepRelease
)

// dhcpGrant is what a server has offered or acknowledged. After a refusal the address is invalid.
type dhcpGrant struct {
	address  netip.Addr // in DHCPv6, the first of a delegated prefix
	lifetime time.Duration
	server   *proofServer
	all      []netip.Addr // in DHCPv6: also the other prefixes that the server has for the client
}

// dhcpRelay sends the messages of clients to servers, one at a time. It returns the first answer, or false.
type dhcpRelay interface {
	send(step dhcpStep, client uint32, address netip.Addr, to ...*proofServer) (dhcpGrant, bool)
}

func proofMAC(client uint32) net.HardwareAddr {
	return binary.BigEndian.AppendUint32([]byte{2, 0}, client)
}

func proofDUID(client uint32) dhcpv6.DUID {
	return &dhcpv6.DUIDLL{HWType: iana.HWTypeEthernet, LinkLayerAddr: proofMAC(client)}
}

type relaySocket struct{ net.PacketConn }

func newRelaySocket(t testing.TB, h *netlab.Host, at netip.AddrPort) relaySocket {
	conn, err := h.ListenPacket("udp", at.String())
	errtest.Must(t, err)
	t.Cleanup(func() { conn.Close() })
	return relaySocket{conn}
}

// exchange sends a packet once to each server. Unless isAnswer is nil, it waits briefly, because servers are down now and then. It returns
// the server that has answered, or nil.
func (s relaySocket) exchange(step dhcpStep, packet []byte, to []*proofServer, isAnswer func([]byte) bool) *proofServer {
	servers := map[string]*proofServer{}
	for _, v := range to {
		at := netip.AddrPortFrom(v.host.Addr4, 67)
		if v.site.ipv6 {
			at = netip.AddrPortFrom(v.host.Addr, 547)
		}
		servers[at.String()] = v
		_, _ = s.WriteTo(packet, net.UDPAddrFromAddrPort(at)) // then no answer comes
	}
	patience := 300 * time.Millisecond
	if step == stepRequest && to[0].site.lifetime >= time.Hour { // else a slow machine would fill the pool with leases that no client has got
		patience = 3 * time.Second
	}
	if isAnswer == nil || s.SetReadDeadline(time.Now().Add(patience)) != nil {
		return nil
	}
	for in := make([]byte, 1500); ; {
		n, from, err := s.ReadFrom(in)
		if err != nil {
			return nil
		}
		if isAnswer(in[:n]) {
			return servers[from.String()]
		}
	}
}

type relay4 struct {
	relaySocket
	giaddr netip.Addr
	xid    uint32
}

func newRelay4(t testing.TB, h *netlab.Host, giaddr netip.Addr) *relay4 {
	return &relay4{relaySocket: newRelaySocket(t, h, netip.AddrPortFrom(giaddr, 67)), giaddr: giaddr}
}

func (r *relay4) send(step dhcpStep, client uint32, address netip.Addr, to ...*proofServer) (g dhcpGrant, answered bool) {
	r.xid++
	m := &dhcpv4.DHCPv4{OpCode: dhcpv4.OpcodeBootRequest, HWType: iana.HWTypeEthernet, HopCount: 1, ClientHWAddr: proofMAC(client),
		GatewayIPAddr: r.giaddr.AsSlice(), Options: dhcpv4.Options{}}
	binary.BigEndian.PutUint32(m.TransactionID[:], r.xid)
	m.UpdateOption(dhcpv4.OptMessageType([]dhcpv4.MessageType{dhcpv4.MessageTypeDiscover, dhcpv4.MessageTypeRequest, dhcpv4.MessageTypeRequest,
		dhcpv4.MessageTypeRelease}[step]))
	if step == stepRequest {
		m.UpdateOption(dhcpv4.OptRequestedIPAddress(address.AsSlice()))
	} else {
		m.ClientIPAddr = address.AsSlice()
	}
	if step == stepRequest || step == stepRelease {
		m.UpdateOption(dhcpv4.OptServerIdentifier(to[0].host.Addr4.AsSlice()))
	}
	isAnswer := func(packet []byte) bool {
		in, err := dhcpv4.FromBytes(packet)
		if err != nil || in.TransactionID != m.TransactionID {
			return false
		}
		if in.MessageType() != dhcpv4.MessageTypeNak {
			g.address, g.lifetime = netip.AddrFrom4([4]byte(in.YourIPAddr.To4())), in.IPAddressLeaseTime(0)
		}
		return true
	}
	if step == stepRelease {
		isAnswer = nil
	}
	g.server = r.exchange(step, m.ToBytes(), to, isAnswer)
	return g, g.server != nil
}

// relay6 asks for delegated prefixes.
type relay6 struct {
	relaySocket
	link  netip.Addr
	xid   uint32
	duids map[*proofServer]dhcpv6.DUID
}

func newRelay6(t testing.TB, h *netlab.Host, link netip.Addr) *relay6 {
	return &relay6{relaySocket: newRelaySocket(t, h, netip.AddrPortFrom(h.Addr, 547)), link: link, duids: map[*proofServer]dhcpv6.DUID{}}
}

func (r *relay6) send(step dhcpStep, client uint32, address netip.Addr, to ...*proofServer) (g dhcpGrant, answered bool) {
	r.xid++
	m := &dhcpv6.Message{TransactionID: dhcpv6.TransactionID{byte(r.xid >> 16), byte(r.xid >> 8), byte(r.xid)},
		MessageType: []dhcpv6.MessageType{dhcpv6.MessageTypeSolicit, dhcpv6.MessageTypeRequest, dhcpv6.MessageTypeRebind, dhcpv6.MessageTypeRelease}[step]}
	pd := &dhcpv6.OptIAPD{IaId: [4]byte{3: 1}}
	if address.IsValid() {
		pd.Options.Add(&dhcpv6.OptIAPrefix{Prefix: &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(56, 128)}})
	}
	m.AddOption(dhcpv6.OptClientID(proofDUID(client)))
	m.AddOption(pd)
	if step == stepRequest || step == stepRelease {
		m.AddOption(dhcpv6.OptServerID(r.duids[to[0]]))
	}
	out := &dhcpv6.RelayMessage{MessageType: dhcpv6.MessageTypeRelayForward, LinkAddr: r.link.AsSlice(), PeerAddr: net.ParseIP("fe80::1")}
	out.AddOption(dhcpv6.OptRelayMessage(m))
	var duid dhcpv6.DUID
	g.server = r.exchange(step, out.ToBytes(), to, func(packet []byte) bool {
		relayed, err := dhcpv6.FromBytes(packet)
		if err != nil {
			return false
		}
		in, err := relayed.GetInnerMessage()
		if err != nil || in.TransactionID != m.TransactionID {
			return false
		}
		duid = in.Options.ServerID()
		if pd := in.Options.OneIAPD(); pd != nil {
			for _, p := range pd.Options.Prefixes() {
				if p.ValidLifetime > 0 {
					g.address, g.lifetime = netip.AddrFrom16([16]byte(p.Prefix.IP)), p.ValidLifetime
					g.all = append(g.all, g.address)
				}
			}
		}
		return true
	})
	r.duids[g.server] = duid
	return g, g.server != nil
}
