package ingest

import (
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const hardwareEthernet = 1

// upsert4 is upsert for a lease of a DHCPv4 server.
func (c *converter) upsert4(in *ingestv1.Lease4, held int64) (fsm.Change, *changeError) {
	l, bad := client4(in.GetAddress(), in.GetHardwareType(), in.GetHardwareAddress(), in.GetClientId())
	if bad != nil {
		return fsm.Change{}, bad
	}
	l.HostName, l.VendorClass, l.RelayAgentInfo = in.GetHostName(), in.GetVendorClass(), in.GetRelayAgentInfo()
	if err := l.Validate(); err != nil {
		return fsm.Change{}, &changeError{field: "upsert4", err: err}
	}
	out := fsm.Change{AgeMS: age(in.GetAgeMs(), held), Event: binding.Upsert,
		Binding: binding.Binding{Valid: in.GetValid(), Stamp: in.GetStamp(), LinkName: c.keep(in.GetLinkName())}}
	b := &out.Binding
	c.octets = l.Fill(b, c.octets)
	return out, nil
}

func (c *converter) end4(in *ingestv1.End4, held int64) (fsm.Change, *changeError) {
	l, bad := client4(in.GetAddress(), in.GetHardwareType(), in.GetHardwareAddress(), in.GetClientId())
	if bad != nil {
		return fsm.Change{}, bad
	}
	out := fsm.Change{AgeMS: age(in.GetAgeMs(), held), Event: binding.End}
	start := len(c.octets)
	c.octets = binding.AppendDUID4(c.octets, l.HardwareType, l.HardwareAddress, l.ClientID)
	out.Binding = binding.Binding{Prefix: netip.PrefixFrom(l.Address, 32), DUID: c.octets[start:len(c.octets):len(c.octets)], Stamp: in.GetStamp()}
	if len(l.ClientID) <= binding.MaxOption4 { // a longer client-id is left out, because no stored lease can have it
		out.ClientID = l.ClientID
	}
	out.Reason, bad = parseReason(in.GetReason())
	return out, bad
}

// client4 parses the fields that an IPv4 lease and its end have in common.
func client4(address []byte, hardwareType uint32, hardwareAddress, clientID []byte) (l binding.Lease4, bad *changeError) {
	switch {
	case len(address) != 4:
		return l, newChangeError("address", "%d octets, want 4", len(address))
	case hardwareType > math.MaxUint8:
		return l, newChangeError("hardware_type", "%d, want at most %d", hardwareType, math.MaxUint8)
	case len(hardwareAddress) > binding.MaxHardwareAddress:
		return l, newChangeError("hardware_address", "%d octets, want at most %d", len(hardwareAddress), binding.MaxHardwareAddress)
	}
	return binding.Lease4{Address: netip.AddrFrom4([4]byte(address)), HardwareType: uint8(max(hardwareType, hardwareEthernet)),
		HardwareAddress: hardwareAddress, ClientID: clientID}, nil
}
