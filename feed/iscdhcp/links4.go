package iscdhcp

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
)

// subnets4 has the IPv4 settings of a configuration. A pool of a shared network may be outside its subnet's block, so the links are built at
// the end.
type subnets4 struct {
	serverconf.Subnets
	fixed    fixedHosts
	names    []string // the host names in fixed-address statements
	cache    leaseCache
	unusable []error // the errors that Skipped had before the method Links added its own
}

// subnet4 reads "subnet 192.0.2.0 netmask 255.255.255.0". network is the enclosing shared network, or nil.
func (c *configReader) subnet4(words []token, network *binding.Link) {
	a, _ := typed.Address(string(words[1].text)) // dhcpd also takes names
	mask, _ := typed.Address(string(words[3].text))
	bits, of := net.IPMask(mask.AsSlice()).Size()
	if !a.Is4() || of != 32 {
		c.v4.Skipped = append(c.v4.Skipped, c.skip(words[1], ErrMeaning, "subnet", serverconf.NoRange))
		return
	}
	name := ""
	if network != nil {
		name = strings.TrimPrefix(network.Label, "shared-network ")
	}
	c.v4.Add(netip.PrefixFrom(a, bits).Masked(), "", name)
}

// statement4 looks for ranges, fixed addresses, failover and the definitions of sub-options.
func (c *configReader) statement4(words []token) {
	c.v4.cache.statement(words)
	c.failover.statement(words)
	switch {
	case len(words) < 2:
	case defines(words):
		c.subOptions.define(words)
	case words[0].named("range"):
		bounds := slices.DeleteFunc(slices.Clone(words[1:]), func(t token) bool { return t.named("dynamic-bootp") })
		r, err := serverconf.Range{}, error(ErrMeaning)
		if n := len(bounds); n > 0 {
			if r, err = serverconf.ParseRange(fmt.Sprintf("%s-%s", bounds[0].text, bounds[n-1].text)); err != nil { // dhcpd takes them in any order
				r, err = serverconf.ParseRange(fmt.Sprintf("%s-%s", bounds[n-1].text, bounds[0].text))
			}
		}
		if err != nil {
			c.v4.Skipped = append(c.v4.Skipped, c.skip(words[1], ErrMeaning, "range", serverconf.NoRange))
			return
		}
		c.v4.Ranges = append(c.v4.Ranges, r)
	case words[0].named("fixed-address"): // it has no lease in the file, so it must never count as free
		c.v4.fixed.blockIsFixed = true
		addresses, names := fixedAddresses(words[1:])
		c.v4.Fixed, c.v4.names = append(c.v4.Fixed, addresses...), append(c.v4.names, names...)
	}
}
