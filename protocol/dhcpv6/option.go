package dhcpv6

import (
	"encoding/binary"
	"iter"
)

// Options is a sequence of encoded DHCPv6 options (RFC 8415 21.1):
//
//	 0                   1                   2                   3
//	+-------------------------------+-------------------------------+
//	|          option-code          |           option-len          |
//	+-------------------------------+-------------------------------+
//	|                    option-data (option-len octets)            |
//
// The methods that read options do not copy any data.
type Options []byte

// Validate checks that o consists of complete DHCPv6 options. The error is a *ParseError with offsets from the start of o.
func (o Options) Validate() error { return o.validate(0) }

func (o Options) validate(base int) error {
	for off := 0; off < len(o); {
		rest := o[off:]
		if len(rest) < 2 {
			return parseError(optionNone, base+off, ErrTruncated)
		}
		code := OptionCode(binary.BigEndian.Uint16(rest))
		if len(rest) < optionHeaderOctets {
			return parseError(code, base+off, ErrTruncated)
		}
		n := optionHeaderOctets + int(binary.BigEndian.Uint16(rest[2:]))
		if len(rest) < n {
			return parseError(code, base+off, ErrTruncated)
		}
		off += n
	}
	return nil
}

// All iterates over the DHCPv6 options in order, duplicates included. It stops at the first malformed one.
func (o Options) All() iter.Seq2[OptionCode, []byte] {
	return func(yield func(OptionCode, []byte) bool) {
		for rest := o; len(rest) >= optionHeaderOctets; {
			n := optionHeaderOctets + int(binary.BigEndian.Uint16(rest[2:]))
			if len(rest) < n || !yield(OptionCode(binary.BigEndian.Uint16(rest)), rest[optionHeaderOctets:n:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// First returns the value of the first DHCPv6 option with this code.
func (o Options) First(code OptionCode) (value []byte, ok bool) {
	start, end := o.locate(code)
	if start == 0 {
		return nil, false
	}
	return o[start:end:end], true
}

// locate finds the first option with this code. Its value is o[start:end]. start is 0 if there is no such option.
func (o Options) locate(code OptionCode) (start, end int) {
	for start = optionHeaderOctets; start <= len(o); start = end + optionHeaderOctets {
		header := o[start-optionHeaderOctets : start]
		end = start + int(binary.BigEndian.Uint16(header[2:]))
		if end > len(o) {
			break
		}
		if OptionCode(binary.BigEndian.Uint16(header)) == code {
			return start, end
		}
	}
	return 0, 0
}

// Count returns how many DHCPv6 options have this code.
func (o Options) Count(code OptionCode) int {
	n := 0
	for c := range o.All() {
		if c == code {
			n++
		}
	}
	return n
}

// AppendOption appends one DHCPv6 option. If the value exceeds 65,535 octets, AppendOption returns ErrTooLong and does not change dst.
func AppendOption(dst []byte, code OptionCode, value []byte) ([]byte, error) {
	if len(value) > maxOptionValue {
		return dst, ErrTooLong
	}
	dst = appendOptionHeader(dst, code, len(value))
	return append(dst, value...), nil
}

func appendOptionHeader(dst []byte, code OptionCode, length int) []byte {
	return append(dst, byte(code>>8), byte(code), byte(length>>8), byte(length))
}

// OpenOption begins a DHCPv6 option: it appends the option's header to dst. The result mark is the offset at which the value will begin.
// The caller then appends the value, and calls CloseOption with mark to fill in the length. Calls can be nested.
func OpenOption(dst []byte, code OptionCode) (out []byte, mark int) {
	return append(dst, byte(code>>8), byte(code), 0, 0), len(dst) + optionHeaderOctets
}

// CloseOption sets the length of the DHCPv6 option that OpenOption began. If the value exceeds 65,535 octets, CloseOption removes the
// option from dst and returns ErrTooLong.
func CloseOption(dst []byte, mark int) ([]byte, error) {
	n := len(dst) - mark
	if n > maxOptionValue {
		return dst[:mark-optionHeaderOctets], ErrTooLong
	}
	dst[mark-2], dst[mark-1] = byte(n>>8), byte(n)
	return dst, nil
}
