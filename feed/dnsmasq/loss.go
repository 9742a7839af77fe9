package dnsmasq

import (
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/feed/internal/loss"
)

// mayHaveLostLeases reports whether dnsmasq may have lost the leases that its file lacks, so that they must not end. These are the signs:
//
//   - dnsmasq has started without its leases, or more lines of the file are damaged than before (doubt).
//   - The file is an older one: a lease expires earlier than was known, also if another client has it now. Or the newest leases of several
//     clients are missing at once, although dnsmasq writes the file after each client's message. Newest is by the time of the transaction, or
//     by the expiry: the leases that the agent found at its start all seem to have the same age.
//   - The file is truncated: all missing leases were at its beginning or at its end (see missingAtEdges). If they are of a single
//     client, this counts only if the file was replaced or copied over, which dnsmasq itself never does.
//   - The agent has just started, or begun a new Run, so it does not know who wrote the file, and leases of several clients are missing, or
//     those of the newest.
//
// A lease whose end was reported by dnsmasq's script is not missing.
func (k *leaseTable) mayHaveLostLeases(s *parsedFile, now int64) bool {
	lacking, oldest := map[string]bool{}, int64(math.MaxInt64)
	newest, older := int64(0), false
	firstLacking, lastLeft := int64(math.MaxInt64), int64(0) // expiries
	for a, h := range k.leases {
		switch n, there := s.leases[a]; {
		case there && n.sameClient(&h):
			newest, older = max(newest, h.transaction), older || n.expires != 0 && n.expires < h.expires
			lastLeft = max(lastLeft, h.expires)
		case there:
			older = older || k.displaces(&n, &h, now)
		case !s.refused[a] && h.activeAt(now) && !k.released(&h):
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
	return s.first || k.order == nil || lacksNewest || k.missingAtEdges(s) > 1
}

// displaces reports whether the lease l replaces the lease known in a suspicious way: l has another client and an earlier expiry, although known is still
// active and was not released. Usually the client of l had the address earlier, and the file is an old version.
func (k *leaseTable) displaces(l, known *lease, now int64) bool {
	return !l.sameClient(known) && l.expiresBefore(known) && known.activeAt(now) && !k.released(known)
}

// newestUnchanged returns the grant time of the newest lease that is unchanged in the file. The file was written at that time or later. The caller uses
// this time to judge a lease whose expiry has become earlier. If that lease was granted before this time, its client has renewed it with a shorter
// lifetime. Otherwise the file may be an old version.
func (k *leaseTable) newestUnchanged(s *parsedFile) (given int64) {
	for a, h := range k.leases {
		if n, there := s.leases[a]; there && !h.guessed && n.expires == h.expires && n.sameClient(&h) {
			given = max(given, h.transaction)
		}
	}
	return given
}

// endsBefore reports whether l and known belong to the same client, and l expires earlier than known.
func (l *lease) endsBefore(known *lease) bool {
	return l.sameClient(known) && l.expiresBefore(known)
}

// expiresBefore reports whether l expires earlier than other. An expiry of 0 means never.
func (l *lease) expiresBefore(other *lease) bool {
	return l.expires != 0 && (other.expires == 0 || l.expires < other.expires)
}

// dateBefore sets the grant time of l, a lease from an old file, to a time before the grant of the lease known. The cluster then treats l as the older
// lease, and keeps the expiry of known.
func (l *lease) dateBefore(known *lease) {
	given := l.expires - int64(known.valid) // assumes the same lifetime
	if known.expires == 0 {
		given = known.transaction - int64(unknownEndDelay.Seconds())
	}
	l.setGrantTime(given)
	l.guessed = known.guessed
}

// missingAtEdges returns the number of missing leases, if they were all at the beginning or all at the end of the previous file. Otherwise it
// returns 0. Such a gap indicates a truncated file or an old backup: dnsmasq writes new leases first, or last if it has not been restarted
// since. If a backup has replaced the file, leases may be missing at both ends.
func (k *leaseTable) missingAtEdges(s *parsedFile) int {
	lacks := func(a netip.Addr) bool {
		h, held := k.leases[a]
		n, there := s.leases[a]
		return held && !(there && n.sameClient(&h))
	}
	all, first, last, passed := 0, 0, 0, 0
	for _, a := range k.order {
		h := k.leases[a]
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

// noteRanOut is called at the begin of a resync. It looks for a lease that dnsmasq still has, although it has expired since the last one.
func (k *leaseTable) noteRanOut(now int64) {
	for _, l := range k.leases {
		if !l.activeAt(now) && l.expires > k.lastResync {
			k.loss.Note(loss.RanOut, "dnsmasq has a lease that has run out")
			break
		}
	}
	k.lastResync = now
}
