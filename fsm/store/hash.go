package store

import (
	"encoding/binary"
	"net/netip"

	"github.com/cespare/xxhash/v2"
	"github.com/leasehold/leasehold/fsm/binding"
)

// hasher computes the 32-bit hashes that the indexes store. Collisions are resolved by checking the records, so any hash function works.
// Tests use one with few values.
type hasher struct {
	values uint32 // number of different hash values; 0 means no limit
}

func (h hasher) of(b []byte) uint32 {
	x := xxhash.Sum64(b)
	sum := uint32(x ^ x>>32)
	if h.values > 0 {
		return sum % h.values
	}
	return sum
}

// address is a binding's key in the form in which records hold it: the octets, the length, and which name space it is in. An IPv4
// address is the first four octets: it is the only key of length 32 that is not delegated.
type address struct {
	octets    [16]byte
	bits      uint8
	delegated bool
}

func addressOf(k binding.Key) address {
	a := address{octets: k.Prefix.Addr().As16(), bits: uint8(k.Prefix.Bits()), delegated: k.Delegated}
	if k.Prefix.Addr().Is4() {
		a.octets = [16]byte{a.octets[12], a.octets[13], a.octets[14], a.octets[15]}
	}
	return a
}

func (a *address) prefix() netip.Prefix {
	if a.bits == ipv4Bits && !a.delegated {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte(a.octets[:])), ipv4Bits)
	}
	return netip.PrefixFrom(netip.AddrFrom16(a.octets), int(a.bits))
}

// hash is the hash under which the index of addresses has the address or prefix a.
func (a *address) hash(h hasher) uint32 {
	var b [18]byte
	copy(b[:], a.octets[:])
	b[16] = a.bits
	if a.delegated {
		b[17] = 1
	}
	return h.of(b[:])
}

// place returns a client's position in the tree: the link in the high 32 bits, the hash of the DUID in the low 32 bits.
func place(link binding.LinkID, duidHash uint32) uint64 { return uint64(link)<<32 | uint64(duidHash) }

func placeLink(lh uint64) binding.LinkID { return binding.LinkID(lh >> 32) }

// put48 and get48 hold a time of an entry in the store in six octets, signed: ±4,400 years around 1970 in milliseconds.
func put48(b []byte, t binding.Time) {
	binary.LittleEndian.PutUint32(b, uint32(t))
	binary.LittleEndian.PutUint16(b[4:], uint16(t>>32))
}

func get48(b []byte) binding.Time {
	return binding.Time(binary.LittleEndian.Uint32(b)) | binding.Time(int16(binary.LittleEndian.Uint16(b[4:])))<<32
}

// clamp48 brings a time into the range that put48 can write into an entry in the store.
func clamp48(t binding.Time) binding.Time {
	return max(-1<<47, min(1<<47-1, t))
}
