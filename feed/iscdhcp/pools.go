package iscdhcp

import (
	"net/netip"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
	"github.com/leasehold/leasehold/internal/typed"
)

// pool parses a prefix6 statement: the lowest prefix, the highest prefix, and their length. The slash may have spaces around it.
func (c *configReader) pool(words []token) {
	highest, length, _ := strings.Cut(string(join(words[1:]).text), "/")
	bits, err := strconv.Atoi(length)
	low, lowErr := netip.ParseAddr(string(words[0].text))
	high, highErr := netip.ParseAddr(highest)
	if err != nil || lowErr != nil || highErr != nil || !low.Is6() || !high.Is6() || bits < 1 || bits > 128 {
		c.skipped = append(c.skipped, c.skip(words[0], ErrMeaning, "prefix6", serverconf.NoPrefixPool))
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
		if err := serverconf.CheckPrefix(block); err != nil {
			c.skipped = append(c.skipped, c.skip(words[0], err, "prefix6", serverconf.NoPrefixPool))
			return
		}
		c.pools, at = append(c.pools, block), netip.PrefixFrom(lastOf(block, 128).Next(), bits)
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

// range6 parses a pool of addresses: the lowest and the highest address, or a prefix. A range of temporary addresses is ignored.
func (c *configReader) range6(words []token) {
	text := string(join(words).text)
	if len(words) == 2 && !strings.Contains(text, "/") {
		text = string(words[0].text) + "-" + string(words[1].text)
	}
	if r, err := typed.Range6(text); err == nil {
		c.ranges = append(c.ranges, r)
	} else if !hasWord(words, "temporary") {
		c.skipped = append(c.skipped, c.skip(words[0], ErrMeaning, "range6", serverconf.NoRange))
	}
}
