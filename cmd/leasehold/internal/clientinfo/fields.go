package clientinfo

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"net/netip"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// MACAddress is a MAC address. DHCPv6 has no field for it: it comes from one of three places, which may disagree.
type MACAddress [typed.MACOctets]byte

// MACOfOption reads OPTION_CLIENT_LINKLAYER_ADDR (RFC 6939 4).
func MACOfOption(value []byte) (m MACAddress, ok bool) {
	if len(value) != 2+typed.MACOctets {
		return m, false
	}
	return MACAddress(value[2:]), true
}

// MACOfDUID reads a DUID-LLT or a DUID-LL (RFC 8415 11.2, 11.4).
func MACOfDUID(duid []byte) (m MACAddress, ok bool) {
	const llt, ll = 1, 3
	if len(duid) == 8+typed.MACOctets && binary.BigEndian.Uint16(duid) == llt || len(duid) == 4+typed.MACOctets && binary.BigEndian.Uint16(duid) == ll {
		return MACAddress(duid[len(duid)-typed.MACOctets:]), true
	}
	return m, false
}

// MACOfAddress reads an address with a modified EUI-64 (RFC 4291 appendix A).
func MACOfAddress(address netip.Addr) (m MACAddress, ok bool) {
	a := address.As16()
	return MACAddress{a[8] ^ 2, a[9], a[10], a[13], a[14], a[15]}, a[11] == 0xff && a[12] == 0xfe
}

// SubOptionSubscriberID is the sub-option of option 82 that is like OPTION_SUBSCRIBER_ID (RFC 3993).
const SubOptionSubscriberID = 6

// DUIDOfClientID returns the DUID in a DHCPv4 client-id of RFC 4361 6.1: type 255, IAID, DUID. It is nil for other client-ids.
func DUIDOfClientID(id []byte) []byte {
	if len(id) <= 5 || id[0] != 255 {
		return nil
	}
	return id[5:]
}

// NameOf returns the name of a DHCPv4 client: its hardware address, or else its client-id.
func NameOf(l *adminv1.Lease4) string {
	return cmp.Or(binding.FormatDUID(l.GetHardwareAddress()), binding.FormatDUID(l.GetClientId()))
}

// ClaimantOf returns the DUID or hardware address of the client on one side of a conflict.
func ClaimantOf(c *adminv1.Claim) string {
	return cmp.Or(binding.FormatDUID(c.GetDuid()), binding.FormatDUID(c.GetHardwareAddress()), "(no hardware address)")
}

// AppendHostName appends the name in OPTION_CLIENT_FQDN (RFC 4704 4) with dots between its labels, and none at its end.
func AppendHostName(dst, value []byte) []byte {
	f, _ := dhcpv6.ParseClientFQDN(value) // the error is ignored: an empty option gives an empty name
	name := f.AppendName(dst)
	return name[:len(dst)+len(bytes.TrimSuffix(name[len(dst):], []byte{'.'}))]
}

// WithoutEnterprise returns the value of OPTION_REMOTE_ID without its enterprise number (RFC 4649 3).
func WithoutEnterprise(value []byte) []byte { return value[min(4, len(value)):] }

// Printable returns an identifier as text where it is text, and otherwise in hex. Some relays end a text with a zero octet.
func Printable(id []byte) string {
	if text := string(bytes.TrimSuffix(id, []byte{0})); len(id) == 0 || text != "" && terminal.Text(text) == text {
		return text
	}
	return "0x" + hex.EncodeToString(id)
}

// FindOption returns the value of the first option with a code; nil if there is none.
func FindOption(options []byte, code dhcpv6.OptionCode) []byte {
	for c, value := range binding.Options(options) {
		if dhcpv6.OptionCode(c) == code {
			return value
		}
	}
	return nil
}

// Identify returns the likeliest MAC address of a DHCPv6 client, and its host name. Either may be nil.
func Identify(duid []byte, chain binding.Chain, options []byte) (macAddress, hostName []byte) {
	prefer := func(m MACAddress, ok bool) {
		if ok {
			macAddress = m[:]
		}
	}
	var nearest binding.Level
	for nearest = range chain.Levels {
	}
	prefer(MACOfDUID(duid))
	prefer(MACOfAddress(nearest.Peer))
	prefer(MACOfOption(FindOption(options, dhcpv6.OptionClientLinkLayer)))
	for level := range chain.Levels {
		prefer(MACOfOption(FindOption(level.Options, dhcpv6.OptionClientLinkLayer)))
	}
	return macAddress, AppendHostName(nil, FindOption(options, dhcpv6.OptionClientFQDN))
}
