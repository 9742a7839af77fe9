package binding

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// FormatDUID writes a DUID as lower-case hex joined by colons.
func FormatDUID(duid []byte) string {
	out := make([]byte, 0, 3*len(duid))
	for i, b := range duid {
		if i > 0 {
			out = append(out, ':')
		}
		out = hex.AppendEncode(out, []byte{b})
	}
	return string(out)
}

// ParseHex parses hexadecimal octets, in the forms in which DHCP servers, routers and people write DUIDs: "000200ab", "00:02:00:ab",
// "00-02-00-AB" (Windows), "00 02 00 ab", "0x000200ab" (RouterOS) and "0002.00ab" (as Cisco writes MAC addresses).
//
// Octets without leading zeros, as in "0:2:0:0:0:9:ab" (ISC dhcpd), are accepted only if the text begins with a DUID type and is long
// enough for a DUID.
func ParseHex(s string) ([]byte, error) {
	out, ok := AppendHex(make([]byte, 0, len(s)/2), strings.TrimSpace(s))
	if ok {
		return out, nil
	}
	digits := strings.TrimSpace(s)
	if groups := strings.Split(digits, "."); len(groups) > 1 {
		if out, err := hex.DecodeString(strings.Join(groups, "")); err == nil && !slices.ContainsFunc(groups, func(g string) bool { return g == "" || len(g)%2 != 0 }) {
			return out, nil
		}
	}
	if len(digits) >= 2 && digits[0] == '0' && digits[1]|0x20 == 'x' {
		digits = digits[2:]
	}
	if i := strings.IndexAny(digits, separators); i >= 0 {
		parts := strings.Split(digits, digits[i:i+1])
		if out, ok := withoutZeros(parts); ok {
			return out, nil
		}
		for _, part := range parts {
			if _, err := hex.DecodeString(part); err != nil || len(part) != 2 {
				return nil, fmt.Errorf("hex octets %q: %q is not two hex digits", s, part)
			}
		}
	}
	for i, c := range digits {
		if c > 0x7f || hexDigit(byte(c)) > 15 {
			return nil, fmt.Errorf("hex octets %q: %q is not a hex digit", s, digits[i:i+len(string(c))])
		}
	}
	return nil, fmt.Errorf("hex octets %q: an odd number of digits", s)
}

// withoutZeros parses a DUID whose octets are written without leading zeros. It refuses input in which some octet has a leading zero,
// because then a digit is probably missing. It also refuses input that is too short for a DUID or does not begin with a DUID type (RFC 8415
// 11): such input may be text, such as the name of a port.
func withoutZeros(parts []string) ([]byte, bool) {
	if len(parts) < shortestDUID || parts[0] != "0" || len(parts[1]) != 1 || parts[1] < "1" || parts[1] > "4" {
		return nil, false
	}
	out := make([]byte, 0, len(parts))
	for _, part := range parts {
		octet, err := strconv.ParseUint(part, 16, 8)
		if err != nil || len(part) > 1 && part[0] == '0' {
			return nil, false
		}
		out = append(out, byte(octet))
	}
	return out, true
}

// shortestDUID is the minimum length of a DUID in octets: a type, an enterprise number and one more octet.
const shortestDUID = 2 + 4 + 1

// separators are the characters allowed between two octets. One text must use the same separator throughout.
const separators = ":- "

// AppendHex parses hexadecimal text, such as a DUID, and appends the octets to dst. It accepts the same forms as ParseHex, with two
// exceptions: no dots, and no octets without leading zeros. It does not allocate if dst has enough capacity. If the text is invalid, ok is
// false, and some octets may have been appended.
func AppendHex[T string | []byte](dst []byte, text T) (out []byte, ok bool) {
	if len(text) >= 2 && text[0] == '0' && text[1]|0x20 == 'x' {
		text = text[2:]
	}
	step := 2
	if len(text) > 2 && strings.IndexByte(separators, text[2]) >= 0 {
		step = 3
	}
	if (len(text)+step-2)%step != 0 {
		return dst, false
	}
	for i := 0; i < len(text); i += step {
		high, low := hexDigit(text[i]), hexDigit(text[i+1])
		if high|low > 15 || step == 3 && i+2 < len(text) && text[i+2] != text[2] {
			return dst, false
		}
		dst = append(dst, high<<4|low)
	}
	return dst, true
}

// hexDigit is the value of a hex digit in the text of a DUID, or more than 15.
func hexDigit(c byte) byte { return hexDigits[c] }

// hexDigits is read-only. With a table the processor need not guess whether a digit is a letter.
var hexDigits = func() (values [256]byte) {
	for c := range values {
		values[c] = 255
		if value, err := strconv.ParseUint(string(rune(c)), 16, 8); err == nil {
			values[c] = byte(value)
		}
	}
	return values
}()
