package dhcpv6

import "encoding/binary"

// RemoteID is the value of OPTION_REMOTE_ID (RFC 4649 3): a vendor's enterprise number, and an identifier in a format that the vendor
// defines.
type RemoteID struct {
	Enterprise uint32
	ID         []byte
}

// ParseRemoteID reads the value of OPTION_REMOTE_ID: an enterprise number of 4 octets, and an identifier of at least one octet.
func ParseRemoteID(value []byte) (RemoteID, error) {
	if len(value) <= remoteIDFixedOctets {
		return RemoteID{}, parseError(OptionRemoteID, len(value), ErrLength)
	}
	return RemoteID{Enterprise: binary.BigEndian.Uint32(value), ID: value[remoteIDFixedOctets:]}, nil
}

// AppendBinary appends OPTION_REMOTE_ID with its header. It returns ErrTooLong if the value exceeds 65,535 octets.
func (r RemoteID) AppendBinary(dst []byte) ([]byte, error) {
	n := remoteIDFixedOctets + len(r.ID)
	if n > maxOptionValue {
		return dst, ErrTooLong
	}
	dst = binary.BigEndian.AppendUint32(appendOptionHeader(dst, OptionRemoteID, n), r.Enterprise)
	return append(dst, r.ID...), nil
}

// Length is the length of OPTION_REMOTE_ID in octets, header included.
func (r RemoteID) Length() int { return optionHeaderOctets + remoteIDFixedOctets + len(r.ID) }
