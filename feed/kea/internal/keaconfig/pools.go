package keaconfig

import (
	"net/netip"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/typed"
)

// hasText reads a string, and reports whether it is not empty.
func (c *configReader) hasText() (bool, error) {
	text, err := c.json.String()
	return len(text) > 0, err
}

// pools reads the value of pd-pools: [{"prefix": "2001:db8:8000::", "prefix-len": 40, "delegated-len": 56}].
func (c *configReader) pools() (pools []netip.Prefix, err error) {
	err = c.json.Array(func() error {
		at, prefix := c.json.Offset(), ""
		var length, delegated uint64
		bits := func() (uint64, error) { return c.json.Unsigned(128) }
		err := c.json.Members(scan.Members{"prefix": textInto(&c.json, &prefix), "prefix-len": into(&length, bits), "delegated-len": into(&delegated, bits)})
		if err != nil {
			return err
		}
		a, _ := scan.ParseAddr([]byte(prefix))
		p, err := a.Prefix(int(length))
		if err != nil || serverconf.CheckPrefix(p) != nil {
			c.warn(at, Part, "the pool %.60q has no usable prefix and prefix-len, so %s", prefix, serverconf.NoPrefixPool)
			return nil
		}
		pools = append(pools, p)
		c.delegatedLengths.Insert(p, int(delegated))
		return nil
	})
	return pools, err
}

// ranges reads the value of pools in a subnet: [{"pool": "192.0.2.10 - 192.0.2.99"}, {"pool": "192.0.2.128/26"}].
func (c *configReader) ranges() (ranges []serverconf.Range, err error) {
	parse := typed.Range6
	if c.family == scan.IPv4 {
		parse = serverconf.ParseRange
	}
	pool := func() error {
		at := c.json.Offset()
		text, err := c.json.String()
		if err != nil {
			return err
		}
		if r, err := parse(plainPrefix(text)); err != nil {
			c.warn(at, Part, "a pool is skipped, so %s: %v", serverconf.NoRange, err)
		} else {
			ranges = append(ranges, r)
		}
		return nil
	}
	err = c.json.Array(func() error { return c.json.Members(scan.Members{"pool": pool}) })
	return ranges, err
}

// subnetName reads a subnet's user-context, which may hold anything, and returns its subnet-name, the name that Stork shows.
func (c *configReader) subnetName() (name string, err error) {
	err = readMembers(&c.json, scan.Members{"subnet-name": func() error {
		if c.json.Next() != '"' {
			return c.json.Skip()
		}
		return textInto(&c.json, &name)()
	}})
	return serverconf.Name(decodeName([]byte(name))), err
}
