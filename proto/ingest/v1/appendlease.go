package ingestv1

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
)

// Nearly every change is a lease, and the generated code takes longer to encode or decode a lease than the cluster takes to store it. So
// this hand-written code encodes and decodes leases. It produces the same octets, but does not allocate an object for each lease.

// Tags of the fields, each one octet: the field's number and the type of its value.
const (
	tagUpsert = 1<<3 | byte(protowire.BytesType) // of Change

	tagKind         = 1<<3 | byte(protowire.VarintType)
	tagAddress      = 2<<3 | byte(protowire.BytesType)
	tagPrefixLength = 3<<3 | byte(protowire.VarintType)
	tagDuid         = 4<<3 | byte(protowire.BytesType)
	tagIaid         = 5<<3 | byte(protowire.Fixed32Type)
	tagPreferred    = 6<<3 | byte(protowire.VarintType)
	tagValid        = 7<<3 | byte(protowire.VarintType)
	tagAge          = 8<<3 | byte(protowire.VarintType)
	tagStamp        = 9<<3 | byte(protowire.Fixed32Type)
	tagLinkName     = 10<<3 | byte(protowire.BytesType)
	tagRelaySender  = 11<<3 | byte(protowire.BytesType)
	tagRelays       = 12<<3 | byte(protowire.BytesType)
	tagOptions      = 13<<3 | byte(protowire.BytesType)

	tagHopCount     = 1<<3 | byte(protowire.VarintType)
	tagLinkAddress  = 2<<3 | byte(protowire.BytesType)
	tagPeerAddress  = 3<<3 | byte(protowire.BytesType)
	tagRelayOptions = 4<<3 | byte(protowire.BytesType)
)

// UpsertSize returns the number of octets that AppendUpsert appends.
func UpsertSize(l *Lease) int { return sizeMessage(leaseSize(l)) }

// AppendUpsert appends to dst an encoded Change whose field upsert is the given lease. The result is the same as with proto.Marshal. The
// lease's link name must be valid UTF-8.
func AppendUpsert(dst []byte, l *Lease) []byte {
	dst = binary.AppendUvarint(append(dst, tagUpsert), uint64(leaseSize(l)))
	dst = appendNumber(dst, tagKind, uint64(l.Kind))
	dst = appendOctets(dst, tagAddress, l.Address)
	dst = appendNumber(dst, tagPrefixLength, uint64(l.PrefixLength))
	dst = appendOctets(dst, tagDuid, l.Duid)
	dst = appendFixed(dst, tagIaid, l.Iaid)
	dst = appendNumber(dst, tagPreferred, uint64(l.Preferred))
	dst = appendNumber(dst, tagValid, uint64(l.Valid))
	dst = appendNumber(dst, tagAge, protowire.EncodeZigZag(l.AgeMs))
	dst = appendFixed(dst, tagStamp, l.Stamp)
	dst = appendOctets(dst, tagLinkName, l.LinkName)
	dst = appendOctets(dst, tagRelaySender, l.RelaySender)
	for _, r := range l.Relays {
		dst = binary.AppendUvarint(append(dst, tagRelays), uint64(relaySize(r)))
		dst = appendNumber(dst, tagHopCount, uint64(r.GetHopCount()))
		dst = appendOctets(dst, tagLinkAddress, r.GetLinkAddress())
		dst = appendOctets(dst, tagPeerAddress, r.GetPeerAddress())
		dst = appendOctets(dst, tagRelayOptions, r.GetOptions())
	}
	return appendOctets(dst, tagOptions, l.Options)
}

func leaseSize(l *Lease) int {
	n := sizeNumber(uint64(l.Kind)) + sizeOctets(len(l.Address)) + sizeNumber(uint64(l.PrefixLength)) + sizeOctets(len(l.Duid)) + sizeFixed(l.Iaid) +
		sizeNumber(uint64(l.Preferred)) + sizeNumber(uint64(l.Valid)) + sizeNumber(protowire.EncodeZigZag(l.AgeMs)) + sizeFixed(l.Stamp) +
		sizeOctets(len(l.LinkName)) + sizeOctets(len(l.RelaySender)) + sizeOctets(len(l.Options))
	for _, r := range l.Relays {
		n += sizeMessage(relaySize(r))
	}
	return n
}

func relaySize(r *RelayLevel) int {
	return sizeNumber(uint64(r.GetHopCount())) + sizeOctets(len(r.GetLinkAddress())) + sizeOctets(len(r.GetPeerAddress())) + sizeOctets(len(r.GetOptions()))
}

func sizeMessage(n int) int { return 1 + protowire.SizeBytes(n) }

// sizeNumber and the functions below omit zero and empty values, as proto3 does.
func sizeNumber(v uint64) int {
	if v == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(v)
}

func sizeFixed(v uint32) int {
	if v == 0 {
		return 0
	}
	return 1 + 4
}

func sizeOctets(n int) int {
	if n == 0 {
		return 0
	}
	return sizeMessage(n)
}

func appendNumber(dst []byte, tag byte, v uint64) []byte {
	if v == 0 {
		return dst
	}
	return binary.AppendUvarint(append(dst, tag), v)
}

func appendFixed(dst []byte, tag byte, v uint32) []byte {
	if v == 0 {
		return dst
	}
	return binary.LittleEndian.AppendUint32(append(dst, tag), v)
}

func appendOctets[T ~string | ~[]byte](dst []byte, tag byte, v T) []byte {
	if len(v) == 0 {
		return dst
	}
	return append(binary.AppendUvarint(append(dst, tag), uint64(len(v))), v...)
}
