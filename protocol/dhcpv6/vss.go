package dhcpv6

// VSS is the value of OPTION_VSS (virtual subnet selection, RFC 6607 3.4). It names the VPN that a query or client belongs to.
type VSS struct {
	Type uint8 // format of Info: 0 is an NVT ASCII VPN identifier, 1 an RFC 2685 VPN-ID, 255 the global default VPN
	Info []byte
}

// VSSGlobal is the VSS.Type of the global, default address space.
const VSSGlobal = 255

// ParseVSS reads the value of OPTION_VSS, which must have at least one octet. It does not validate Type or Info.
func ParseVSS(value []byte) (VSS, error) {
	if len(value) < 1 {
		return VSS{}, parseError(OptionVSS, 0, ErrLength)
	}
	return VSS{Type: value[0], Info: value[1:]}, nil
}

// AppendBinary appends OPTION_VSS with its header. It returns ErrTooLong if the value exceeds 65,535 octets.
func (v VSS) AppendBinary(dst []byte) ([]byte, error) {
	if 1+len(v.Info) > maxOptionValue {
		return dst, ErrTooLong
	}
	return append(append(appendOptionHeader(dst, OptionVSS, 1+len(v.Info)), v.Type), v.Info...), nil
}

// Length is the length of OPTION_VSS in octets, header included.
func (v VSS) Length() int { return optionHeaderOctets + 1 + len(v.Info) }
