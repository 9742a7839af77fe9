package iscdhcp

import "errors"

// errCached warns that dhcpd records relay data, but not for every request.
var errCached = errors.New("a client that moves to another port stays at the old one until it renews, because dhcpd writes nothing " +
	`in the first part of a lease (put "dhcp-cache-threshold 0;" beside "on commit")`)

// errCached4 warns that dhcpd -4 does not record option 82 for every request.
var errCached4 = errors.New("a client that moves to another line keeps its old option 82, because dhcpd writes nothing " +
	`in the first part of a lease (put "dhcp-cache-threshold 0;" into dhcpd's configuration)`)

// leaseCache detects whether dhcpd answers from its lease cache in any pool. A dhcp-cache-threshold applies to its block and the blocks
// inside.
type leaseCache struct {
	ipv4  bool       // whether the pools of dhcpd -4 are checked, instead of those of dhcpd -6
	used  bool       // whether a block with pools has set a dhcp-cache-threshold above 0
	block cacheBlock // the block that is being read
}

type cacheBlock struct {
	set, off bool // set is true if the block has a dhcp-cache-threshold; off is true if that threshold is 0
	pools    bool // whether the block has pools for which no inner block sets the threshold
}

// statement records a configuration statement of the current block.
func (c *leaseCache) statement(words []token) {
	switch {
	case len(words) < 2:
	case words[0].named("dhcp-cache-threshold"):
		c.block.set, c.block.off = true, string(words[len(words)-1].text) == "0"
	case c.ipv4 && words[0].named("range"), !c.ipv4 && (words[0].named("range6") || words[0].named("prefix6")):
		c.block.pools = true
	}
}

// within calls read for an inner block, and merges the result into the current block.
func (c *leaseCache) within(read func() error) error {
	outer := c.block
	c.block = cacheBlock{}
	err := read()
	c.used = c.used || c.block.pools && c.block.set && !c.block.off
	outer.pools = outer.pools || c.block.pools && !c.block.set
	c.block = outer
	return err
}

// notice returns errCached or errCached4 if dhcpd's lease cache can leave relay data out of date. Otherwise it returns nil. Call it after the whole
// configuration was read. The parameter option82 says whether dhcpd has leases with option 82. The parameter "relays" says whether dhcpd's configuration
// records relay data.
func (c *leaseCache) notice(option82, relays bool) error {
	switch cached := c.used || c.block.pools && !c.block.off; {
	case cached && c.ipv4 && option82:
		return errCached4
	case cached && !c.ipv4 && relays:
		return errCached
	}
	return nil
}
