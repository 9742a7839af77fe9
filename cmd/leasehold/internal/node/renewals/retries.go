package renewals

import "github.com/leasehold/leasehold/fsm/binding"

// If the replies of a server are lost, it stores a renewal each time that a client asks again. Its leases then look fresh, while those of the
// clients run out. The only sign is that the transactions come far too soon.

const (
	minRetries = 3 // fewer short pauses in a row may be restarts

	maxWaitIPv6 = 660_000 // in milliseconds: REN_MAX_RT, with its random tenth (RFC 8415 7.6, 15)
	minWaitIPv4 = 60_000  // in milliseconds (RFC 2131 4.4.5)
)

// noteRetry reports whether a transaction after this pause repeats one that got no reply. A client that goes on after its own lease would have
// ended has got replies: its server has only shortened the time to renew.
func (c *clientState) noteRetry(pause seconds) bool {
	ends := c.ends
	if c.retries == 0 {
		ends -= min(c.pause, ends) // the lease of the transaction before the last
	}
	if tooSoon := c.is(regular) && pause.ms()+minSlack < c.interval.ms()/2; !tooSoon || c.last+pause > ends {
		c.retries = 0
		return false
	}
	c.retries, c.ends, c.pause = min(c.retries+1, minRetries), ends, pause
	return true
}

// hasGotReply reports whether a client has stopped asking again although its lease went on. A DHCPv6 client about doubles its pause. A DHCPv4
// client waits for half of the time that is left.
func (c *clientState) hasGotReply(now binding.Time, ipv4 bool) bool {
	wait := min(3*c.pause.ms(), maxWaitIPv6)
	if ipv4 {
		wait = max(min(wait, minWaitIPv4), (c.ends-c.last).ms()/2)
	}
	next := c.last.ms() + wait + minSlack
	return next < now && (next < c.ends.ms() || c.retries < minRetries)
}
