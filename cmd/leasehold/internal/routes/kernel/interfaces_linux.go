package kernel

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/jsimonetti/rtnetlink/v2"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/routes/table"
)

// link is a network device.
type link struct {
	table.Interface
	loopback bool
	vrfTable uint32 // not 0 if the device is a VRF
	inVRF    int    // the index of the VRF that it belongs to, or 0
}

// withoutCounters asks for all links without their counters. New kernels add counters, and the library refuses a size that it does not know.
type withoutCounters struct{}

func (withoutCounters) MarshalBinary() ([]byte, error) {
	const skipStats = 1 << 3 // RTEXT_FILTER_SKIP_STATS
	e := netlink.NewAttributeEncoder()
	e.Uint32(unix.IFLA_EXT_MASK, skipStats)
	attributes, err := e.Encode()
	return append(make([]byte, unix.SizeofIfInfomsg), attributes...), err
}

func (k *Kernel) links() ([]link, error) {
	links, err := dump(k.read, unix.RTM_GETLINK, withoutCounters{}, linkOf)
	if err != nil {
		return nil, fmt.Errorf("listing the interfaces: %w", err)
	}
	return links, nil
}

func linkOf(m *rtnetlink.LinkMessage) (link, bool) {
	a := m.Attributes
	if a == nil {
		return link{}, false
	}
	l := link{
		Interface: table.Interface{Index: int(m.Index), Name: a.Name, Up: m.Flags&unix.IFF_UP != 0},
		loopback:  m.Flags&unix.IFF_LOOPBACK != 0,
	}
	if a.Info == nil {
		return l, true
	}
	if a.Info.SlaveKind == "vrf" && a.Master != nil {
		l.inVRF = int(*a.Master)
	}
	if data, ok := a.Info.Data.(*rtnetlink.LinkData); ok && a.Info.Kind == "vrf" {
		for d, err := netlink.NewAttributeDecoder(data.Data); err == nil && d.Next(); {
			if d.Type() == unix.IFLA_VRF_TABLE {
				l.vrfTable = d.Uint32()
			}
		}
	}
	return l, true
}

// findVRF returns the zero link for the name "".
func findVRF(links []link, name string) (link, error) {
	if name == "" {
		return link{}, nil
	}
	for _, l := range links {
		switch {
		case l.Name != name:
		case l.vrfTable == 0:
			return link{}, fmt.Errorf("the interface %q is not a VRF", name)
		default:
			return l, nil
		}
	}
	return link{}, fmt.Errorf("the VRF %q does not exist", name)
}

func (k *Kernel) useVRF() error {
	links, err := k.links()
	if err != nil {
		return err
	}
	vrf, err := findVRF(links, k.cfg.VRF)
	k.table = cmp.Or(k.cfg.Table, vrf.vrfTable)
	return err
}

// members returns the interfaces of a VRF, or those of no VRF. It goes by the name, because a VRF that is made anew has another index.
func members(links []link, name string) ([]table.Interface, error) {
	vrf, err := findVRF(links, name)
	if err != nil {
		return nil, err
	}
	var list []table.Interface
	for _, l := range links {
		if l.inVRF == vrf.Index && l.vrfTable == 0 && !l.loopback {
			list = append(list, l.Interface)
		}
	}
	return list, nil
}

// Interfaces returns the interfaces of the VRF, or those of no VRF, without loopback.
func (k *Kernel) Interfaces() ([]table.Interface, error) {
	links, err := k.links()
	if err != nil {
		return nil, err
	}
	list, err := members(links, k.cfg.VRF)
	if err != nil {
		return nil, err
	}
	global, err := dump(k.read, unix.RTM_GETADDR, &rtnetlink.AddressMessage{Family: unix.AF_INET6},
		func(m *rtnetlink.AddressMessage) (*rtnetlink.AddressMessage, bool) {
			return m, m.Family == unix.AF_INET6 && m.Scope == unix.RT_SCOPE_UNIVERSE && m.Attributes != nil
		})
	if err != nil {
		return nil, fmt.Errorf("listing the IPv6 addresses: %w", err)
	}
	addresses := map[int][]netip.Prefix{}
	for _, m := range global {
		// On a point-to-point link Address is the peer's.
		own := cmp.Or(address(m.Attributes.Local), address(m.Attributes.Address))
		addresses[int(m.Index)] = append(addresses[int(m.Index)], netip.PrefixFrom(own, int(m.PrefixLength)))
	}
	for i := range list {
		list[i].Addresses = addresses[list[i].Index]
	}
	return list, nil
}

// FailedNeighbours returns the neighbours that did not answer the last neighbour solicitations. The kernel solicits only when it has a
// packet for a neighbour, and forgets a failure after a while.
func (k *Kernel) FailedNeighbours() (map[table.NextHop]bool, error) {
	list, err := dump(k.read, unix.RTM_GETNEIGH, &rtnetlink.NeighMessage{Family: unix.AF_INET6},
		func(m *rtnetlink.NeighMessage) (table.NextHop, bool) {
			if m.State&unix.NUD_FAILED == 0 || m.Attributes == nil {
				return table.NextHop{}, false
			}
			return table.NextHop{Via: address(m.Attributes.Address), Index: int(m.Index)}, true
		})
	if err != nil {
		return nil, fmt.Errorf("listing the neighbours: %w", err)
	}
	failed := make(map[table.NextHop]bool, len(list))
	for _, hop := range list {
		failed[hop] = true
	}
	return failed, nil
}
