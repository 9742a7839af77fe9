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
	"github.com/leasehold/leasehold/internal/errtest"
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
}

// dhcpRelay sends the messages of clients to a server, one at a time. The result is false if no answer came.
type dhcpRelay interface {
	send(to *netlab.Host, step dhcpStep, client uint32, address netip.Addr) (dhcpGrant, bool)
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

// exchange sends a packet once. Unless isAnswer is nil, it waits briefly for the answer: servers are down now and then.
func (s relaySocket) exchange(packet []byte, to netip.AddrPort, isAnswer func([]byte) bool) bool {
	if _, err := s.WriteTo(packet, net.UDPAddrFromAddrPort(to)); err != nil || isAnswer == nil {
		return false
	}
	err := s.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
	for in, n := make([]byte, 1500), 0; err == nil; {
		if n, _, err = s.ReadFrom(in); err == nil && isAnswer(in[:n]) {
			return true
		}
	}
	return false
}

type relay4 struct {
	relaySocket
	giaddr netip.Addr
	xid    uint32
}

func newRelay4(t testing.TB, h *netlab.Host, giaddr netip.Addr) *relay4 {
	return &relay4{relaySocket: newRelaySocket(t, h, netip.AddrPortFrom(giaddr, 67)), giaddr: giaddr}
}

func (r *relay4) send(to *netlab.Host, step dhcpStep, client uint32, address netip.Addr) (g dhcpGrant, answered bool) {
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
		m.UpdateOption(dhcpv4.OptServerIdentifier(to.Addr4.AsSlice()))
	}
	isAnswer := func(packet []byte) bool {
		in, err := dhcpv4.FromBytes(packet)
		if err != nil || in.TransactionID != m.TransactionID {
			return false
		}
		if in.MessageType() != dhcpv4.MessageTypeNak {
			g = dhcpGrant{netip.AddrFrom4([4]byte(in.YourIPAddr.To4())), in.IPAddressLeaseTime(0)}
		}
		return true
	}
	if step == stepRelease {
		isAnswer = nil
	}
	answered = r.exchange(m.ToBytes(), netip.AddrPortFrom(to.Addr4, 67), isAnswer)
	return g, answered
}

// relay6Link is the subnet of the DHCPv6 clients.
const relay6Link = "2001:db8:1000::"

// relay6 asks one server for delegated prefixes.
type relay6 struct {
	relaySocket
	xid    uint32
	server dhcpv6.DUID
}

func newRelay6(t testing.TB, h *netlab.Host) *relay6 {
	return &relay6{relaySocket: newRelaySocket(t, h, netip.AddrPortFrom(h.Addr, 547))}
}

func (r *relay6) send(to *netlab.Host, step dhcpStep, client uint32, address netip.Addr) (g dhcpGrant, answered bool) {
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
		m.AddOption(dhcpv6.OptServerID(r.server))
	}
	out := &dhcpv6.RelayMessage{MessageType: dhcpv6.MessageTypeRelayForward, LinkAddr: net.ParseIP(relay6Link + "1"), PeerAddr: net.ParseIP("fe80::1")}
	out.AddOption(dhcpv6.OptRelayMessage(m))
	answered = r.exchange(out.ToBytes(), netip.AddrPortFrom(to.Addr, 547), func(packet []byte) bool {
		relayed, err := dhcpv6.FromBytes(packet)
		if err != nil {
			return false
		}
		in, err := relayed.GetInnerMessage()
		if err != nil || in.TransactionID != m.TransactionID {
			return false
		}
		r.server = in.Options.ServerID()
		if pd := in.Options.OneIAPD(); pd != nil {
			for _, p := range pd.Options.Prefixes() {
				if p.ValidLifetime > 0 {
					g = dhcpGrant{netip.AddrFrom16([16]byte(p.Prefix.IP)), p.ValidLifetime}
				}
			}
		}
		return true
	})
	return g, answered
}
