package feed

import (
	"encoding/binary"
	"maps"
	"math"
	"net/netip"
	"time"

	"github.com/cespare/xxhash/v2"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// minTimeLeft is for how many seconds the cluster's version of a lease must still run if its renewal is to wait.
const minTimeLeft = 10

// sentLeases remembers enough of each lease that was sent to recognize its renewal. It keeps only hashes. A collision makes a renewal go at once
// or, far more rarely, another change wait like a renewal. The zero value is ready to use.
type sentLeases struct {
	byAddress map[uint32]sentLease
	origin    time.Time // of the expiries
	pruneAt   int       // the number of leases at which those that have run out are dropped
	scratch   []byte
	altered   []leaseKey // the leases that have got another client or other data; the caller empties it
}

type sentLease struct {
	data   uint32 // a hash of everything but the times
	expiry uint32 // in seconds since sentLeases.origin
}

// leaseKey identifies a lease exactly.
type leaseKey struct {
	prefix netip.Prefix
	kind   ingestv1.Kind
}

func keyOf(c *ingestv1.Change) leaseKey { return leaseKey{prefixOf(c), c.GetUpsert().GetKind()} }

// note records a change whose age counts from now. It reports whether the change only extends or repeats a lease that is not about to end.
func (s *sentLeases) note(change *ingestv1.Change, now time.Time) (isRenewal bool) {
	switch c := change.GetChange().(type) {
	case *ingestv1.Change_Upsert:
		s.scratch = appendLeaseData(s.scratch[:0], c.Upsert)
		return s.noteLease(change, c.Upsert.GetAddress(), c.Upsert.GetValid(), c.Upsert.GetAgeMs(), now)
	case *ingestv1.Change_Upsert4:
		s.scratch = appendLease4Data(s.scratch[:0], c.Upsert4)
		return s.noteLease(change, c.Upsert4.GetAddress(), c.Upsert4.GetValid(), c.Upsert4.GetAgeMs(), now)
	case *ingestv1.Change_End:
		delete(s.byAddress, hash(c.End.GetAddress()))
	case *ingestv1.Change_End4:
		delete(s.byAddress, hash(c.End4.GetAddress()))
	}
	return false
}

// noteLease is note for the lease whose data is in s.scratch.
func (s *sentLeases) noteLease(c *ingestv1.Change, address []byte, valid uint32, ageMS int64, at time.Time) bool {
	if s.byAddress == nil {
		s.byAddress, s.origin = map[uint32]sentLease{}, at
	}
	nowMS, key := at.Sub(s.origin).Milliseconds(), hash(address)
	now, expiry := nowMS/1000, min(max((nowMS-max(ageMS, 0))/1000+int64(valid), 0), math.MaxUint32)
	if len(s.byAddress) > s.pruneAt { // not every source reports an expiry
		maps.DeleteFunc(s.byAddress, func(_ uint32, l sentLease) bool { return int64(l.expiry) < now })
		s.pruneAt = 2 * len(s.byAddress)
	}
	old, known := s.byAddress[key]
	lease := sentLease{hash(s.scratch), uint32(expiry)}
	if s.byAddress[key] = lease; known && old.data != lease.data {
		s.altered = append(s.altered, keyOf(c))
	}
	return known && old.data == lease.data && int64(old.expiry) > now+minTimeLeft && expiry+1 >= int64(old.expiry) // 1: both are rounded
}

// forget drops all leases.
func (s *sentLeases) forget() { clear(s.byAddress) }

func hash(b []byte) uint32 { return uint32(xxhash.Sum64(b)) }

func appendLeaseData(dst []byte, l *ingestv1.Lease) []byte {
	isPreferred := min(l.GetPreferred(), 1)
	for _, n := range [...]uint32{uint32(l.GetKind()), l.GetPrefixLength(), l.GetIaid(), isPreferred} {
		dst = binary.LittleEndian.AppendUint32(dst, n)
	}
	for _, r := range l.GetRelays() {
		dst = appendFields(append(dst, byte(r.GetHopCount())), r.GetLinkAddress(), r.GetPeerAddress(), r.GetOptions())
	}
	return append(appendFields(dst, l.GetAddress(), l.GetDuid(), l.GetRelaySender(), l.GetOptions()), l.GetLinkName()...)
}

func appendLease4Data(dst []byte, l *ingestv1.Lease4) []byte {
	dst = appendFields(dst, l.GetAddress(), l.GetHardwareAddress(), l.GetClientId(), l.GetRelayAgentInfo(), l.GetHostName(), l.GetVendorClass())
	return append(append(dst, byte(l.GetHardwareType())), l.GetLinkName()...)
}

func appendFields(dst []byte, fields ...[]byte) []byte {
	for _, f := range fields {
		dst = append(append(dst, byte(len(f))), f...)
	}
	return dst
}
