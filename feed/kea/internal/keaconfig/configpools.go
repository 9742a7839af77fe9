package keaconfig

import (
	"net/netip"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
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
