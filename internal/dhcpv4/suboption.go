package dhcpv4

// SubOptionCode is the code of a sub-option of option 82.
type SubOptionCode uint8

// The sub-options of leasequery.
const (
	SubOptionCircuitID SubOptionCode = 1   // RFC 3046 3.1
	SubOptionRemoteID  SubOptionCode = 2   // RFC 3046 3.2
	SubOptionRelayID   SubOptionCode = 12  // RFC 6925 4
	SubOptionRelayPort SubOptionCode = 19  // RFC 8357 4.1: the answer goes to the source port
	SubOptionVSS       SubOptionCode = 151 // RFC 6607 3.2
)

// The first octet of OptionVSS and SubOptionVSS, where it names no single VPN.
const (
	VSSAll    = 254 // RFC 6926 6.2.9
	VSSGlobal = 255 // RFC 6607 3.5
)

// SubOptions is the value of option 82 (RFC 3046 2.0).
type SubOptions []byte

// All yields each sub-option. It stops where they break off.
func (s SubOptions) All(yield func(SubOptionCode, []byte) bool) {
	for len(s) >= 2 {
		end := 2 + int(s[1])
		if len(s) < end || !yield(SubOptionCode(s[0]), s[2:end:end]) {
			return
		}
		s = s[end:]
	}
}

// Valid reports whether all sub-options are whole.
func (s SubOptions) Valid() bool {
	n := 0
	for _, v := range s.All {
		n += 2 + len(v)
	}
	return n == len(s)
}

// First returns the value of the first sub-option with a code.
func (s SubOptions) First(code SubOptionCode) (value []byte, ok bool) {
	for c, v := range s.All {
		if c == code {
			return v, true
		}
	}
	return nil, false
}

// Append appends a sub-option. Its value is cut to 255 octets.
func (s SubOptions) Append(code SubOptionCode, value []byte) SubOptions {
	value = value[:min(len(value), maxValue)]
	return append(append(s, byte(code), byte(len(value))), value...)
}
