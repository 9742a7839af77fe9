package iscdhcp

import (
	"bytes"
	"errors"
)

// errCached says that dhcpd records relays, but not each time.
var errCached = errors.New("a client that moves to another port stays at the old one until it renews, because dhcpd writes nothing " +
	`in the first part of a lease (put "dhcp-cache-threshold 0;" beside "on commit")`)

// leaseCache finds out whether dhcpd answers from its cache in any pool. dhcp-cache-threshold counts for its block and those inside it.
type leaseCache struct {
	relays bool       // the configuration records relay data
	used   bool       // a block with pools has set a threshold above 0
	block  cacheBlock // the one that is being read
}

type cacheBlock struct {
	set, off bool // whether it has the statement, and with 0
	pools    bool // it has pools for which no inner block has the statement
}

// statement notes a statement of the block.
func (c *leaseCache) statement(words []token) {
	switch {
	case len(words) < 2:
	case words[0].named("dhcp-cache-threshold"):
		c.block.set, c.block.off = true, string(words[len(words)-1].text) == "0"
	case words[0].named("range6"), words[0].named("prefix6"):
		c.block.pools = true
	case words[0].named("set"):
		c.relays = c.relays || bytes.Contains(bytes.ToLower(join(words[1:]).text), []byte("v6relay"))
	}
}

// within reads an inner block.
func (c *leaseCache) within(read func() error) error {
	outer := c.block
	c.block = cacheBlock{}
	err := read()
	c.used = c.used || c.block.pools && c.block.set && !c.block.off
	outer.pools = outer.pools || c.block.pools && !c.block.set
	c.block = outer
	return err
}

// notice returns errCached, or nil, after the whole configuration was read.
func (c *leaseCache) notice() error {
	if c.relays && (c.used || c.block.pools && !c.block.off) {
		return errCached
	}
	return nil
}
