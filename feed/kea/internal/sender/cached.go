package sender

import (
	"net/netip"

	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
)

// This file handles renewals that Kea does not store. When Kea loads its DHCPv6 lease file, it treats each lease as just renewed. If Kea's lease cache is
// on, Kea may then give a client a lifetime that starts at the time of the load, without writing the lease. So the client may use the lease after the
// stored expiry. The agent lists such leases in Proof.LeftOut, and the cluster then keeps them as overdue instead of ending them.

// cachedLease holds the stored times of a lease that Kea's cache may renew without writing it. The times are in seconds, by Kea's clock.
type cachedLease struct{ transaction, valid uint32 }

func (l cachedLease) expiry() int64 { return int64(l.transaction) + int64(l.valid) }

// noteCached updates s.cached from r, the newest row of an address. It returns true if r only deletes an expired lease that Kea's cache may have renewed.
// The client may still be using such a lease.
func (s *Sender) noteCached(r *record.Row, now int64) (mayBeInUse bool) {
	l, isKnown := s.cached[r.Prefix]
	isSame := isKnown && int64(l.transaction) == r.Transaction()
	isGrant := r.Leased() || r.Expired()
	switch setup := s.Kea.Setup(); {
	case isGrant && r.Valid > 0 && r.Valid != binding.Infinity && setup != nil && keaconfig.IsCache(setup.Unstored):
		s.cached[r.Prefix] = cachedLease{uint32(r.Transaction()), r.Valid}
	case isSame && isGrant:
		// The cache is off, but it may have renewed this lease while it was on. So keep the entry.
	case isSame && r.State == record.StateDefault && l.expiry() <= now:
		// Kea has deleted the expired lease. Kea does that if it is configured not to keep reclaimed leases.
		return true
	default:
		delete(s.cached, r.Prefix)
	}
	return false
}

// listCached returns the leases that Kea's cache may have renewed without writing them, and whose stored lifetime has ended or will end soon.
func (s *Sender) listCached() (prefixes []netip.Prefix) {
	// The cluster gives subscribers a new lifetime this many seconds before a lease expires. For a short lease, it uses a third of the lifetime instead.
	const ahead = 300
	// This many seconds of tolerance are needed because Kea rounds its times, and because the cluster's clock differs from Kea's.
	const slack = 2
	correction := s.Kea.Clock.Correction()
	now := s.Kea.Now().Add(correction).Unix()
	loaded, asked := now, now // without a status from Kea, assume that Kea has just loaded its leases
	if h := s.Kea.LastStatus(); h != nil && h.Process {
		loaded, asked = h.LoadedBy().Add(correction).Unix(), h.Asked.Add(correction).Unix()
	}
	for p, l := range s.cached {
		expiry, valid := l.expiry(), int64(l.valid)
		wasLoaded := int64(l.transaction) <= loaded && now <= min(loaded, expiry)+valid+slack
		mayBeLoadedSince := asked <= expiry && now >= expiry-slack
		switch {
		case now > expiry+valid+slack:
			// Even a renewal from the cache has expired by this time, because the cache renews a lease only before the stored expiry.
			delete(s.cached, p)
		case wasLoaded && now >= expiry-max(min(ahead, valid/3), slack), mayBeLoadedSince:
			prefixes = append(prefixes, p)
		}
	}
	return prefixes
}
