package leasequery

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// Sizes of options in octets, headers included.
const (
	addressOctets = optionHeader + 24 // OPTION_IAADDR (RFC 8415 21.6)
	prefixOctets  = optionHeader + 25 // OPTION_IAPREFIX (RFC 8415 21.22)
	cltOctets     = optionHeader + 4  // OPTION_CLT_TIME (RFC 5007 4.1.2.3)
)

// maxTrailer is the maximum size, in octets, of the client options and the relay data in one message. The limit ensures that a message always has
// room for bindings. It is more than twice the size that a source of leases is allowed to send with one binding.
const maxTrailer = 48 << 10

// maxHeaders is an upper bound, in octets, for the size of a message without its bindings, client options and relay data. Three DUIDs take most of
// this space.
const maxHeaders = 1 << 10

// encoder writes a report as OPTION_CLIENT_DATA (RFC 5007 4.1.2.2). A report that is too large for one message continues in the next message.
type encoder struct {
	options shownOptions
	room    int // the maximum length of a message, in octets

	report  *report
	rest    []int  // the elements of report.chosen that are not written yet
	trailer []byte // the encoded client options and relay data; repeated in each message of the report
	inside  int    // how many octets of trailer go inside OPTION_CLIENT_DATA; the remaining octets follow that option
}

// begin prepares the encoder to write the report r. The caller must not modify r until the whole report is written.
func (e *encoder) begin(r *report) {
	e.report, e.rest = r, r.chosen
	e.trailer = e.trailer[:0]
	if len(r.options) > 0 && !e.options.none {
		e.trailer = e.appendClientOptions(e.trailer, r.options)
	}
	e.inside = len(e.trailer)
	if e.options.relayData && len(r.chain) > 0 {
		e.trailer = appendRelayData(e.trailer, r.chain, e.options.hidden)
	}
	if !e.options.beside {
		e.inside = len(e.trailer)
	}
}

// hasRest reports whether the report needs another message.
func (e *encoder) hasRest() bool { return len(e.rest) > 0 }

// fitsOneMessage reports whether the rest of the report is sure to fit into one message.
func (e *encoder) fitsOneMessage() bool {
	return maxHeaders+len(e.rest)*prefixOctets+len(e.trailer) <= e.room
}

// lastWritten returns the sort key of the last entry that appendClientData has written.
func (e *encoder) lastWritten() sortKey {
	r := e.report
	last := &r.entries[r.chosen[len(r.chosen)-len(e.rest)-1]]
	return sortKey{last.Kind, last.Prefix}
}

// skipUpTo skips the report's entries up to and including the entry with this key.
func (e *encoder) skipUpTo(key sortKey) {
	for e.hasRest() && key.compare(&e.report.entries[e.rest[0]]) >= 0 {
		e.rest = e.rest[1:]
	}
}

// appendClientData appends one OPTION_CLIENT_DATA with as many bindings as fit into the message. The message begins at dst[start]. The remaining
// lifetimes are calculated for the time now.
func (e *encoder) appendClientData(dst []byte, start int, now binding.Time) []byte {
	r := e.report
	dst = appendHeader(dst, dhcpv6.OptionClientData, 0)
	value := len(dst)
	dst = appendOption(dst, dhcpv6.OptionClientID, r.duid)
	limit := start + e.room - cltOctets - len(e.trailer)
	n := 0
	for ; n < len(e.rest) && len(dst)+prefixOctets <= limit; n++ {
		entry := &r.entries[e.rest[n]]
		var preferred, valid uint32
		if !r.allEnded && !isEnd(entry) {
			preferred, valid = entry.Lifetimes(now)
		}
		dst = appendBinding(dst, entry, preferred, valid)
	}
	e.rest = e.rest[n:]
	dst = appendUint32Option(dst, dhcpv6.OptionCLTTime, leaseview.SecondsSince(r.lastTransaction, now))
	binary.BigEndian.PutUint16(dst[value-2:], uint16(len(dst)-value+e.inside))
	return append(dst, e.trailer...)
}

// appendBinding appends the OPTION_IAADDR or OPTION_IAPREFIX of a binding, with lifetimes in seconds.
func appendBinding(dst []byte, e *binding.Entry, preferred, valid uint32) []byte {
	lifetimes := uint64(preferred)<<32 | uint64(valid)
	if e.Kind != binding.PD {
		dst = appendHeader(dst, dhcpv6.OptionIAAddr, addressOctets-optionHeader)
		dst = appendAddr(dst, e.Prefix.Addr())
		return binary.BigEndian.AppendUint64(dst, lifetimes)
	}
	dst = appendHeader(dst, dhcpv6.OptionIAPrefix, prefixOctets-optionHeader)
	dst = binary.BigEndian.AppendUint64(dst, lifetimes)
	dst = append(dst, byte(e.Prefix.Bits()))
	return appendAddr(dst, e.Prefix.Addr())
}

// appendClientOptions appends the client options that the query asks for. It leaves out the options that are hidden from the requestor.
func (e *encoder) appendClientOptions(dst, options []byte) []byte {
	for number, value := range binding.Options(options) {
		code := dhcpv6.OptionCode(number)
		if !isClientOption(code) || e.options.hidden.has(number) || len(dst)+optionHeader+len(value) > maxTrailer {
			continue
		}
		if _, isAsked := slices.BinarySearch(e.options.requested, code); isAsked {
			dst = appendOption(dst, code, value)
		}
	}
	return dst
}

// isClientOption reports whether an option with this code may be copied from a client's stored options into OPTION_CLIENT_DATA.
func isClientOption(c dhcpv6.OptionCode) bool {
	switch c {
	case dhcpv6.OptionInterfaceID, dhcpv6.OptionRemoteID, dhcpv6.OptionSubscriberID, dhcpv6.OptionRelayID, dhcpv6.OptionVSS,
		dhcpv6.OptionClientLinkLayer, dhcpv6.OptionERO, dhcpv6.OptionRelaySourcePort, dhcpv6.OptionRelayMessage:
		return false // relays add these, so they belong into the relay data
	case dhcpv6.OptionClientID, dhcpv6.OptionServerID, dhcpv6.OptionIAAddr, dhcpv6.OptionIAPrefix, dhcpv6.OptionCLTTime,
		dhcpv6.OptionClientData, dhcpv6.OptionLQRelayData, dhcpv6.OptionLQQuery, dhcpv6.OptionLQClientLink,
		dhcpv6.OptionORO, dhcpv6.OptionStatusCode, dhcpv6.OptionLQBaseTime, dhcpv6.OptionLQStartTime, dhcpv6.OptionLQEndTime:
		return false // leasequery itself uses these
	}
	return true
}

// appendClientLinks appends OPTION_LQ_CLIENT_LINK (RFC 5007 4.1.2.5).
func appendClientLinks(dst []byte, links []netip.Addr) []byte {
	dst = appendHeader(dst, dhcpv6.OptionLQClientLink, len(links)*addressSize)
	for _, link := range links {
		dst = appendAddr(dst, link)
	}
	return dst
}

// appendHeader appends the code and the length of an option.
func appendHeader(dst []byte, code dhcpv6.OptionCode, length int) []byte {
	return append(dst, byte(code>>8), byte(code), byte(length>>8), byte(length))
}

func appendOption(dst []byte, code dhcpv6.OptionCode, value []byte) []byte {
	return append(appendHeader(dst, code, len(value)), value...)
}

func appendUint32Option(dst []byte, code dhcpv6.OptionCode, value uint32) []byte {
	return binary.BigEndian.AppendUint32(appendHeader(dst, code, 4), value)
}

func appendAddr(dst []byte, a netip.Addr) []byte {
	b := a.As16()
	return append(dst, b[:]...)
}
