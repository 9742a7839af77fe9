package search

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"net/netip"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// mac is a MAC address. DHCPv6 has no field for it: it comes from one of three places, which may disagree.
type mac [macOctets]byte

// macOfOption reads OPTION_CLIENT_LINKLAYER_ADDR (RFC 6939 4).
func macOfOption(value []byte) (m mac, ok bool) {
	if len(value) != 2+macOctets {
		return m, false
	}
	return mac(value[2:]), true
}

// macOfDUID reads a DUID-LLT or a DUID-LL (RFC 8415 11.2, 11.4).
func macOfDUID(duid []byte) (m mac, ok bool) {
	const llt, ll = 1, 3
	if len(duid) == 8+macOctets && binary.BigEndian.Uint16(duid) == llt || len(duid) == 4+macOctets && binary.BigEndian.Uint16(duid) == ll {
		return mac(duid[len(duid)-macOctets:]), true
	}
	return m, false
}

// macOfAddress reads an address with a modified EUI-64 (RFC 4291 appendix A).
func macOfAddress(address netip.Addr) (m mac, ok bool) {
	a := address.As16()
	return mac{a[8] ^ 2, a[9], a[10], a[13], a[14], a[15]}, a[11] == 0xff && a[12] == 0xfe
}

// appendHostName appends the name in OPTION_CLIENT_FQDN (RFC 4704 4) with dots between its labels, and none at its end.
func appendHostName(dst, value []byte) []byte {
	f, err := dhcpv6.ParseClientFQDN(value)
	if err != nil {
		return dst
	}
	for name, first := f.Name, true; len(name) > 0 && name[0] != 0; first = false {
		if !first {
			dst = append(dst, '.')
		}
		end := min(1+int(name[0]), len(name))
		dst, name = append(dst, name[1:end]...), name[end:]
	}
	return dst
}

// withoutEnterprise is the identifier in OPTION_REMOTE_ID (RFC 4649 3).
func withoutEnterprise(value []byte) []byte { return value[min(4, len(value)):] }

// printable returns an identifier as text where it is text, and otherwise in hex. Some relays end a text with a zero octet.
func printable(id []byte) string {
	if text := string(bytes.TrimSuffix(id, []byte{0})); len(id) == 0 || text != "" && cli.Text(text) == text {
		return text
	}
	return "0x" + hex.EncodeToString(id)
}

// option returns the value of the first option with a code; nil if there is none.
func option(options []byte, code dhcpv6.OptionCode) []byte {
	for c, value := range binding.Options(options) {
		if dhcpv6.OptionCode(c) == code {
			return value
		}
	}
	return nil
}
