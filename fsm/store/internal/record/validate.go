package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// ErrSnapshot is wrapped by every error about the content of a snapshot.
var ErrSnapshot = errors.New("invalid store snapshot")

// Validate returns nil if octets from a snapshot may be used as a client's record, else an error that wraps ErrSnapshot.
func (r Record) Validate(sources int) error {
	if len(r) < RecordHead || int(r[4]) == 0 || int(r[4]) > binding.MaxDUID || len(r) < RecordHead+int(r[4]) {
		return fmt.Errorf("%w: record of %d octets without a duid", ErrSnapshot, len(r))
	}
	first, off := int(binary.LittleEndian.Uint16(r)), RecordHead+int(r[4])
	for i := range int(r[5]) {
		if len(r) < off+2 || len(r) < off+2+int(binary.LittleEndian.Uint16(r[off:])) {
			return fmt.Errorf("%w: octet string %d of a record is cut short", ErrSnapshot, i+1)
		}
		off += 2 + int(binary.LittleEndian.Uint16(r[off:]))
	}
	if first != off || r.Entries() == 0 {
		return fmt.Errorf("%w: record with %d entries from offset %d, want %d", ErrSnapshot, r.Entries(), first, off)
	}
	var last Order
	chain := uint8(0) // number of the last chain that was found valid; a client's entries mostly share one
	for i := range r.Entries() {
		n, err := r.validateEntry(off, sources, &chain)
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		o := Packed(r[off:]).Order()
		if i > 0 && last.Compare(&o) >= 0 {
			return fmt.Errorf("%w: entry %d of a record is out of order", ErrSnapshot, i)
		}
		last = o
		off += n
	}
	if off != len(r) {
		return fmt.Errorf("%w: record with %d octets after its entries", ErrSnapshot, len(r)-off)
	}
	return nil
}

// validateEntry checks the entry at the offset off, and returns its size.
func (r Record) validateEntry(off, sources int, chain *uint8) (int, error) {
	if len(r)-off < EntryHead {
		return 0, fmt.Errorf("%w: cut short", ErrSnapshot)
	}
	p := Packed(r[off:])
	if p.Bits() > 128 || p.HasOtherClaims() && len(p) < EntryHead+AddressOctets(p.Bits())+ClaimOctets || len(p) < p.Size() {
		return 0, fmt.Errorf("%w: length %d, cut short", ErrSnapshot, p.Bits())
	}
	prefix := netip.PrefixFrom(netip.AddrFrom16(p.Octets()), int(p.Bits()))
	badFlags := p.Reprieved() && p.Until() <= 0 || p.HasOtherClaims() && p.State() != binding.Active
	badLength := p.Kind() != binding.PD && p.Bits() != 128 && !p.IPv4()
	switch {
	case badFlags || badLength || p.Kind() > binding.PD || prefix != prefix.Masked():
		return 0, fmt.Errorf("%w: kind %d of %v", ErrSnapshot, p[0], prefix)
	case p.Source() == 0 || int(p.Source()) > sources:
		return 0, fmt.Errorf("%w: source %d of %d", ErrSnapshot, p.Source(), sources)
	case p.State() != binding.Active && p.Change() == 0:
		return 0, fmt.Errorf("%w: end without mark", ErrSnapshot)
	case p[2] > r[5] || p[3] > r[5] || p[4] > r[5]:
		return 0, fmt.Errorf("%w: octet string %d, %d or %d of %d", ErrSnapshot, p[2], p[3], p[4], r[5])
	}
	if p.HasOtherClaims() {
		if source, name := binary.LittleEndian.Uint16(p.firstClaim()), p.firstClaim()[3]; source == 0 || int(source) > sources || name > r[5] {
			return 0, fmt.Errorf("%w: second reporter with source %d of %d and octet string %d of %d", ErrSnapshot, source, sources, name, r[5])
		}
		reporters := r.OtherClaims(p)
		for x := range reporters.All {
			if x.Source == 0 || int(x.Source) > sources {
				return 0, fmt.Errorf("%w: further reporter with source %d of %d", ErrSnapshot, x.Source, sources)
			}
		}
	}
	if p[2] != *chain {
		if err := binding.Chain(r.Text(p[2])).Validate(); err != nil {
			return 0, fmt.Errorf("%w: %w", ErrSnapshot, err)
		}
		*chain = p[2]
	}
	return p.Size(), nil
}
