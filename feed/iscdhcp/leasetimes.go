package iscdhcp

import (
	"strconv"

	"github.com/leasehold/leasehold/fsm/binding"
)

// dhcpd's defaults for default-lease-time and max-lease-time, in seconds.
const (
	defaultLeaseTime = 43200
	maxLeaseTime     = 86400
)

// leaseTimes finds the longest finite lease time of dhcpd's configuration.
type leaseTimes struct {
	depth              int // nesting depth of the current block, counted across included files
	longest            uint32
	hasDefault, hasMax bool // whether default-lease-time and max-lease-time are set at the top level, which replaces dhcpd's defaults everywhere
}

func (l *leaseTimes) statement(words []token) {
	switch {
	case len(words) < 2:
		return
	case words[0].named("default-lease-time"):
		l.hasDefault = l.hasDefault || l.depth == 0
	case words[0].named("max-lease-time"):
		l.hasMax = l.hasMax || l.depth == 0
	default:
		return
	}
	if n, err := strconv.ParseUint(string(words[len(words)-1].text), 10, 32); err == nil && uint32(n) != binding.Infinity {
		l.longest = max(l.longest, uint32(n))
	}
}

// longestLease returns the longest finite lease time in seconds, for feed.Statement.LongestLease. It returns 0 if the configuration, or a part of it,
// could not be read. dhcpd -4 grants up to max-lease-time, and dhcpd -6 grants default-lease-time.
func (c *configReader) longestLease() uint32 {
	switch {
	case c == nil || len(c.unread) > 0:
		return 0
	case c.family == ipv4 && !c.times.hasMax:
		return max(c.times.longest, maxLeaseTime)
	case c.family == ipv6 && !c.times.hasDefault:
		return max(c.times.longest, defaultLeaseTime)
	}
	return c.times.longest
}
