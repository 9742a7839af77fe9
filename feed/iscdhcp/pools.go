package iscdhcp

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
)

// pool takes what prefix6 delegates from: the lowest prefix, the highest, and behind it their length, with or without spaces around the slash.
// What dhcpd would not take is passed over.
func (c *configReader) pool(words []token) {
	highest, length, _ := strings.Cut(string(join(words[1:]).text), "/")
	bits, err := strconv.Atoi(length)
	low, lowErr := netip.ParseAddr(string(words[0].text))
	high, highErr := netip.ParseAddr(highest)
	if err != nil || lowErr != nil || highErr != nil || !low.Is6() || !high.Is6() || bits < 1 || bits > 128 {
		return
	}
	// The fewest blocks that are exactly the prefixes from low to high.
	last := netip.PrefixFrom(high, bits).Masked().Addr()
	for at := netip.PrefixFrom(low, bits).Masked(); at.IsValid() && at.Addr().Compare(last) <= 0; {
		block := at
		for block.Bits() > 1 {
			wider := netip.PrefixFrom(at.Addr(), block.Bits()-1)
			if wider != wider.Masked() || lastOf(wider, bits).Compare(last) > 0 {
				break
			}
			block = wider
		}
		c.pools = append(c.pools, block)
		if at = netip.PrefixFrom(lastOf(block, 128).Next(), bits); len(c.pools) > 2*binding.MaxLinkPools {
			return
		}
	}
}

// lastOf is the highest prefix of a length in a block, for dhcpd's pools.
func lastOf(block netip.Prefix, bits int) netip.Addr {
	a := block.Addr().As16()
	for i := block.Bits(); i < bits; i++ {
		a[i/8] |= 0x80 >> (i % 8)
	}
	return netip.AddrFrom16(a)
}

// delegates is the pools of delegated prefixes found in dhcpd's configuration since they were taken last, sorted, as many as
// a link may have.
func (c *configReader) delegates() []netip.Prefix {
	pools := slices.DeleteFunc(c.pools, func(p netip.Prefix) bool { return serverconf.CheckPrefix(p) != nil })
	c.pools = nil
	slices.SortFunc(pools, netip.Prefix.Compare)
	pools = slices.Compact(pools)
	return pools[:min(len(pools), binding.MaxLinkPools)]
}

// range6 takes a pool of addresses: the lowest and the highest, or a prefix. A range of temporary addresses is neither, and is passed over.
func (c *configReader) range6(words []token) {
	text := string(join(words).text)
	if len(words) == 2 && !strings.Contains(text, "/") {
		text = string(words[0].text) + "-" + string(words[1].text)
	}
	if r, err := typed.Range6(text); err == nil {
		c.ranges = append(c.ranges, r)
	}
}
