package leasequerytest

import (
	"bytes"
	"encoding/binary"
	"net/netip"
)

// The functions in this file encode messages field by field, as the RFCs show them, without package dhcpv6. Tests use them to build queries
// and expected answers.

// Message types, from the IANA registry.
const (
	MsgReply, MsgRelayForw, MsgRelayRepl                                    = 7, 12, 13
	MsgLeasequery, MsgLeasequeryReply, MsgLeasequeryDone, MsgLeasequeryData = 14, 15, 16, 17
	MsgActiveLeasequery, MsgStartTLS                                        = 22, 23
)

// Option codes, from the IANA registry.
const (
	OptClientID, OptServerID, OptIAAddr, OptORO, OptRelayMsg, OptStatus  = 1, 2, 5, 6, 9, 13
	OptInterfaceID, OptIAPrefix, OptRemoteID, OptSubscriberID, OptFQDN   = 18, 26, 37, 38, 39
	OptERO, OptQuery, OptClientData, OptCLT, OptRelayData, OptClientLink = 43, 44, 45, 46, 47, 48
	OptRelayID, OptVSS, OptLinkLayer                                     = 53, 68, 79
	OptBaseTime, OptStartTime, OptEndTime, OptRelayPort                  = 100, 101, 102, 135
)

// Status codes, from the IANA registry.
const (
	StatusUnspecFail, StatusUnknownQueryType, StatusMalformed, StatusNotConfigured = 1, 7, 8, 9
	StatusNotAllowed, StatusTerminated, StatusDataMissing, StatusCatchUpComplete   = 10, 11, 12, 13
	StatusNotSupported, StatusTLSRefused                                           = 14, 15
)

// Query types (RFC 5007 4.1.2.1, RFC 5460 5.4.1).
const QueryByAddress, QueryByClientID, QueryByRelayID, QueryByLink, QueryByRemoteID = 1, 2, 3, 4, 5

// Cat concatenates byte slices.
func Cat(parts ...[]byte) []byte { return bytes.Join(parts, nil) }

// U16 encodes n in two octets, in network byte order.
func U16(n int) []byte { return binary.BigEndian.AppendUint16(nil, uint16(n)) }

// U32 encodes n in four octets, in network byte order.
func U32(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }

// Addr parses an IP address and returns its 16 octets. It panics if s is invalid.
func Addr(s string) []byte {
	a := netip.MustParseAddr(s).As16()
	return a[:]
}

// Codes encodes a list of option codes, two octets each, as in the value of OPTION_ORO.
func Codes(list ...int) []byte {
	var v []byte
	for _, c := range list {
		v = append(v, U16(c)...)
	}
	return v
}

// Opt encodes a DHCPv6 option: the code, the length, and the concatenated values.
func Opt(code int, value ...[]byte) []byte {
	v := Cat(value...)
	return Cat(U16(code), U16(len(v)), v)
}

// ORO encodes an OPTION_ORO that requests the given option codes.
func ORO(codes ...int) []byte { return Opt(OptORO, Codes(codes...)) }

// IAAddr encodes an OPTION_IAADDR. The lifetimes are in seconds.
func IAAddr(s string, preferred, valid uint32) []byte {
	return Opt(OptIAAddr, Addr(s), U32(preferred), U32(valid))
}

// IAPrefix encodes an OPTION_IAPREFIX. The lifetimes are in seconds.
func IAPrefix(s string, preferred, valid uint32) []byte {
	p := netip.MustParsePrefix(s)
	return Opt(OptIAPrefix, U32(preferred), U32(valid), []byte{byte(p.Bits())}, Addr(p.Addr().String()))
}

// Query encodes an OPTION_LQ_QUERY with the given query type, link-address and query-options.
func Query(kind int, link string, options ...[]byte) []byte {
	return Opt(OptQuery, []byte{byte(kind)}, Addr(link), Cat(options...))
}

// ClientData encodes an OPTION_CLIENT_DATA. It contains the arguments in this order: duid as OPTION_CLIENTID, the encoded bindings, the
// argument "ago" (seconds since the last transaction) as OPTION_CLT_TIME, and the remaining options.
func ClientData(duid string, ago uint32, bindings []byte, rest ...[]byte) []byte {
	return Opt(OptClientData, Opt(OptClientID, []byte(duid)), bindings, Opt(OptCLT, U32(ago)), Cat(rest...))
}

// RelayForw encodes a RELAY-FORW message with the given hop count, link-address, peer-address and options.
func RelayForw(hops byte, link, peer string, options ...[]byte) []byte {
	return Cat([]byte{MsgRelayForw, hops}, Addr(link), Addr(peer), Cat(options...))
}
