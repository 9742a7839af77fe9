package dhcpv6

import "iter"

// ERO is the encoded value of OPTION_ERO (RFC 4994 3): a list of option codes, two octets each. A relay uses it to ask the server to echo
// these options.
type ERO []byte

// ParseERO reads the value of OPTION_ERO: an even number of octets.
func ParseERO(value []byte) (ERO, error) { return parseCodes[ERO](OptionERO, value) }

// NewERO returns an OPTION_ERO that contains the given option codes.
func NewERO(codes ...OptionCode) ERO { return ERO(NewORO(codes...)) }

// Codes iterates over the option codes in the OPTION_ERO in order.
func (e ERO) Codes() iter.Seq[OptionCode] { return ORO(e).Codes() }

// Has reports whether the OPTION_ERO contains the given option code.
func (e ERO) Has(code OptionCode) bool { return ORO(e).Has(code) }

// AppendBinary appends OPTION_ERO with its header. It returns ErrTooLong if the value exceeds 65,535 octets.
func (e ERO) AppendBinary(dst []byte) ([]byte, error) { return AppendOption(dst, OptionERO, e) }

// Length is the length of OPTION_ERO in octets, header included.
func (e ERO) Length() int { return optionHeaderOctets + len(e) }
