package keaconfig

import (
	"cmp"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// Server returns which of Kea's servers is read from the configuration: that of Want; without it the DHCPv4 server if the text is only for
// that, else the DHCPv6 server.
func (f *FlatConfig) Server() scan.Family {
	if f.Want != 0 {
		return f.Want
	}
	var found scan.Family
	r := scan.Reader{Src: f.Text, Trailing: true}
	_ = r.Object(func(key []byte) error { // ReadLinks reports the error
		switch string(key) {
		case "Dhcp6":
			found = scan.IPv6
		case "Dhcp4":
			found = cmp.Or(found, scan.IPv4)
		}
		return r.Skip()
	})
	f.Want = cmp.Or(found, scan.IPv6)
	return f.Want
}

// sharedNetwork4 reads a shared network of DHCPv4. Each of its subnets is a link.
func (c *configReader) sharedNetwork4() error {
	from, name := len(c.links), ""
	err := c.json.Object(func(key []byte) error {
		if string(key) != "name" {
			return c.server(key)
		}
		octets, err := c.json.String()
		name = serverconf.Name(decodeName(octets))
		return err
	})
	for i := from; i < len(c.links); i++ {
		c.links[i].SharedNetwork = name
	}
	return err
}

// finish4 computes the pools of a DHCPv4 subnet. The subnet's link gets no relays, because Kea does not keep a lease's giaddr.
func (c *configReader) finish4(at int, s *subnet) {
	var leftOut int
	if s.pools, leftOut = serverconf.Pools(s.prefix, s.ranges); leftOut > 0 {
		c.warn(at, Part, "subnet %v has too many pools: the free addresses of the %d smallest parts are reported as unknown", s.prefix, leftOut)
	}
}
