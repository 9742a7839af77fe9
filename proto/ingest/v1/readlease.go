package ingestv1

import (
	"encoding/binary"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// maxRelays is the longest relay chain that this reader accepts, and equals the limit of the cluster. The reader reuses memory for that
// many relays.
const maxRelays = 32

// LeaseReader decodes leases from encoded changes. It reuses one message for all leases, to avoid allocations.
type LeaseReader struct {
	lease  Lease
	lease4 Lease4
	relays []*RelayLevel // reused; grows to the longest chain so far, up to maxRelays
}

// Read decodes an encoded Change that contains a Lease. The result shares memory with the argument, and is valid until the next call of
// Read. Read returns nil if the Change contains no Lease, or has fields that this version does not write. In these cases, decode the Change
// with proto.Unmarshal.
func (r *LeaseReader) Read(change []byte) *Lease {
	w := wire{rest: change}
	if w.octet() != tagUpsert {
		return nil
	}
	lease := w.octets()
	if w.bad || len(w.rest) > 0 || !r.read(lease) {
		return nil
	}
	return &r.lease
}

func (r *LeaseReader) read(lease []byte) bool {
	l, name, relays := &r.lease, r.lease.LinkName, 0
	*l = Lease{}
	for w := (wire{rest: lease}); ; {
		if w.bad {
			return false
		}
		if len(w.rest) == 0 {
			l.Relays = r.relays[:relays]
			return true
		}
		switch w.octet() {
		case tagKind:
			l.Kind = Kind(w.varint())
		case tagAddress:
			l.Address = w.octets()
		case tagPrefixLength:
			l.PrefixLength = uint32(w.varint())
		case tagDuid:
			l.Duid = w.octets()
		case tagIaid:
			l.Iaid = w.fixed()
		case tagPreferred:
			l.Preferred = uint32(w.varint())
		case tagValid:
			l.Valid = uint32(w.varint())
		case tagAge:
			l.AgeMs = protowire.DecodeZigZag(w.varint())
		case tagStamp:
			l.Stamp = w.fixed()
		case tagLinkName:
			b := w.octets()
			if l.LinkName = name; name != string(b) { // reuse the previous lease's name if it is equal, to avoid an allocation
				l.LinkName = string(b)
			}
			if !utf8.Valid(b) {
				return false
			}
		case tagRelaySender:
			l.RelaySender = w.octets()
		case tagRelays:
			if relays == maxRelays {
				return false
			}
			if relays == len(r.relays) {
				r.relays = append(r.relays, new(RelayLevel))
			}
			if !readRelay(r.relays[relays], w.octets()) {
				return false
			}
			relays++
		case tagOptions:
			l.Options = w.octets()
		default:
			return false
		}
	}
}

func readRelay(r *RelayLevel, b []byte) bool {
	*r = RelayLevel{}
	for w := (wire{rest: b}); ; {
		if w.bad || len(w.rest) == 0 {
			return !w.bad
		}
		switch w.octet() {
		case tagHopCount:
			r.HopCount = uint32(w.varint())
		case tagLinkAddress:
			r.LinkAddress = w.octets()
		case tagPeerAddress:
			r.PeerAddress = w.octets()
		case tagRelayOptions:
			r.Options = w.octets()
		default:
			return false
		}
	}
}

// wire reads an encoded message. If the message is cut short, bad becomes true and nothing is left to read.
type wire struct {
	rest []byte
	bad  bool
}

func (w *wire) fail() { w.rest, w.bad = nil, true }

func (w *wire) octet() byte {
	if len(w.rest) == 0 {
		w.fail()
		return 0
	}
	b := w.rest[0]
	w.rest = w.rest[1:]
	return b
}

func (w *wire) varint() uint64 {
	v, n := protowire.ConsumeVarint(w.rest)
	if n < 0 {
		w.fail()
		return 0
	}
	w.rest = w.rest[n:]
	return v
}

func (w *wire) octets() []byte {
	n := w.varint()
	if n > uint64(len(w.rest)) {
		w.fail()
		return nil
	}
	b := w.rest[:n:n]
	w.rest = w.rest[n:]
	return b
}

func (w *wire) fixed() uint32 {
	if len(w.rest) < 4 {
		w.fail()
		return 0
	}
	v := binary.LittleEndian.Uint32(w.rest)
	w.rest = w.rest[4:]
	return v
}
