package iscdhcp

import (
	"bytes"
	"errors"
)

// errCached says that dhcpd records relays, but not each time.
var errCached = errors.New("a client that moves to another port stays at the old one until it renews, because dhcpd writes nothing " +
	`in the first part of a lease (put "dhcp-cache-threshold 0;" beside "on commit")`)

// errCached4 says the same of option 82.
var errCached4 = errors.New("a client that moves to another line keeps its old option 82, because dhcpd writes nothing " +
	`in the first part of a lease (put "dhcp-cache-threshold 0;" into dhcpd's configuration)`)

// leaseCache finds out whether dhcpd answers from its cache in any pool. dhcp-cache-threshold counts for its block and those inside it.
type leaseCache struct {
	ipv4   bool       // the pools of dhcpd -4 count, and no others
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
	case c.ipv4 && words[0].named("range"), !c.ipv4 && (words[0].named("range6") || words[0].named("prefix6")):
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

// notice returns errCached, errCached4 or nil, after the whole configuration was read. option82 says that dhcpd has leases with that option.
func (c *leaseCache) notice(option82 bool) error {
	switch cached := c.used || c.block.pools && !c.block.off; {
	case cached && c.ipv4 && option82:
		return errCached4
	case cached && !c.ipv4 && c.relays:
		return errCached
	}
	return nil
}
