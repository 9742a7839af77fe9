package ingestv1

import (
	"encoding/binary"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// Tags of the fields of Lease4, which is encoded and read by hand for the same reason as Lease.
const (
	tagUpsert4 = 5<<3 | byte(protowire.BytesType) // of Change

	tag4Address         = 1<<3 | byte(protowire.BytesType)
	tag4HardwareType    = 2<<3 | byte(protowire.VarintType)
	tag4HardwareAddress = 3<<3 | byte(protowire.BytesType)
	tag4ClientID        = 4<<3 | byte(protowire.BytesType)
	tag4Valid           = 5<<3 | byte(protowire.VarintType)
	tag4Age             = 6<<3 | byte(protowire.VarintType)
	tag4Stamp           = 7<<3 | byte(protowire.Fixed32Type)
	tag4LinkName        = 8<<3 | byte(protowire.BytesType)
	tag4RelayAgentInfo  = 9<<3 | byte(protowire.BytesType)
	tag4HostName        = 10<<3 | byte(protowire.BytesType)
	tag4VendorClass     = 11<<3 | byte(protowire.BytesType)
)

// Upsert4Size returns the number of octets that AppendUpsert4 appends.
func Upsert4Size(l *Lease4) int { return sizeMessage(lease4Size(l)) }

// AppendUpsert4 appends to dst an encoded Change whose field upsert4 is the given lease. The result is the same as with proto.Marshal. The
// lease's link name must be valid UTF-8.
func AppendUpsert4(dst []byte, l *Lease4) []byte {
	dst = binary.AppendUvarint(append(dst, tagUpsert4), uint64(lease4Size(l)))
	dst = appendOctets(dst, tag4Address, l.Address)
	dst = appendNumber(dst, tag4HardwareType, uint64(l.HardwareType))
	dst = appendOctets(dst, tag4HardwareAddress, l.HardwareAddress)
	dst = appendOctets(dst, tag4ClientID, l.ClientId)
	dst = appendNumber(dst, tag4Valid, uint64(l.Valid))
	dst = appendNumber(dst, tag4Age, protowire.EncodeZigZag(l.AgeMs))
	dst = appendFixed(dst, tag4Stamp, l.Stamp)
	dst = appendOctets(dst, tag4LinkName, l.LinkName)
	dst = appendOctets(dst, tag4RelayAgentInfo, l.RelayAgentInfo)
	dst = appendOctets(dst, tag4HostName, l.HostName)
	return appendOctets(dst, tag4VendorClass, l.VendorClass)
}

func lease4Size(l *Lease4) int {
	return sizeOctets(len(l.Address)) + sizeNumber(uint64(l.HardwareType)) + sizeOctets(len(l.HardwareAddress)) + sizeOctets(len(l.ClientId)) +
		sizeNumber(uint64(l.Valid)) + sizeNumber(protowire.EncodeZigZag(l.AgeMs)) + sizeFixed(l.Stamp) + sizeOctets(len(l.LinkName)) +
		sizeOctets(len(l.RelayAgentInfo)) + sizeOctets(len(l.HostName)) + sizeOctets(len(l.VendorClass))
}

// Read4 is like Read, but for a Change that contains a Lease4.
func (r *LeaseReader) Read4(change []byte) *Lease4 {
	w := wire{rest: change}
	if w.octet() != tagUpsert4 {
		return nil
	}
	lease := w.octets()
	if w.bad || len(w.rest) > 0 || !r.read4(lease) {
		return nil
	}
	return &r.lease4
}

func (r *LeaseReader) read4(lease []byte) bool {
	l, name := &r.lease4, r.lease4.LinkName
	*l = Lease4{}
	w := wire{rest: lease}
	for len(w.rest) > 0 {
		switch w.octet() {
		case tag4Address:
			l.Address = w.octets()
		case tag4HardwareType:
			l.HardwareType = uint32(w.varint())
		case tag4HardwareAddress:
			l.HardwareAddress = w.octets()
		case tag4ClientID:
			l.ClientId = w.octets()
		case tag4Valid:
			l.Valid = uint32(w.varint())
		case tag4Age:
			l.AgeMs = protowire.DecodeZigZag(w.varint())
		case tag4Stamp:
			l.Stamp = w.fixed()
		case tag4LinkName:
			b := w.octets()
			if l.LinkName = name; name != string(b) { // reuse the previous lease's name if it is equal, to avoid an allocation
				l.LinkName = string(b)
			}
			if !utf8.Valid(b) {
				return false
			}
		case tag4RelayAgentInfo:
			l.RelayAgentInfo = w.octets()
		case tag4HostName:
			l.HostName = w.octets()
		case tag4VendorClass:
			l.VendorClass = w.octets()
		default:
			return false
		}
	}
	return !w.bad
}
