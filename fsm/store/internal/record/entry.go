package record

import (
	"bytes"
	"encoding/binary"
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Entry is one active or ended binding, decoded. Its slices point into the record that it came from.
type Entry struct {
	Kind            binding.Kind
	State           binding.State
	Bits            uint8
	Generation      uint8 // generation of the source's resync that last sent the binding
	Octets          [16]byte
	Source          uint16
	IAID            uint32
	Preferred       uint32
	Valid           uint32
	Stamp           uint32
	LastTransaction binding.Time
	Change          uint64       // number of the entry's last change
	Inferred        bool         // for an end: the store ended the binding itself, and LastTransaction is still the client's last transaction
	Reprieved       bool         // for an active lease: it is kept without proof; see Reprieve
	Replaced        bool         // for an active lease: since it was last sent, its client has got another lease or a server has deleted it; see StateAfterSweep
	KeptForRelays   bool         // for an end: it is kept for at least keepRelaysFor, because of its relay chain
	Until           binding.Time // for an end: it is kept at least until this time, even if the history is shorter; for an overdue lease: it is due again then
	OtherClaims     Claim        // for an active lease: the claims of other servers
	Chain           []byte
	LinkName        []byte
	Options         []byte
}

// The encoding of an entry within a record:
//
//	 0 kind (2 bits), state (3 bits), inferred or, of an active lease, reprieved (1 bit), replaced or, of an end, kept (1 bit), claims (1 bit)
//	 1 length of the prefix, 128 for an address, 32 for an IPv4 address (kind NA)
//	 2 chain, 3 name, 4 options: number of the octet string in the record, from 1; 0 for none
//	 5 generation
//	 6 source      2
//	 8 iaid        4
//	12 preferred   4   of an end, see Ender; of an IPv4 lease, see Option82Time
//	16 valid       4
//	20 stamp       4
//	24 time        6   last transaction; for an end that a session reported (not inferred): when it ended
//	30 change      8
//	38 address     as many octets as the length has significant ones
//	   claims      8+  only of an active lease that has other claims: see claim.go
//	   until       6   only of an end, or of an overdue lease
const (
	EntryHead  = 38
	entryUntil = 6

	packedInferred  = 1 << 5
	PackedReprieved = packedInferred
	packedReplaced  = 1 << 6
	packedKept      = packedReplaced
	packedClaims    = 1 << 7
)

// AddressOctets returns how many octets of a prefix of this length are stored.
func AddressOctets(bits uint8) int { return (int(bits) + 7) / 8 }

// ChangeTime returns the cluster time of a change number. Its high bits are the cluster time in milliseconds, and its low
// bits count within the millisecond. So one number gives both the order and the time of changes.
func ChangeTime(mark uint64) binding.Time { return binding.ChangeTime(mark) }

// Ended reports whether the entry is the end of a binding.
func (e *Entry) Ended() bool { return e.State != binding.Active }

// LastEvent returns the time that a new report is compared with: the last transaction of an active binding, or the time of an end.
func (e *Entry) LastEvent() binding.Time {
	if e.Inferred {
		return ChangeTime(e.Change)
	}
	return e.LastTransaction
}

// Ender identifies the cause of an end: the session that reported it or, if the store itself ended the lease (Inferred), the server that last
// sent the lease. It is stored in place of the preferred lifetime, which an end does not need. The generation is no substitute: its number
// may be reused while the end is still kept.
func (e *Entry) Ender() uint32 { return e.Preferred }

// Moved reports whether the entry is the end that stays behind when a binding moves to another link or relay chain.
func (e *Entry) Moved() bool { return e.State == binding.Moved }

// HasOtherClaims reports whether the lease is active, and another server than the owner has it.
func (e *Entry) HasOtherClaims() bool { return e.OtherClaims.Source != 0 && !e.Ended() }

// Delegated reports whether the entry is about a delegated prefix.
func (e *Entry) Delegated() bool { return e.Kind == binding.PD }

// IPv4Bits is the length of an IPv4 lease's address.
const IPv4Bits = 32

// IPv4 reports whether the entry is about an IPv4 address.
func (e *Entry) IPv4() bool { return e.Bits == IPv4Bits && e.Kind == binding.NA }

// Address returns the entry's address or prefix.
func (e *Entry) Address() Address {
	return Address{Octets: e.Octets, Bits: e.Bits, Delegated: e.Delegated()}
}

// Expiry returns when the lifetime of a lease runs out.
func (e *Entry) Expiry() binding.Time { return ExpiryOf(e.Valid, e.LastTransaction) }

// ExpiryOf returns when a valid lifetime in seconds runs out, or Never.
func ExpiryOf(valid uint32, lastTransaction binding.Time) binding.Time {
	if at, ok := binding.Expiry(valid, lastTransaction); ok {
		return at
	}
	return Never
}

// Due returns when the entry needs maintenance: when an active binding expires or is overdue again, or when an end is pruned.
func (e *Entry) Due(history binding.Time) binding.Time {
	return dueOf(e.State, e.Valid, e.LastTransaction, e.Change, e.Until, history, e.KeptForRelays)
}

func dueOf(s binding.State, valid uint32, lastTransaction binding.Time, mark uint64, until, history binding.Time, kept bool) binding.Time {
	if s != binding.Active {
		if kept {
			history = max(history, keepRelaysFor)
		}
		return max(ChangeTime(mark)+history, until)
	}
	if until != 0 {
		return until
	}
	return ExpiryOf(valid, lastTransaction)
}

// Packed is an encoded entry. The slice begins at the entry, and may go on past its end.
type Packed []byte

// Kind returns Entry.Kind.
func (p Packed) Kind() binding.Kind { return binding.Kind(p[0] & 3) }

// State returns Entry.State.
func (p Packed) State() binding.State { return binding.State(p[0] >> 2 & 7) }

func (p Packed) inferred() bool { return p[0]&packedInferred != 0 && p.State() != binding.Active }

// Reprieved returns Entry.Reprieved.
func (p Packed) Reprieved() bool { return p[0]&PackedReprieved != 0 && p.State() == binding.Active }

// Expiry returns Entry.Expiry.
func (p Packed) Expiry() binding.Time { return ExpiryOf(p.Valid(), p.LastTransaction()) }

// Replaced returns Entry.Replaced.
func (p Packed) Replaced() bool { return p[0]&packedReplaced != 0 && p.State() == binding.Active }

func (p Packed) keptForRelays() bool { return p[0]&packedKept != 0 && p.State() != binding.Active }

// Bits returns Entry.Bits.
func (p Packed) Bits() uint8 { return p[1] }

// IPv4 returns Entry.IPv4.
func (p Packed) IPv4() bool { return p[1] == IPv4Bits && p.Kind() == binding.NA }

// Generation returns Entry.Generation.
func (p Packed) Generation() uint8 { return p[5] }

// Source returns Entry.Source.
func (p Packed) Source() uint16 { return binary.LittleEndian.Uint16(p[6:]) }

// IAID returns Entry.IAID.
func (p Packed) IAID() uint32 { return binary.LittleEndian.Uint32(p[8:]) }

// Preferred returns Entry.Preferred.
func (p Packed) Preferred() uint32 { return binary.LittleEndian.Uint32(p[12:]) }

// Valid returns Entry.Valid.
func (p Packed) Valid() uint32 { return binary.LittleEndian.Uint32(p[16:]) }

// Stamp returns Entry.Stamp.
func (p Packed) Stamp() uint32 { return binary.LittleEndian.Uint32(p[20:]) }

// LastTransaction returns Entry.LastTransaction.
func (p Packed) LastTransaction() binding.Time { return get48(p[24:]) }

// Change returns Entry.Change.
func (p Packed) Change() uint64 { return binary.LittleEndian.Uint64(p[30:]) }

// SetGeneration sets Entry.Generation in place. The caller keeps the Counts right.
func (p Packed) SetGeneration(g uint8) { p[5] = g }

// MarkSent records that the entry was sent again in the generation gen, and clears its flag replaced.
func (p Packed) MarkSent(gen uint8) {
	p[0] &^= packedReplaced
	p.SetGeneration(gen)
}

// Octets returns Entry.Octets.
func (p Packed) Octets() (o [16]byte) {
	copy(o[:], p[EntryHead:EntryHead+AddressOctets(p[1])])
	return o
}

// Until returns Entry.Until.
func (p Packed) Until() binding.Time {
	if p.State() == binding.Active && p[0]&PackedReprieved == 0 {
		return 0
	}
	return get48(p[p.Size()-entryUntil:])
}

// Size is the number of octets of the entry in its client's record.
func (p Packed) Size() int {
	n := EntryHead + AddressOctets(p[1])
	if p.State() != binding.Active {
		return n + entryUntil
	}
	if p.HasOtherClaims() {
		n += FurtherSize(p[n:]) + ClaimOctets
	}
	return n + int(p[0]/PackedReprieved&1)*entryUntil
}

// Due returns Entry.Due.
func (p Packed) Due(history binding.Time) binding.Time {
	return dueOf(p.State(), p.Valid(), p.LastTransaction(), p.Change(), p.Until(), history, p.keptForRelays())
}

// Order returns Entry.Order.
func (p Packed) Order() Order {
	o := Order{Kind: p.Kind(), Octets: p.Octets(), Bits: p.Bits()}
	if p.State() != binding.Active {
		o.Change = p.Change()
	}
	return o
}

// Holds reports whether the entry in a client's record is about the address, in whatever state.
func (p Packed) Holds(a *Address) bool {
	if p[1] != a.Bits || (p.Kind() == binding.PD) != a.Delegated {
		return false
	}
	n := AddressOctets(p[1])
	return bytes.Equal(p[EntryHead:EntryHead+n], a.Octets[:n])
}

// Renew overwrites in place what a renewal changes of the entry in its client's record.
func (p Packed) Renew(e *Entry) {
	p.MarkSent(e.Generation)
	binary.LittleEndian.PutUint16(p[6:], e.Source)
	binary.LittleEndian.PutUint32(p[8:], e.IAID)
	binary.LittleEndian.PutUint32(p[12:], e.Preferred)
	binary.LittleEndian.PutUint32(p[16:], e.Valid)
	binary.LittleEndian.PutUint32(p[20:], e.Stamp)
	put48(p[24:], e.LastTransaction)
	binary.LittleEndian.PutUint64(p[30:], e.Change)
}

// appendEntry appends the encoding of a client's entry e, whose octet strings have the given numbers in its record.
func appendEntry(dst []byte, e *Entry, chain, name, options, secondName uint8) []byte {
	var head [EntryHead]byte
	head[0] = uint8(e.Kind) | uint8(e.State)<<2
	if e.Inferred || e.Reprieved {
		head[0] |= packedInferred
	}
	head[1] = e.Bits
	head[2], head[3], head[4] = chain, name, options
	Packed(head[:]).Renew(e)
	if e.Replaced && !e.Ended() {
		head[0] |= packedReplaced
	}
	if e.KeptForRelays {
		head[0] |= packedKept
	}
	if e.HasOtherClaims() {
		head[0] |= packedClaims
	}
	dst = append(dst, head[:]...)
	dst = append(dst, e.Octets[:AddressOctets(e.Bits)]...)
	if e.HasOtherClaims() {
		dst = e.OtherClaims.append(dst, secondName)
	}
	if e.Ended() || e.Reprieved {
		var u [entryUntil]byte
		put48(u[:], e.Until)
		dst = append(dst, u[:]...)
	}
	return dst
}

// Clone makes the entry independent of the client's record that it came from.
func (e Entry) Clone() Entry {
	e.Chain, e.LinkName, e.Options = bytes.Clone(e.Chain), bytes.Clone(e.LinkName), bytes.Clone(e.Options)
	e.OtherClaims = e.OtherClaims.Clone()
	return e
}

// Lease4 reads the options of an IPv4 lease.
func Lease4(duid, options []byte) binding.Lease4 {
	return binding.ReadLease4(netip.Addr{}, duid, options)
}

// HaveOtherClientIDs reports whether the options x and y of two IPv4 leases with one DUID name different clients. One MAC address may have
// several client-ids. A missing client-id may be either, because a server may remove it from an active lease.
func HaveOtherClientIDs(duid, x, y []byte) bool {
	if bytes.Equal(x, y) {
		return false
	}
	a, b := Lease4(duid, x).ClientID, Lease4(duid, y).ClientID
	return len(a) > 0 && len(b) > 0 && !bytes.Equal(a, b)
}

// Option82Time returns the time, in seconds, of the transaction that brought an IPv4 lease's option 82. If this is not the lease's last
// transaction, the time is stored in the field preferred, which IPv4 does not use.
func (e *Entry) Option82Time() uint32 {
	if e.HasOlderOption82() {
		return e.Preferred
	}
	return uint32(min(max(e.LastTransaction/1000, 1), math.MaxUint32))
}

// HasOlderOption82 reports whether an active IPv4 lease has kept option 82 from an earlier transaction.
func (e *Entry) HasOlderOption82() bool { return e.Preferred != 0 && !e.Ended() }

// LastsUntil reports whether a lease had not run out at the time t.
func (e *Entry) LastsUntil(t binding.Time) bool {
	expiry, ends := binding.Expiry(e.Valid, e.LastTransaction)
	return !ends || expiry >= t
}

// SetEnder sets what the method Ender returns.
func (e *Entry) SetEnder(id uint32) { e.Preferred = id }

// HasChain reports whether the lease came through a relay.
func (p Packed) HasChain() bool { return p[2] != 0 }

// Ender returns Entry.Ender.
func (p Packed) Ender() uint32 { return p.Preferred() }

// MarkReplaced sets Entry.Replaced in place.
func (p Packed) MarkReplaced() { p[0] |= packedReplaced }
