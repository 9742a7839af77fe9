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

// pool parses a prefix6 statement: the lowest prefix, the highest prefix, and their length. The slash may have spaces around it. A statement
// that dhcpd would refuse is ignored.
func (c *configReader) pool(words []token) {
	highest, length, _ := strings.Cut(string(join(words[1:]).text), "/")
	bits, err := strconv.Atoi(length)
	low, lowErr := netip.ParseAddr(string(words[0].text))
	high, highErr := netip.ParseAddr(highest)
	if err != nil || lowErr != nil || highErr != nil || !low.Is6() || !high.Is6() || bits < 1 || bits > 128 {
		return
	}
	// Cover the prefixes from low to high exactly, with the fewest blocks.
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

// lastOf returns the address of the highest prefix of the given length in block.
func lastOf(block netip.Prefix, bits int) netip.Addr {
	a := block.Addr().As16()
	for i := block.Bits(); i < bits; i++ {
		a[i/8] |= 0x80 >> (i % 8)
	}
	return netip.AddrFrom16(a)
}

// takePrefixPools returns the pools of delegated prefixes that were found since the previous call. They are sorted, and limited to
// binding.MaxLinkPools.
func (c *configReader) takePrefixPools() []netip.Prefix {
	pools := slices.DeleteFunc(c.pools, func(p netip.Prefix) bool { return serverconf.CheckPrefix(p) != nil })
	c.pools = nil
	slices.SortFunc(pools, netip.Prefix.Compare)
	pools = slices.Compact(pools)
	return pools[:min(len(pools), binding.MaxLinkPools)]
}

// range6 parses a pool of addresses: the lowest and the highest address, or a prefix. A range of temporary addresses is ignored.
func (c *configReader) range6(words []token) {
	text := string(join(words).text)
	if len(words) == 2 && !strings.Contains(text, "/") {
		text = string(words[0].text) + "-" + string(words[1].text)
	}
	if r, err := typed.Range6(text); err == nil {
		c.ranges = append(c.ranges, r)
	}
}
