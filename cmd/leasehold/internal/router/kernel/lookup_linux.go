package kernel

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/jsimonetti/rtnetlink/v2"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
)

// Lookup asks the kernel what it would do with a packet for an address that arrives on the interface with the index from, as `ip route get`
// does. The kernel applies its routing rules and VRFs, but no packet filters. It needs no privilege, and sends nothing.
func (k *Kernel) Lookup(to netip.Addr, from int) (table.Path, error) {
	attributes, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.RTA_DST, Data: to.AsSlice()}, {Type: unix.RTA_IIF, Data: binary.NativeEndian.AppendUint32(nil, uint32(from))},
	})
	if err != nil {
		return table.Path{}, err
	}
	query := append(ipv6Filter(unix.SizeofRtMsg), attributes...)
	query[1] = 128 // rtm_dst_len
	answer, err := k.read.Execute(netlink.Message{Header: netlink.Header{Type: unix.RTM_GETROUTE, Flags: netlink.Request}, Data: query})
	ownTable := k.table != unix.RT_TABLE_MAIN && k.table != k.devices.links[k.devices.vrf].vrfTable
	var m rtnetlink.RouteMessage
	switch {
	case errors.Is(err, unix.ENODEV): // the interface has just gone
		return table.Path{Unclear: true}, nil
	case errors.Is(err, unix.ENETUNREACH), errors.Is(err, unix.EHOSTUNREACH), errors.Is(err, unix.EACCES), errors.Is(err, unix.EINVAL):
		return table.Path{Unclear: ownTable}, nil // no route, unreachable, prohibit and blackhole
	case err == nil && len(answer) != 1:
		err = fmt.Errorf("%d answers", len(answer))
	case err == nil:
		err = m.UnmarshalBinary(answer[0].Data)
	}
	if err != nil {
		return table.Path{}, fmt.Errorf("looking up the route to %v: %w", to, err)
	}
	a, byKernel := &m.Attributes, m.Protocol == unix.RTPROT_KERNEL
	return table.Path{
		Via: toAddr(a.Gateway), Index: int(a.OutIface), Protocol: m.Protocol, Table: a.Table, Metric: a.Priority,
		Ours: m.Protocol == Protocol && a.Table == k.table, Connected: byKernel && a.Gateway == nil, Local: byKernel && m.Type != unix.RTN_UNICAST,
		Unclear: ownTable && a.Table != k.table,
	}, nil
}
