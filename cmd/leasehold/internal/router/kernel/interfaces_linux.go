package kernel

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/jsimonetti/rtnetlink/v2"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
)

// link is a network device. This package parses link messages itself. The rtnetlink library cannot, because the counters in them grow with
// new kernels.
type link struct {
	table.Interface // without addresses and peers
	loopback        bool
	pointToPoint    bool
	vrfTable        uint32 // the routing table of the VRF, if the device is a VRF; otherwise 0
	inVRF           int    // the index of the VRF that the device belongs to, or 0
}

// ifAddress is an IPv6 address of a device.
type ifAddress struct {
	index  int
	own    netip.Prefix
	peer   netip.Addr
	global bool
	added  time.Time
}

// devices is this process's copy of the kernel's devices and their addresses.
type devices struct {
	links     map[int]link
	addresses map[int][]ifAddress
	vrf       int // the interface index of the configured VRF; 0 if none is configured, -1 while it does not exist
}

// forEachAttribute calls f for each attribute of a netlink message.
func forEachAttribute(b []byte, f func(d *netlink.AttributeDecoder)) {
	for d, err := netlink.NewAttributeDecoder(b); err == nil && d.Next(); {
		f(d)
	}
}

// parseLink reads a struct ifinfomsg and its attributes.
func parseLink(b []byte) (l link, ok bool) {
	if len(b) < unix.SizeofIfInfomsg || b[0] != unix.AF_UNSPEC { // a bridge sends messages of its own family about its ports
		return l, false
	}
	flags := binary.NativeEndian.Uint32(b[8:])
	l.Index, l.Up = int(binary.NativeEndian.Uint32(b[4:])), flags&unix.IFF_UP != 0
	l.NoCarrier = l.Up && flags&unix.IFF_LOWER_UP == 0
	l.loopback, l.pointToPoint = flags&unix.IFF_LOOPBACK != 0, flags&unix.IFF_POINTOPOINT != 0
	var kind, slaveKind string
	var mac, data []byte
	var master, parent int
	foreign := false
	forEachAttribute(b[unix.SizeofIfInfomsg:], func(d *netlink.AttributeDecoder) {
		switch d.Type() {
		case unix.IFLA_IFNAME:
			l.Name = d.String()
		case unix.IFLA_ADDRESS:
			mac = d.Bytes()
		case unix.IFLA_MASTER:
			master = int(d.Uint32())
		case unix.IFLA_LINK:
			parent = int(d.Uint32())
		case unix.IFLA_LINK_NETNSID:
			foreign = true
		case unix.IFLA_LINKINFO:
			forEachAttribute(d.Bytes(), func(d *netlink.AttributeDecoder) {
				switch d.Type() {
				case unix.IFLA_INFO_KIND:
					kind = d.String()
				case unix.IFLA_INFO_SLAVE_KIND:
					slaveKind = d.String()
				case unix.IFLA_INFO_DATA:
					data = d.Bytes()
				}
			})
		}
	})
	l.Session = binary.NativeEndian.Uint16(b[2:]) == unix.ARPHRD_PPP || kind == "tun" && l.pointToPoint
	// A virtual router has a MAC address of RFC 9568 7.3, or else keepalived's name.
	virtual := bytes.HasPrefix(mac, []byte{0, 0, 0x5e, 0, 1}) || bytes.HasPrefix(mac, []byte{0, 0, 0x5e, 0, 2}) || strings.HasPrefix(l.Name, "vrrp")
	if virtual && !foreign && (kind == "macvlan" || kind == "ipvlan") {
		l.Parent = parent
	}
	if slaveKind == "vrf" {
		l.inVRF = master
	}
	forEachAttribute(data, func(d *netlink.AttributeDecoder) {
		if kind == "vrf" && d.Type() == unix.IFLA_VRF_TABLE {
			l.vrfTable = d.Uint32()
		}
	})
	return l, true
}

// parseAddress reads a struct ifaddrmsg and its attributes.
func parseAddress(b []byte) (a ifAddress, ok bool) {
	var m rtnetlink.AddressMessage
	if m.UnmarshalBinary(b) != nil || m.Family != unix.AF_INET6 || m.Attributes == nil {
		return a, false
	}
	own := toAddr(m.Attributes.Address)
	if local := toAddr(m.Attributes.Local); local.IsValid() { // then Address is the peer's
		own, a.peer = local, own
	}
	a.index, a.own, a.global = int(m.Index), netip.PrefixFrom(own, int(m.PrefixLength)), m.Scope == unix.RT_SCOPE_UNIVERSE
	var now unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) == nil { // the kernel counts hundredths of a second since its start, modulo 2^32
		const hundredth = 10 * time.Millisecond
		age := int32(uint32(time.Duration(now.Nano())/hundredth) - m.Attributes.CacheInfo.Created)
		a.added = time.Now().Add(-time.Duration(age).Abs() * hundredth)
	}
	return a, a.global || a.peer.IsLinkLocalUnicast()
}

func (d *devices) setAddress(a ifAddress, has bool) {
	list := slices.DeleteFunc(d.addresses[a.index], func(b ifAddress) bool { return b.own.Addr() == a.own.Addr() })
	if has {
		list = append(list, a)
		slices.SortFunc(list, func(a, b ifAddress) int { return a.own.Compare(b.own) })
	}
	if d.addresses[a.index] = list; len(list) == 0 {
		delete(d.addresses, a.index)
	}
}

// usableInterface returns the interface with the index. ok is true if the interface belongs to the configured VRF, or to no VRF if none is
// configured. It is false for the loopback interface and for VRF devices.
func (d *devices) usableInterface(index int) (_ table.Interface, ok bool) {
	l, ok := d.links[index]
	for _, a := range d.addresses[index] {
		if a.global {
			l.Addresses = append(l.Addresses, a.own)
		}
		if l.pointToPoint && a.peer.IsLinkLocalUnicast() {
			l.Peers, l.PeerSince = append(l.Peers, a.peer), a.added
		}
	}
	return l.Interface, ok && l.inVRF == d.vrf && l.vrfTable == 0 && !l.loopback
}

// findVRF looks up the VRF by its name, because a recreated VRF has a new index. The name "" means no VRF.
func (d *devices) findVRF(name string) error {
	if d.vrf = 0; name == "" {
		return nil
	}
	d.vrf = -1
	for _, l := range d.links {
		switch {
		case l.Name != name:
		case l.vrfTable == 0:
			return fmt.Errorf("the interface %q is not a VRF", name)
		default:
			d.vrf = l.Index
			return nil
		}
	}
	return fmt.Errorf("the VRF %q does not exist", name)
}

// listDevices replaces k.devices with a new dump from the kernel. The result is exact only after the caller has applied the notifications that
// arrived since the dump began.
func (k *Kernel) listDevices() error {
	const skipStats = 1 << 3 // RTEXT_FILTER_SKIP_STATS
	withoutCounters, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.IFLA_EXT_MASK, Data: binary.NativeEndian.AppendUint32(nil, skipStats)}})
	if err != nil {
		return err
	}
	d := devices{links: map[int]link{}, addresses: map[int][]ifAddress{}}
	if err := dump(k.read, unix.RTM_GETLINK, append(make([]byte, unix.SizeofIfInfomsg), withoutCounters...), func(b []byte) {
		if l, ok := parseLink(b); ok {
			d.links[l.Index] = l
		}
	}); err != nil {
		return fmt.Errorf("listing the interfaces: %w", err)
	}
	if err := dump(k.read, unix.RTM_GETADDR, ipv6Filter(unix.SizeofIfAddrmsg), func(b []byte) {
		if a, ok := parseAddress(b); ok {
			d.setAddress(a, true)
		}
	}); err != nil {
		return fmt.Errorf("listing the IPv6 addresses: %w", err)
	}
	if err := d.findVRF(k.cfg.VRF); err != nil {
		return err
	}
	k.devices = d
	return nil
}

func (k *Kernel) useVRF() error {
	err := k.listDevices()
	k.table = cmp.Or(k.cfg.Table, k.devices.links[k.devices.vrf].vrfTable)
	return err
}

// fillUpdate adds the interfaces with the given indexes to u. Usable interfaces go into u.Interfaces, and all others into u.Removed.
func (d *devices) fillUpdate(u *table.Update, indexes map[int]bool) {
	for _, index := range slices.Sorted(maps.Keys(indexes)) {
		if i, ok := d.usableInterface(index); ok {
			u.Interfaces = append(u.Interfaces, i)
		} else {
			u.Removed = append(u.Removed, index)
		}
	}
}

// FailedNeighbours returns the neighbours that did not answer the last neighbour solicitations. The kernel solicits only when it has a
// packet for a neighbour, and forgets a failure after a while.
func (k *Kernel) FailedNeighbours() (map[table.NextHop]bool, error) {
	failed := map[table.NextHop]bool{}
	if err := dump(k.read, unix.RTM_GETNEIGH, ipv6Filter(unix.SizeofNdMsg), func(b []byte) {
		var m rtnetlink.NeighMessage
		if m.UnmarshalBinary(b) == nil && m.State&unix.NUD_FAILED != 0 && m.Attributes != nil {
			failed[table.NextHop{Via: toAddr(m.Attributes.Address), Index: int(m.Index)}] = true
		}
	}); err != nil {
		return nil, fmt.Errorf("listing the neighbours: %w", err)
	}
	return failed, nil
}
