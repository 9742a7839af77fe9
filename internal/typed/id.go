package typed

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
)

// TextMark before an id says that it is text, although it may look like hex.
const TextMark = "text:"

// MACOctets is how long the MAC address of Ethernet is.
const MACOctets = 6

// Hex reads octets in the forms of binding.ParseHex, in groups of whole octets ("0200-5e00-5301"), or, if they are six or more, without leading
// zeros ("2:0:5e:0:53:1"). It refuses a short octet beside one with a leading zero: then a digit is probably missing.
func Hex(s string) ([]byte, error) {
	s = Trim(s)
	octets, err := binding.ParseHex(s)
	i := strings.IndexAny(s, separators)
	if err == nil || i < 0 {
		return octets, err
	}
	groups := strings.Split(s, s[i:i+1])
	padded := slices.ContainsFunc(groups, func(g string) bool { return len(g) > 2 || len(g) == 2 && g[0] == '0' })
	if octets = joinGroups(groups, !padded); octets == nil {
		return nil, err
	}
	return octets, nil
}

// MaybeHex is Hex for a search, where a wrong guess does no harm: it also takes mixed separators and paddings. It is nil if s is not hex.
func MaybeHex(s string) []byte {
	if strings.Contains(s, "::") {
		return nil
	}
	return joinGroups(strings.FieldsFunc(strings.TrimPrefix(strings.ToLower(s), "0x"), func(r rune) bool { return strings.ContainsRune(separators, r) }), true)
}

const separators = ":-. "

// joinGroups decodes groups of hex digits; nil if one is wrong. A few single digits are no octets, but rather the name of a port.
func joinGroups(groups []string, singleDigits bool) (octets []byte) {
	for _, g := range groups {
		if len(g) == 1 && singleDigits && len(groups) >= MACOctets {
			g = "0" + g
		}
		var err error
		if octets, err = hex.AppendDecode(octets, []byte(g)); err != nil || g == "" {
			return nil
		}
	}
	return octets
}

// MAC reads a hardware address in the forms of Hex.
func MAC(s string) ([]byte, error) {
	mac, err := Hex(s)
	if err == nil && (len(mac) == 0 || len(mac) > binding.MaxHardwareAddress) {
		return nil, fmt.Errorf("%d octets, want 1 to %d", len(mac), binding.MaxHardwareAddress)
	}
	return mac, err
}

// ID reads a DUID or another id: hex, or text behind TextMark. It does not guess, because a port may be called "1001". Only "" is the empty id.
func ID(s string) ([]byte, error) {
	text, marked := strings.CutPrefix(s, TextMark)
	id, err := []byte(text), error(nil)
	if !marked {
		id, err = Hex(s)
	}
	switch {
	case err != nil && MaybeHex(s) == nil: // as text, mistyped hex would be a wrong id
		return nil, fmt.Errorf("%w (if it is text, write %.60q)", err, TextMark+s)
	case err == nil && len(id) == 0 && s != "":
		return nil, fmt.Errorf("%.60q has 0 octets", s)
	}
	return id, err
}

// Readings returns what an id of DHCPv4 in a question may mean, in forms that ID reads: first hex, if it can be that, and then text.
func Readings(s string) []string {
	if s == "" || strings.HasPrefix(s, TextMark) {
		return []string{s}
	}
	if _, err := ID(s); err != nil {
		return []string{TextMark + s}
	}
	if len(s) > binding.MaxOption4 {
		return []string{s}
	}
	return []string{s, TextMark + s}
}

// RemoteID reads ENTERPRISE:ID, with the id in the forms of ID, as the value of OPTION_REMOTE_ID (RFC 4649 3).
func RemoteID(s string) ([]byte, error) {
	number, rest, ok := strings.Cut(s, ":")
	enterprise, err := strconv.ParseUint(Trim(number), 10, 32)
	if !ok || err != nil {
		return nil, fmt.Errorf("%.60q: want ENTERPRISE:HEX, such as 32473:6f6c74", s)
	}
	id, err := ID(rest)
	if cause := errors.Unwrap(err); cause != nil { // the advice of ID lacks the number
		return nil, fmt.Errorf("%w. If it is text, write it as hex: %s:%.255x", cause, number, rest)
	} else if err != nil {
		return nil, err
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(enterprise)), id...), nil
}
