package dhcpv6

// InterfaceID is the value of OPTION_INTERFACE_ID (RFC 8415 21.18): opaque octets by which a relay identifies one of its interfaces.
type InterfaceID []byte

// ParseInterfaceID reads the value of OPTION_INTERFACE_ID. It accepts any value, even an empty one, and never fails.
func ParseInterfaceID(value []byte) (InterfaceID, error) { return InterfaceID(value), nil }

// AppendBinary appends OPTION_INTERFACE_ID with its header. It returns ErrTooLong if the value exceeds 65,535 octets.
func (i InterfaceID) AppendBinary(dst []byte) ([]byte, error) {
	return AppendOption(dst, OptionInterfaceID, i)
}

// Length is the length of OPTION_INTERFACE_ID in octets, header included.
func (i InterfaceID) Length() int { return optionHeaderOctets + len(i) }
