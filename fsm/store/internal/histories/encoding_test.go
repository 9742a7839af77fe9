package histories

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// The model uses small numbers for addresses, clients and ports. This file converts those numbers to bindings, and back.

const (
	judgedHost    = 10
	bystanderHost = 11
	unusedHost    = 210

	subnet4   = "198.51.100.0/24"
	circuitID = 1  // the sub-option of option 82 that has the port
	portOctet = 11 // the octet of a relay's peer-address that has the port
)

func (f family) prefix(host byte) netip.Prefix {
	if f == ipv4 {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 51, 100, host}), 32)
	}
	return netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 6: host}), 56)
}

func (f family) query(host byte) binding.Query {
	if f == ipv4 {
		return binding.Query{By: binding.ByAddress, Key: binding.Key{Prefix: f.prefix(host)}, Family: binding.IPv4}
	}
	return binding.Query{By: binding.ByAddress, Key: binding.Key{Prefix: f.prefix(host), Delegated: true}}
}

func defineSubnet() binding.Change {
	pools, err := binding.AppendPool(nil, subnet4)
	if err != nil {
		panic(err)
	}
	link := &binding.Link{Label: "subnet", Prefixes: []netip.Prefix{netip.MustParsePrefix(subnet4)}, Pools: pools}
	return binding.Change{Event: binding.DefineLink, Link: link}
}

func (f family) upsert(host byte, l lease, at binding.Time) binding.Change {
	b := binding.Binding{Valid: uint32(l.valid), Stamp: uint32(l.stamp), LastTransaction: at}
	if f == ipv4 {
		l4 := binding.Lease4{Address: f.prefix(host).Addr(), HardwareType: 1, HardwareAddress: []byte{2, 0, 0, 0, 0, byte(l.client)}}
		if l.port != 0 {
			l4.RelayAgentInfo = []byte{circuitID, 1, byte(l.port)}
		}
		l4.Fill(&b, nil)
		return binding.Change{Event: binding.Upsert, Binding: b}
	}
	relay := binding.Level{Link: netip.MustParseAddr("2001:db8::1"), Peer: netip.AddrFrom16([16]byte{0xfe, 0x80, portOctet: byte(l.port)})}
	b.Kind, b.Prefix, b.Preferred = binding.PD, f.prefix(host), b.Valid
	b.DUID, b.IAID = []byte{0, 3, 0, 0, byte(l.client)}, 1
	b.Chain = binding.AppendChain(nil, netip.Addr{}, []binding.Level{relay})
	return binding.Change{Event: binding.Upsert, Binding: b}
}

func (f family) end(l lease, at binding.Time) binding.Change {
	whole := f.upsert(judgedHost, l, at).Binding
	b := binding.Binding{Kind: whole.Kind, Prefix: whole.Prefix, LastTransaction: at}
	if !l.isNameless {
		b.DUID, b.IAID = whole.DUID, whole.IAID
	}
	return binding.Change{Event: binding.End, Reason: l.how, Binding: b}
}

// lastOctet returns the last octet of id, or 0 if id is empty. That octet is the client's number in a DUID, and the port's number in a circuit-id.
func lastOctet(id []byte) int {
	if len(id) == 0 {
		return 0
	}
	return int(id[len(id)-1])
}

func (f family) portOf(duid []byte, e *binding.Entry) int {
	if f == ipv4 {
		info := binding.ReadLease4(e.Prefix.Addr(), duid, e.Options).RelayAgentInfo
		return lastOctet(binding.SubOption(info, circuitID))
	}
	for relay := range binding.Chain(e.Chain).Levels {
		return int(relay.Peer.As16()[portOctet])
	}
	return 0
}
