package renewals

import (
	"math"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	day   = binding.Time(24 * time.Hour / time.Millisecond)
	never = binding.Time(math.MaxInt64)

	// A usual client that is missing on this many days, without a whole good day between them, is not usual any more.
	maxBadDays = 3
)

// Lease is the lease by which a client is judged: its newest delegated prefix, or else its newest address.
type Lease struct {
	ID        uint64       // a hash that is the same for a client at all places
	Line      uint64       // a hash of what names the subscriber's line; 0: nothing does
	Last      binding.Time // the client's last transaction
	Stamp     uint32       // see binding.Entry.Stamp; 0: not known
	Valid     uint32       // in seconds; not infinite
	Delegated bool
}

// seconds is a time since 1970, or a duration, in half the memory of a binding.Time.
type seconds uint32

func toSeconds(t binding.Time) seconds { return seconds(min(max(t/1000, 0), math.MaxUint32)) }
func (s seconds) ms() binding.Time     { return binding.Time(s) * 1000 }

// status says whether a client has a timely lease at a place.
type status uint8

const (
	timely   status = iota
	moved           // it has a newer lease at another place
	late            // its lease is in force, and it has not renewed in time
	retrying        // it asks again and again, so it gets no replies
	ended           // its lease has run out, or was released or deleted
)

// flags are facts about a client.
type flags uint8

const (
	present    flags = 1 << iota // the count under way has seen its lease
	delegated                    // it has had a delegated prefix
	renewed                      // it has had a second transaction
	regular                      // it has renewed after the same interval twice in a row
	newcomer                     // it was at no other place before, and has never been missing
	doubtful                     // it became usual with far longer leases, which may have hidden that it leaves at night
	wasMissing                   // an earlier count has found its present absence
)

// clientState is what a group knows of one client. It is only in memory, and there may be millions.
type clientState struct {
	id          uint32 // among a million clients, one in 4,000 shares it with another, and so may be taken for moved
	line        uint32 // see Lease.Line
	stamp       uint32 // see Lease.Stamp
	last, valid seconds
	ends        seconds // when the client's own lease ends. The server's lasts longer if replies are lost
	since       seconds // since when it is timely without a break
	pause       seconds // between its last two transactions
	interval    seconds // after which it renews; 0: not known
	status      status
	flags       flags
	retries     uint8 // transactions in a row that came too soon
	badDaysLeft uint8 // see maxBadDays
}

func (c *clientState) is(f flags) bool { return c.flags&f != 0 }
func (c *clientState) isMissing() bool { return c.status >= late }
func (c *clientState) isUsual() bool   { return c.badDaysLeft > 0 }

// expiry returns when the lease ends at the server.
func (c *clientState) expiry() binding.Time { return c.last.ms() + c.valid.ms() }

// answered returns the last transaction that has got a reply.
func (c *clientState) answered() binding.Time {
	if c.retries > 0 {
		return c.ends.ms() - c.valid.ms()
	}
	return c.last.ms()
}

// noteStamp moves the client's times if its known transaction has got a later date, as after a jump of cluster time. That is no renewal.
func (c *clientState) noteStamp(stamp uint32, last seconds) {
	isSame := stamp != 0 && max(stamp, c.stamp)-min(stamp, c.stamp) <= 1 // dhcpd's partner may date its copy a second earlier
	if c.stamp = stamp; !isSame || last.ms() < c.last.ms()+minInterval {
		return
	}
	jump := last - c.last
	c.last, c.ends, c.since = last, c.ends+jump, c.since+jump
	if c.status == late {
		c.status = timely // until it is judged by its new date
	}
}

// follow takes in a lease of the client that is not older than the one before. It reports whether that has a new transaction.
func (g *Group) follow(c *clientState, last, valid seconds) (isNew bool) {
	pause := last - c.last
	switch {
	case !isSameLifetime(valid, c.valid):
		if hidesMore(c.valid, valid) {
			c.since, c.flags = last, c.flags&^newcomer|doubtful
		}
		c.pause, c.interval, c.retries, c.flags = 0, 0, 0, c.flags&^regular
	case pause > 0 && !c.noteRetry(pause):
		c.learnInterval(pause, g.mayRebind(c))
	}
	if c.last, c.valid = last, valid; pause.ms() >= minInterval {
		c.flags |= renewed
	}
	if c.retries == 0 || c.hasGotReply(g.horizon, g.Link.Addr().Is4()) {
		c.retries, c.ends = 0, toSeconds(c.expiry())
	}
	return pause > 0
}

// hidesMore reports whether absences that show with the second lifetime may not have shown with the first.
func hidesMore(first, second seconds) bool { return first/2 > second }

// judge sets the status of a client that has a lease.
func (g *Group) judge(c *clientState) {
	lateAt := c.last.ms() + g.lateAfter(c)
	if g.mayRebind(c) {
		lateAt = c.last.ms() + reboundAfter(c.valid)
	}
	switch {
	case c.retries >= minRetries && !g.retriesAfterFailover(c):
		c.status = retrying
	case lateAt <= g.horizon:
		c.status = late
	default:
		if c.isMissing() {
			c.comeBack()
		}
		c.status, g.nextLate = timely, min(g.nextLate, lateAt)
	}
}

// comeBack ends an absence of the client.
func (c *clientState) comeBack() {
	if c.is(doubtful) {
		c.badDaysLeft = 0
	} else if c.isUsual() && c.since.ms()/day != c.last.ms()/day {
		c.badDaysLeft--
	}
	c.since, c.flags = c.last, c.flags&^(newcomer|wasMissing)
}

// endLease notes that the client's lease is gone.
func (c *clientState) endLease(now binding.Time) {
	if c.status != retrying {
		c.retries, c.ends = 0, toSeconds(min(c.expiry(), now))
	}
	c.status = ended
}

// wasDeleted reports whether the client's lease was released or deleted before its time.
func (c *clientState) wasDeleted() bool {
	return c.status == ended && c.retries == 0 && c.ends.ms() < c.expiry()
}
