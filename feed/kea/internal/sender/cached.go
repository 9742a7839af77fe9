package sender

import (
	"net/netip"

	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
)

// When Kea loads its DHCPv6 lease file, it treats each lease as just renewed. With its cache on, Kea may then grant a lifetime that counts from the
// load, and store nothing. Looks leave such leases out, so the cluster keeps them as overdue.

// cachedLease is the stored version of a lease that Kea's cache may renew. Its times are in seconds, by Kea's clock.
type cachedLease struct{ transaction, valid uint32 }

func (l cachedLease) expiry() int64 { return int64(l.transaction) + int64(l.valid) }

// noteCached records the newest row of an address. It reports whether the row only removes a lease that has run out in Kea. The client may still use
// such a lease.
func (s *Sender) noteCached(r *record.Row, now int64) (mayBeInUse bool) {
	l, isKnown := s.cached[r.Prefix]
	isSame := isKnown && int64(l.transaction) == r.Transaction()
	isGrant := r.Leased() || r.Expired()
	switch setup := s.Kea.Setup(); {
	case isGrant && r.Valid > 0 && r.Valid != binding.Infinity && setup != nil && keaconfig.IsCache(setup.Unstored):
		s.cached[r.Prefix] = cachedLease{uint32(r.Transaction()), r.Valid}
	case isSame && isGrant: // what the cache has granted outlasts the setting
	case isSame && r.State == record.StateDefault && l.expiry() <= now: // a Kea that holds no reclaimed leases deletes them
		return true
	default:
		delete(s.cached, r.Prefix)
	}
	return false
}

// listCached returns the leases that have run out, or soon will, although their clients may have more time.
func (s *Sender) listCached() (prefixes []netip.Prefix) {
	const ahead = 300 // how early the cluster gives subscribers a new lifetime; at most a third of the old lifetime
	const slack = 2   // Kea rounds its times, and the cluster's clock is another
	correction := s.Kea.Clock.Correction()
	now := s.Kea.Now().Add(correction).Unix()
	loaded, asked := now, now // only Kea's status tells that it has not just loaded its leases
	if h := s.Kea.LastStatus(); h != nil && h.Process {
		loaded, asked = h.LoadedBy().Add(correction).Unix(), h.Asked.Add(correction).Unix()
	}
	for p, l := range s.cached {
		expiry, valid := l.expiry(), int64(l.valid)
		wasLoaded := int64(l.transaction) <= loaded && now <= min(loaded, expiry)+valid+slack
		mayBeLoadedSince := asked <= expiry && now >= expiry-slack
		switch {
		case now > expiry+valid+slack: // Kea's cache renews no lease that has run out
			delete(s.cached, p)
		case wasLoaded && now >= expiry-max(min(ahead, valid/3), slack), mayBeLoadedSince:
			prefixes = append(prefixes, p)
		}
	}
	return prefixes
}
