package dhcpv4

import (
	"encoding/binary"
	"net/netip"
)

// OptionCode is the code of an option.
type OptionCode uint8

// The options of leasequery.
const (
	OptionPad             OptionCode = 0   // RFC 2132 3.1
	OptionHostName        OptionCode = 12  // RFC 2132 3.14
	OptionLeaseTime       OptionCode = 51  // RFC 2132 9.2: seconds that are left
	OptionOverload        OptionCode = 52  // RFC 2132 9.3
	OptionMessageType     OptionCode = 53  // RFC 2132 9.6
	OptionServerID        OptionCode = 54  // RFC 2132 9.7
	OptionRequestList     OptionCode = 55  // RFC 2132 9.8
	OptionMaxMessageSize  OptionCode = 57  // RFC 2132 9.10
	OptionVendorClass     OptionCode = 60  // RFC 2132 9.13
	OptionClientID        OptionCode = 61  // RFC 2132 9.14
	OptionRelayAgentInfo  OptionCode = 82  // RFC 3046
	OptionLastTransaction OptionCode = 91  // RFC 4388 6.1: seconds ago
	OptionAssociatedIP    OptionCode = 92  // RFC 4388 6.1
	OptionStatusCode      OptionCode = 151 // RFC 6926 6.2.2
	OptionBaseTime        OptionCode = 152 // RFC 6926 6.2.3: seconds since 1970
	OptionStartOfState    OptionCode = 153 // RFC 6926 6.2.4: seconds ago
	OptionQueryStartTime  OptionCode = 154 // RFC 6926 6.2.5: seconds since 1970
	OptionQueryEndTime    OptionCode = 155 // RFC 6926 6.2.6: seconds since 1970
	OptionState           OptionCode = 156 // RFC 6926 6.2.7
	OptionVSS             OptionCode = 221 // RFC 6607 3.1
	OptionEnd             OptionCode = 255 // RFC 2132 3.2
)

// maxValue is the most octets that one part of an option holds.
const maxValue = 255

// Options is the options of a message: those of the options field, then those of file and of sname, if option 52 says so (RFC 3396 5).
type Options struct {
	fields  [3][]byte // each up to its end option
	present [4]uint64 // a bit for each code
}

func (o *Options) parse(message []byte) error {
	*o = Options{}
	if !o.add(0, message[HeaderOctets:]) {
		return ErrOptions
	}
	var one [1]byte
	overload, ok := o.Value(OptionOverload, one[:0])
	switch {
	case !ok:
		return nil
	case len(overload) != 1 || overload[0] < 1 || overload[0] > 3:
		return ErrOverload
	case overload[0]&1 != 0 && !o.add(1, message[atFile:atCookie]), overload[0]&2 != 0 && !o.add(2, message[atSname:atFile]):
		return ErrOptions
	}
	return nil
}

// add takes the options of a field, and reports whether they are whole. The end option may be missing, as some relays leave it out.
func (o *Options) add(i int, field []byte) bool {
	at := 0
	for at < len(field) && OptionCode(field[at]) != OptionEnd {
		code := field[at]
		if at++; OptionCode(code) == OptionPad {
			continue
		}
		if at == len(field) || at+1+int(field[at]) > len(field) {
			return false
		}
		at += 1 + int(field[at])
		o.present[code/64] |= 1 << (code % 64)
	}
	o.fields[i] = field[:at]
	return true
}

// All yields each option as it is in the message: one that is split comes once for each part.
func (o *Options) All(yield func(OptionCode, []byte) bool) {
	for _, b := range &o.fields {
		for len(b) > 0 {
			if OptionCode(b[0]) == OptionPad {
				b = b[1:]
				continue
			}
			end := 2 + int(b[1])
			if !yield(OptionCode(b[0]), b[2:end:end]) {
				return
			}
			b = b[end:]
		}
	}
}

// Has reports whether the message has the option.
func (o *Options) Has(code OptionCode) bool { return o.present[code/64]&(1<<(code%64)) != 0 }

// Value appends the value of an option to dst: all of its parts, joined (RFC 3396 7). ok is false if the message does not have it.
func (o *Options) Value(code OptionCode, dst []byte) (out []byte, ok bool) {
	if !o.Has(code) {
		return dst, false
	}
	for c, v := range o.All {
		if c == code {
			dst = append(dst, v...)
		}
	}
	return dst, true
}

// Uint32 returns the value of an option of four octets; ok is false if it is missing or has another length.
func (o *Options) Uint32(code OptionCode) (n uint32, ok bool) {
	var four [4]byte
	if v, _ := o.Value(code, four[:0]); len(v) == len(four) {
		return binary.BigEndian.Uint32(v), true
	}
	return 0, false
}

// AppendOption appends an option, in several parts if its value has more than 255 octets (RFC 3396 6).
func AppendOption(dst []byte, code OptionCode, value []byte) []byte {
	for len(value) > maxValue {
		dst, value = append(append(dst, byte(code), maxValue), value[:maxValue]...), value[maxValue:]
	}
	return append(append(dst, byte(code), byte(len(value))), value...)
}

// OptionOctets is how many octets AppendOption appends for a value of n octets.
func OptionOctets(n int) int { return n + 2*max(1, (n+maxValue-1)/maxValue) }

// AppendUint32 appends an option of four octets.
func AppendUint32(dst []byte, code OptionCode, n uint32) []byte {
	return binary.BigEndian.AppendUint32(append(dst, byte(code), 4), n)
}

// addressesPerPart is how many whole addresses one part of an option holds.
const addressesPerPart = maxValue / 4

// AppendAddresses appends an option that lists IPv4 addresses; nothing if there are none. It is split between addresses, so that a
// receiver which does not join the parts still reads whole ones.
func AppendAddresses(dst []byte, code OptionCode, addresses ...netip.Addr) []byte {
	for i, a := range addresses {
		if i%addressesPerPart == 0 {
			dst = append(dst, byte(code), byte(4*min(len(addresses)-i, addressesPerPart)))
		}
		dst = append(dst, 0, 0, 0, 0)
		putAddress(dst[len(dst)-4:], a)
	}
	return dst
}

// AddressesIn is how many addresses AppendAddresses can write into so many octets.
func AddressesIn(octets int) int {
	const part = 2 + 4*addressesPerPart
	octets = max(octets, 0)
	return octets/part*addressesPerPart + max(octets%part-2, 0)/4
}
