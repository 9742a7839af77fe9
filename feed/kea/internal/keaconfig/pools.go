package keaconfig

import (
	"net/netip"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/text"
	"github.com/leasehold/leasehold/internal/typed"
)

// given takes a text of Kea's configuration, and tells whether there is one.
func (c *configReader) given() (bool, error) {
	text, err := c.json.String()
	return len(text) > 0, err
}

// pools takes the value of pd-pools in Kea's configuration: [{"prefix": "2001:db8:8000::", "prefix-len": 40,
// "delegated-len": 56}].
func (c *configReader) pools() (pools []netip.Prefix, err error) {
	err = c.json.Array(func() error {
		c.json.Next()
		at := c.json.Pos
		var a netip.Addr
		var length uint64
		err := c.json.Object(func(key []byte) (err error) {
			switch string(key) {
			case "prefix":
				var text []byte
				text, err = c.json.String()
				a, _ = scan.ParseAddr(text)
			case "prefix-len":
				length, err = c.json.Unsigned(128)
			default:
				err = c.json.Skip()
			}
			return err
		})
		if err != nil {
			return err
		}
		p, err := a.Prefix(int(length))
		if err != nil || serverconf.CheckPrefix(p) != nil {
			c.warn(at, "a pool of delegated prefixes without a usable prefix and prefix-len")
			return nil
		}
		pools = append(pools, p)
		return nil
	})
	return pools, err
}

// ranges takes the value of pools in a subnet: [{"pool": "192.0.2.10 - 192.0.2.99"}, {"pool": "192.0.2.128/26"}].
func (c *configReader) ranges() (ranges []serverconf.Range, err error) {
	parse := typed.Range6
	if c.family == scan.IPv4 {
		parse = serverconf.ParseRange
	}
	err = c.json.Array(func() error {
		return c.json.Object(func(key []byte) error {
			if string(key) != "pool" {
				return c.json.Skip()
			}
			c.json.Next()
			at := c.json.Pos
			text, err := c.json.String()
			if err != nil {
				return err
			}
			if r, err := parse(plainPrefix(text)); err != nil {
				c.warn(at, "a pool is skipped: %v", err)
			} else {
				ranges = append(ranges, r)
			}
			return nil
		})
	})
	return ranges, err
}

// subnetName takes a subnet's user-context, which may hold anything, and returns its subnet-name, the name that Stork shows.
func (c *configReader) subnetName() (name string, err error) {
	if c.json.Next() != '{' {
		return "", c.json.Skip()
	}
	err = c.json.Object(func(key []byte) error {
		if string(key) != "subnet-name" || c.json.Next() != '"' {
			return c.json.Skip()
		}
		octets, err := c.json.String()
		name = serverconf.Name(text.UTF8(octets))
		return err
	})
	return name, err
}
