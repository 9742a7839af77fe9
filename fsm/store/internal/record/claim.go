package record

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Claim is the claim of a server to an active lease: it has the same address or prefix for the same client and IAID. If the owner drops the
// lease although the client has not ended it, the lease passes to a server with a claim. A value may carry further claims.
type Claim struct {
	Source     uint16 // 0: there is no claim
	Generation uint8  // the generation in which that source reported the lease
	expires    uint32 // when its version of the lease runs out, in seconds of cluster time
	LinkName   []byte // its name for the link

	Further []byte // the claims after this first one, in encoded form
}

// MaxAgents is the maximum number of agents that the store keeps for one source.
const MaxAgents = 32

// The encoding of a claim, behind the address of an entry that has the bit packedClaims:
//
//	0 source      2
//	2 generation
//	3 name            number of the octet string in the record
//	4 expires     4
//
// If there are further claims, they stand before it:
//
//	0 zero        2   no source has this number
//	2 how many
//	3 each: source 2, generation, expires 4
const (
	ClaimOctets   = 8
	furtherHead   = 3
	FurtherOctets = 7
)

// FurtherSize returns the size of the further claims at the start of b, with their head.
func FurtherSize(b []byte) int {
	if b[0]|b[1] != 0 {
		return 0
	}
	return furtherHead + int(b[2])*FurtherOctets
}

// HasOtherClaims reports whether another server than the owner has the lease.
func (p Packed) HasOtherClaims() bool { return p[0]&packedClaims != 0 }

// firstClaim returns the octets of the entry's first other claim. It must have one.
func (p Packed) firstClaim() []byte {
	b := p.claims()
	return b[FurtherSize(b):][:ClaimOctets]
}

func (p Packed) claims() []byte { return p[EntryHead+AddressOctets(p[1]):] }

// FirstClaimSource returns the source of the first other claim. There must be one.
func (p Packed) FirstClaimSource() uint16 { return binary.LittleEndian.Uint16(p.firstClaim()) }

// OtherClaims returns the other claims of an entry in the record; the zero value if it has none.
func (r Record) OtherClaims(p Packed) Claim {
	if !p.HasOtherClaims() {
		return Claim{}
	}
	b := p.firstClaim()
	x := Claim{Source: binary.LittleEndian.Uint16(b), Generation: b[2], LinkName: r.Text(b[3]), expires: binary.LittleEndian.Uint32(b[4:])}
	if n := FurtherSize(p.claims()); n > 0 {
		x.Further = p.claims()[furtherHead:n]
	}
	return x
}

func (x *Claim) append(dst []byte, name uint8) []byte {
	if len(x.Further) > 0 {
		dst = append(append(dst, 0, 0, byte(len(x.Further)/FurtherOctets)), x.Further...)
	}
	return binary.LittleEndian.AppendUint32(append(binary.LittleEndian.AppendUint16(dst, x.Source), x.Generation, name), x.expires)
}

// All yields the first other claim, if there is one, and then the further claims. These have no link name of their own.
func (x *Claim) All(yield func(Claim) bool) {
	next := Claim{Source: x.Source, Generation: x.Generation, expires: x.expires, LinkName: x.LinkName}
	for b := x.Further; x.Source != 0 && yield(next) && len(b) > 0; b = b[FurtherOctets:] {
		next.Source, next.Generation, next.expires = binary.LittleEndian.Uint16(b), b[2], binary.LittleEndian.Uint32(b[3:])
	}
}

// Add adds the claim y to the claims x of a lease. One of another source than the lease's owner comes first: only the first has a link
// name, and readers wait only for its source.
func (x *Claim) Add(y Claim, owner uint16) {
	further := x.Further
	if x.Source == 0 || x.Source == owner && y.Source != owner {
		*x, y = y, *x
	}
	x.Further = further
	if y.Source != 0 {
		x.Further = binary.LittleEndian.AppendUint32(append(binary.LittleEndian.AppendUint16(further, y.Source), y.Generation), y.expires)
	}
}

// Limit drops the newest further claims, so that at most n remain.
func (x *Claim) Limit(n int) { x.Further = x.Further[:min(len(x.Further), n*FurtherOctets)] }

// Clone returns a copy that does not point into a record.
func (x Claim) Clone() Claim {
	x.LinkName, x.Further = bytes.Clone(x.LinkName), bytes.Clone(x.Further)
	return x
}

// OwnerClaim returns the owner of the lease in the form of a claim.
func (e *Entry) OwnerClaim() Claim {
	return Claim{Source: e.Source, Generation: e.Generation, LinkName: e.LinkName, expires: uint32(min(e.Expiry()/1000+1, math.MaxUint32))}
}

// Expiry returns when this server's version of the lease runs out, or Never.
func (x *Claim) Expiry() binding.Time {
	if x.expires == math.MaxUint32 {
		return Never
	}
	return binding.Time(x.expires) * 1000
}

// Claims yields the owner of an active lease, and then its other claims.
func (e *Entry) Claims(yield func(Claim) bool) {
	if yield(e.OwnerClaim()) {
		e.OtherClaims.All(yield)
	}
}

// OtherExpiry returns binding.Entry.OtherExpiry. Readers need it from the lease's expiry until the next tick calls KeepClaimsAsContests.
func (r Record) OtherExpiry(p Packed) (t binding.Time) {
	others := r.OtherClaims(p)
	for x := range others.All {
		if x.Expiry()-ExpiryRounding > p.Expiry() {
			t = max(t, x.Expiry())
		}
	}
	return t
}

// OverwriteClaims replaces the other claims of an entry in place. x must have as many claims, and the same link name.
func (p Packed) OverwriteClaims(x *Claim) { x.append(p.claims()[:0], p.firstClaim()[3]) }

// SetHolds records whether the server with the claim x has the same version of the lease as its owner. Such a claim has exactly the owner's
// expiry. Any other one differs, if only by a second.
func (x *Claim) SetHolds(owner *Claim, holds bool) {
	if holds {
		x.expires = owner.expires
	} else if x.expires == owner.expires {
		x.expires--
	}
}

// IsInherited reports whether the owner of a lease has never reported its version. It then has a claim of its own beside the lease.
func (e *Entry) IsInherited() bool {
	_, found := e.FindHeirClaim()
	return found
}

// FindHeirClaim returns the claim that the owner of an inherited lease has beside it.
func (e *Entry) FindHeirClaim() (claim Claim, found bool) {
	for x := range e.OtherClaims.All {
		if x.Source == e.Source && x.Generation == e.Generation {
			return x, true
		}
	}
	return Claim{}, false
}

// SetExpiry sets when the server's version of the lease runs out. A claim stores whole seconds, so the expiry becomes the first whole second after t.
func (x *Claim) SetExpiry(t binding.Time) { x.expires = uint32(min(max(t/1000+1, 0), math.MaxUint32)) }

// SecondsAfter returns by how many seconds the claim x expires later than the claim of the lease's owner. The result is negative if x expires earlier. If
// both versions of the lease have the same lifetime, the result is also the difference of their stamps.
func (x *Claim) SecondsAfter(owner *Claim) int64 { return int64(x.expires) - int64(owner.expires) }

// SetSecondsAfter sets the expiry of the claim x to the given number of seconds after the expiry of the owner's claim.
func (x *Claim) SetSecondsAfter(owner *Claim, seconds int64) {
	x.expires = owner.expires + uint32(seconds)
}

// Equal reports whether x and y, with their further claims, are the same claims in the same order.
func (x *Claim) Equal(y *Claim) bool {
	isSameFirst := x.Source == y.Source && x.Generation == y.Generation && x.expires == y.expires
	return isSameFirst && bytes.Equal(x.LinkName, y.LinkName) && bytes.Equal(x.Further, y.Further)
}
