package record

import (
	"bytes"
	"encoding/binary"

	"github.com/leasehold/leasehold/fsm/binding"
)

// EntryKey identifies an entry. It also serves as the position of a walk over all entries.
type EntryKey struct {
	Place uint64
	DUID  []byte
	Order Order
}

// IsEnd reports whether the key is that of an end.
func (k *EntryKey) IsEnd() bool { return k.Order.Change != 0 }

// KeyOf returns the key of an entry in the record. The key stays valid when the record changes.
func (r Record) KeyOf(place uint64, p Packed) EntryKey {
	return EntryKey{place, bytes.Clone(r.DUID()), p.Order()}
}

// Order sorts the entries of a client: by kind, address and length, then active before ended, then the oldest end first.
type Order struct {
	Kind   binding.Kind
	Octets [16]byte
	Bits   uint8
	Change uint64 // 0 of an active binding
}

// BehindAll sorts after every entry of a client.
var BehindAll = Order{Kind: binding.PD + 1}

// Order returns where the entry stands among those of its client.
func (e *Entry) Order() Order {
	o := Order{Kind: e.Kind, Octets: e.Octets, Bits: e.Bits}
	if e.Ended() {
		o.Change = e.Change
	}
	return o
}

// Compare returns a negative number if o comes first, 0 if both are equal, and else a positive one.
func (o *Order) Compare(p *Order) int {
	if o.Kind != p.Kind {
		return int(o.Kind) - int(p.Kind)
	}
	if c := bytes.Compare(o.Octets[:], p.Octets[:]); c != 0 {
		return c
	}
	if o.Bits != p.Bits {
		return int(o.Bits) - int(p.Bits)
	}
	switch {
	case o.Change < p.Change:
		return -1
	case o.Change > p.Change:
		return 1
	}
	return 0
}

// Key is a position in the tree: place, then DUID, then the order of a record's first entry.
type Key struct {
	Place uint64
	DUID  []byte
	Order *Order // nil is before every entry
}

// Compare returns whether the record sorts before (negative), at (0) or after (positive) a key with the same place.
func (r Record) Compare(k *Key) int {
	if c := bytes.Compare(r.DUID(), k.DUID); c != 0 {
		return c
	}
	if k.Order == nil || r.Entries() == 0 {
		return 0
	}
	o := Packed(r.First()).Order()
	return o.Compare(k.Order)
}

// AppendKey appends the position of a walk to a snapshot.
func AppendKey(b []byte, at *EntryKey) []byte {
	b = append(binary.LittleEndian.AppendUint64(b, at.Place), uint8(at.Order.Kind))
	b = append(append(b, at.Order.Octets[:]...), at.Order.Bits)
	b = append(binary.LittleEndian.AppendUint64(b, at.Order.Change), uint8(len(at.DUID)))
	return append(b, at.DUID...)
}

// ReadKey decodes what AppendKey wrote, except for the DUID.
func ReadKey(b []byte) (at EntryKey) {
	at.Place = binary.LittleEndian.Uint64(b)
	at.Order.Kind = binding.Kind(b[8])
	copy(at.Order.Octets[:], b[9:25])
	at.Order.Bits = b[25]
	at.Order.Change = binary.LittleEndian.Uint64(b[26:])
	return at
}
