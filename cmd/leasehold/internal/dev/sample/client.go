package sample

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

const (
	preferred, valid = 3600, 7200 // the lifetimes of the leases, in seconds
	enterprise       = 32473      // the enterprise number that is reserved for examples (RFC 5612)
	portsPerOLT      = 64

	families = "miller garcia tanaka okafor novak silva larsen haddad rossi kowalski nguyen dubois singh jensen moreno petrov yilmaz"
)

// client is a customer's router, behind an access node (an OLT) and a relay.
type client struct {
	relay  *relay
	number int       // the client's index among the clients of its link
	last   time.Time // time of the client's last transaction; zero while the client has no lease
}

func (c *client) mac() []byte {
	return []byte{2, 0x1a, 0x2b, c.relay.number, byte(c.number * 37), byte(c.number)}
}

func (c *client) name() string {
	names := strings.Fields(families)
	return fmt.Sprintf("%s-%d", names[c.number%len(names)], c.number/len(names)+1)
}

// remoteID identifies the client's line.
func (c *client) remoteID() []byte {
	return fmt.Appendf(nil, "line-%d%04d", c.relay.number, c.number+1)
}

// portName returns the name of the client's port on its access node.
func (c *client) portName() []byte {
	return fmt.Appendf(nil, "olt-%s-%d pon 0/%d/%d", c.relay.town, c.number/portsPerOLT+1, c.number%portsPerOLT/16+1, c.number%16+1)
}

func (c *client) hostName() []byte {
	wire := []byte{0} // flags (RFC 4704 4.1)
	for _, label := range []string{c.name(), c.relay.town, "example", "net", ""} {
		wire = append(append(wire, byte(len(label))), label...)
	}
	return wire
}

// option encodes a DHCPv6 option. The value must be shorter than 256 octets.
func option(code dhcpv6.OptionCode, value []byte) []byte {
	return append([]byte{byte(code >> 8), byte(code), 0, byte(len(value))}, value...)
}

// chain returns two relay levels: first the relay, then the access node. The access node has no link-address (RFC 6221 5.3.1).
func (c *client) chain() []*ingestv1.RelayLevel {
	m, olt := c.mac(), c.number/portsPerOLT+1
	peer := []byte{0xfe, 0x80, 0, 0, 0, 0, 0, 0, m[0] ^ 2, m[1], m[2], 0xff, 0xfe, m[3], m[4], m[5]}
	line := append(binary.BigEndian.AppendUint32(nil, enterprise), c.remoteID()...)
	return []*ingestv1.RelayLevel{
		{HopCount: 1, LinkAddress: c.relay.address6(1).AsSlice(), PeerAddress: peer, Options: slices.Concat(
			option(dhcpv6.OptionInterfaceID, fmt.Appendf(nil, "ae0.%d", 100+olt)),
			option(dhcpv6.OptionRelayID, c.relay.id()))},
		{PeerAddress: peer, Options: slices.Concat(
			option(dhcpv6.OptionInterfaceID, c.portName()),
			option(dhcpv6.OptionRemoteID, line),
			option(dhcpv6.OptionClientLinkLayer, append([]byte{0, 1}, m...)))},
	}
}

// changes returns the changes that lease the client its IPv6 address and prefix. If the client has left, the changes release both instead.
func (c *client) changes(now time.Time) (out []*ingestv1.Change) {
	duid := append([]byte{0, 3, 0, 1}, c.mac()...)
	for _, p := range []netip.Prefix{netip.PrefixFrom(c.relay.address6(0x1000+c.number), 128), c.relay.delegatedPrefix(c.number)} {
		kind, address, bits := ingestv1.Kind_KIND_PD, p.Addr().AsSlice(), uint32(p.Bits())
		if p.IsSingleIP() {
			kind = ingestv1.Kind_KIND_NA
		}
		if c.last.IsZero() {
			out = append(out, &ingestv1.Change{Change: &ingestv1.Change_End{End: &ingestv1.End{
				Kind: kind, Address: address, PrefixLength: bits, Duid: duid, Iaid: 1, Reason: ingestv1.Reason_REASON_RELEASED,
			}}})
			continue
		}
		out = append(out, &ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: &ingestv1.Lease{
			Kind: kind, Address: address, PrefixLength: bits, Duid: duid, Iaid: 1, Preferred: preferred, Valid: valid,
			AgeMs: max(0, now.Sub(c.last).Milliseconds()), Stamp: uint32(c.last.Unix()), LinkName: c.relay.town,
			Relays: c.chain(), Options: option(dhcpv6.OptionClientFQDN, c.hostName()),
		}}})
	}
	return out
}

// changes4 returns the change that leases the client its IPv4 address. If the client has left, the change releases the address instead.
func (c *client) changes4(now time.Time) []*ingestv1.Change {
	address := c.relay.address4(firstPooled + c.number).AsSlice()
	if c.last.IsZero() {
		return []*ingestv1.Change{{Change: &ingestv1.Change_End4{End4: &ingestv1.End4{Address: address, HardwareAddress: c.mac(), Reason: ingestv1.Reason_REASON_RELEASED}}}}
	}
	info := dhcpv4.SubOptions(nil).Append(binding.SubOptionCircuitID, c.portName()).Append(binding.SubOptionRemoteID, c.remoteID()).Append(binding.SubOptionRelayID, c.relay.id())
	return []*ingestv1.Change{{Change: &ingestv1.Change_Upsert4{Upsert4: &ingestv1.Lease4{
		Address: address, HardwareAddress: c.mac(), ClientId: append([]byte{1}, c.mac()...), Valid: valid, AgeMs: max(0, now.Sub(c.last).Milliseconds()),
		Stamp: uint32(c.last.Unix()), LinkName: c.relay.town, RelayAgentInfo: info, HostName: []byte(c.name()),
	}}}}
}
