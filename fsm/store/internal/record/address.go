package record

import (
	"net/netip"

	"github.com/cespare/xxhash/v2"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Hasher computes the 32-bit hashes that the indexes store. Collisions are resolved by checking the records, so any hash function works.
// Tests use one with few values.
type Hasher struct {
	Values uint32 // number of different hash values; 0 means no limit
}

// Of returns the hash of a DUID or another id.
func (h Hasher) Of(b []byte) uint32 {
	x := xxhash.Sum64(b)
	sum := uint32(x ^ x>>32)
	if h.Values > 0 {
		return sum % h.Values
	}
	return sum
}

// Address is a binding's key in the form in which records hold it: the octets, the length, and which name space it is in. An IPv4
// address is the first four octets: it is the only key of length 32 that is not delegated.
type Address struct {
	Octets    [16]byte
	Bits      uint8
	Delegated bool
}

// AddressOf converts the key of a binding.
func AddressOf(k binding.Key) Address {
	a := Address{Octets: k.Prefix.Addr().As16(), Bits: uint8(k.Prefix.Bits()), Delegated: k.Delegated}
	if k.Prefix.Addr().Is4() {
		a.Octets = [16]byte{a.Octets[12], a.Octets[13], a.Octets[14], a.Octets[15]}
	}
	return a
}

// Prefix returns the address with its length.
func (a *Address) Prefix() netip.Prefix {
	if a.Bits == IPv4Bits && !a.Delegated {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte(a.Octets[:])), IPv4Bits)
	}
	return netip.PrefixFrom(netip.AddrFrom16(a.Octets), int(a.Bits))
}

// Hash is the hash under which the index of addresses has the address or prefix a.
func (a *Address) Hash(h Hasher) uint32 {
	var b [18]byte
	copy(b[:], a.Octets[:])
	b[16] = a.Bits
	if a.Delegated {
		b[17] = 1
	}
	return h.Of(b[:])
}

// PlaceOf returns a client's position in the tree: the link in the high 32 bits, the hash of the DUID in the low 32 bits.
func PlaceOf(link binding.LinkID, duidHash uint32) uint64 { return uint64(link)<<32 | uint64(duidHash) }

// LinkOf returns the link of a place.
func LinkOf(place uint64) binding.LinkID { return binding.LinkID(place >> 32) }

// Kinds is the first and the last kind that an entry for the address or prefix may have.
func (a *Address) Kinds() (first, last binding.Kind) {
	if a.Delegated {
		return binding.PD, binding.PD
	}
	return binding.NA, binding.TA
}
