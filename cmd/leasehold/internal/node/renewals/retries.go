package renewals

import "github.com/leasehold/leasehold/fsm/binding"

// If the replies of a server are lost, it stores a renewal each time that a client asks again. Its leases then look fresh, while those of the
// clients run out. The only sign is that the transactions come far too soon.

const (
	minRetries = 3 // fewer short intervals in a row may be restarts
	// Shorter intervals than this, in milliseconds, are not measured well enough to say that a transaction came too soon.
	minHabitForRetries = 15_000
)

// retries are the transactions of a client that came too soon, one after the other.
type retries struct {
	count         int
	first         binding.Time // the renewal before them, which was the first without a reply
	expiry, pause binding.Time // when the client's own lease ends if it got no reply; the time before the last of them
}

// follow returns the retries after the client of s has had the new transaction l. A client that goes on after its lease would have ended has
// got replies, so its server has only shortened the time to renew.
func (r retries) follow(s *sample, l Lease) retries {
	pause := l.Last - s.last
	switch tooSoon := s.repeated && s.Interval >= minHabitForRetries && pause < s.Interval*3/5; {
	case !tooSoon || r.count > 0 && r.hasPaused(pause):
		return retries{}
	case r.count == 0:
		r = retries{first: s.last, expiry: s.last - s.Interval + binding.Time(s.Valid)*1000}
	case l.Last > r.expiry+s.Interval:
		s.Interval = pause
		return retries{}
	}
	r.count, r.pause = r.count+1, pause
	return r
}

// hasPaused reports whether a client that has been quiet for a time has stopped asking again. A client at most doubles its pause (RFC 8415 15).
func (r retries) hasPaused(quiet binding.Time) bool { return quiet > 3*r.pause+2*minSlack }

// getsNoReplies reports whether the client is asking again and again at the time now, or did so until its lease ended.
func (s *sample) getsNoReplies(now binding.Time) bool {
	r := &s.retries
	return r.count >= minRetries && (!r.hasPaused(now-s.last) || !r.hasPaused(r.expiry-s.last))
}

// noteRetries makes the group stalled if a third of its samples get no replies, and reports whether that is so. Retries because of a failover do
// not count: Kea stores those renewals too, and answers when the client rebinds. But each failed update looks like an outage for a moment.
func (g *Group) noteRetries() bool {
	n, first, expiry := 0, never, never
	_, slack := g.lateAfter(g.Valid)
	for i := range g.samples {
		if s := &g.samples[i]; s.getsNoReplies(g.horizon) && !g.meetsOutage(s.retries.first-g.Interval, 2*slack) {
			n, first, expiry = n+1, min(first, s.retries.first), min(expiry, s.retries.expiry)
		}
	}
	if n < minRetries || 3*n < len(g.samples) {
		return false
	}
	if !g.Retrying {
		g.Since, g.FirstMissed, g.Offline = first-g.Interval, first, expiry
	}
	g.Late = uint32(g.Usual*float64(n)/float64(len(g.samples)) + 0.5)
	g.Missed, g.Fresh, g.Renewed = g.Late, 0, 0
	return true
}
