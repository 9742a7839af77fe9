package keaconfig

import (
	"net/netip"
	"strconv"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// Reservations has the addresses (as /128 or /32) and prefixes that Kea's configuration reserves for hosts, each with the ids of the subnets that
// reserve it. The id is empty for a global reservation, and for a subnet without id.
type Reservations map[netip.Prefix][]string

// ReadReservations reads the reservations of a configuration whose links could be read. It skips what it cannot read.
func ReadReservations(flat *FlatConfig) Reservations {
	r, all := scan.Reader{Src: flat.Text, Trailing: true, Octets: true}, Reservations{}
	server, subnets := flat.Server().Spell("Dhcp6"), flat.Server().Spell("subnet6")
	var scope func() error // the whole file, Dhcp6, a shared network or a subnet
	scope = func() error {
		var id string
		var reserved []netip.Prefix
		err := r.Object(func(key []byte) error {
			switch string(key) {
			case server:
				return scope()
			case "shared-networks", subnets:
				return r.Array(scope)
			case "reservations":
				return r.Array(func() error { return readHost(&r, &reserved) })
			case "id":
				n, err := r.Unsigned(1<<32 - 1)
				if n != 0 {
					id = strconv.FormatUint(n, 10)
				}
				return err
			}
			return r.Skip()
		})
		for _, p := range reserved {
			all[p] = append(all[p], id)
		}
		return err
	}
	_ = scope() // a value has a type that Kea would refuse; what was read before it is right
	return all
}

// readHost reads one element of "reservations", and appends its addresses and prefixes to the given slice.
func readHost(r *scan.Reader, to *[]netip.Prefix) error {
	ipv4 := func() error {
		text, err := r.String()
		if a, ok := scan.IPv4.ParseAddr(text); ok {
			*to = append(*to, netip.PrefixFrom(a, a.BitLen()))
		}
		return err
	}
	ipv6 := func() error {
		text, err := r.String()
		if a, ok := scan.ParseAddr(text); ok {
			*to = append(*to, netip.PrefixFrom(a, 128))
		} else if p, err := netip.ParsePrefix(plainPrefix(text)); err == nil {
			*to = append(*to, p.Masked())
		}
		return err
	}
	list6 := func() error { return r.Array(ipv6) }
	return r.Members(scan.Members{"ip-address": ipv4, "ip-addresses": list6, "prefixes": list6})
}
