package dnsmasq

import (
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/feed"
)

// forgot reports whether dnsmasq may have lost the leases that its file lacks, so that they must not end. These are the signs:
//
//   - dnsmasq has started without its leases, or more lines of the file are damaged than before (doubt).
//   - The file is an older one: a lease expires earlier than was known, also if another client has it now. Or the newest leases of several
//     clients are missing at once, although dnsmasq writes the file after each client's message. Newest is by the time of the transaction, or
//     by the expiry: the leases that the agent found at its start all seem to have the same age.
//   - The file is a part of one: all missing leases were at its beginning or at its end (see cut). If they are of a single client, this
//     counts only if the file was replaced or copied over, which dnsmasq itself never does.
//   - The agent has just started, or begun a new Run, so it does not know who wrote the file, and leases of several clients are missing, or
//     those of the newest.
//
// A lease whose end was reported by dnsmasq's script is not missing.
func (k *leaseTable) forgot(s *survey, now int64) bool {
	lacking, oldest := map[string]bool{}, int64(math.MaxInt64)
	newest, older := int64(0), false
	firstLacking, lastLeft := int64(math.MaxInt64), int64(0) // expiries
	for a, h := range k.held {
		switch n, there := s.leases[a]; {
		case there && n.sameClient(&h):
			newest, older = max(newest, h.transaction), older || n.expires != 0 && n.expires < h.expires
			lastLeft = max(lastLeft, h.expires)
		case there:
			older = older || k.displaces(&n, &h, now)
		case !s.refused[a] && h.leased(now) && !k.released(&h):
			lacking[h.duid], oldest, firstLacking = true, min(oldest, h.transaction), min(firstLacking, h.expires)
		}
	}
	lacksNewest := oldest > newest || firstLacking > lastLeft
	switch {
	case len(lacking) == 0:
		return false
	case k.doubt || older:
		return true
	case len(lacking) == 1:
		return s.first && lacksNewest
	}
	// The order is also unknown after a file in which no lease could be read.
	return s.first || k.order == nil || lacksNewest || k.cut(s) > 1
}

// displaces reports whether dnsmasq's file has the address of a known lease for another client, and with an earlier end, although that lease
// runs and was not released. Usually this client had the address before, and the file is an older one.
func (k *leaseTable) displaces(l, known *lease, now int64) bool {
	return !l.sameClient(known) && l.expiresBefore(known) && known.leased(now) && !k.released(known)
}

// newest returns when the newest lease was given that dnsmasq's file has unchanged. The file is not older than that. So a client whose known
// lease is from before it, and now ends earlier, has renewed since, and gets shorter leases. Else the file may be an older one.
func (k *leaseTable) newest(s *survey) (given int64) {
	for a, h := range k.held {
		if n, there := s.leases[a]; there && !h.guessed && n.expires == h.expires && n.sameClient(&h) {
			given = max(given, h.transaction)
		}
	}
	return given
}

// endsBefore reports whether a client's lease in dnsmasq's file ends earlier than the known one.
func (l *lease) endsBefore(known *lease) bool {
	return l.sameClient(known) && l.expiresBefore(known)
}

// expiresBefore reports whether the lease runs out earlier than another; 0 is never.
func (l *lease) expiresBefore(other *lease) bool {
	return l.expires != 0 && (other.expires == 0 || l.expires < other.expires)
}

// precede dates a lease of an older file before the known one, so that the cluster keeps that one's end.
func (l *lease) precede(known *lease) {
	given := l.expires - int64(known.valid) // if it is as long
	if known.expires == 0 {
		given = known.transaction - int64(sameTime.Seconds())
	}
	l.granted(given)
	l.guessed = known.guessed
}

// cut returns how many leases are missing in dnsmasq's file, if in the file before they were all at the beginning, or all at the end;
// otherwise 0. That happens if the file is a part of one, or an old backup: dnsmasq writes new leases first, or last if it has not been
// restarted since. If a backup has replaced the file, leases may be missing at both ends.
func (k *leaseTable) cut(s *survey) int {
	lacks := func(a netip.Addr) bool {
		h, held := k.held[a]
		n, there := s.leases[a]
		return held && !(there && n.sameClient(&h))
	}
	all, first, last, passed := 0, 0, 0, 0
	for _, a := range k.order {
		h := k.held[a]
		switch {
		case k.released(&h):
			continue
		case lacks(a):
			all, last = all+1, last+1
			if first == passed {
				first++
			}
		default:
			last = 0
		}
		passed++
	}
	if all == first || all == last || s.replaced && all == first+last {
		return all
	}
	return 0
}

// begin is called when a full statement begins, and returns its feed.Statement.Memory. The memory is a new one if dnsmasq still has a lease that has
// run out since the last statement: somebody may have set a clock, and the lease may still be in force in the cluster.
func (k *leaseTable) begin(now int64) uint64 {
	for _, l := range k.held {
		if !l.leased(now) && l.expires > k.stated {
			k.number = feed.NewMemory()
			break
		}
	}
	k.stated = now
	return k.number
}
