package leasequery

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// query holds the parsed content of a LEASEQUERY. The values are copies, and do not point into the message.
type query struct {
	kind      dhcpv6.QueryType
	link      netip.Addr
	address   netip.Addr          // the address to look for, with QueryByAddress
	value     []byte              // the id to look for, with QueryByClientID, QueryByRelayID and QueryByRemoteID
	requested []dhcpv6.OptionCode // the codes in the OPTION_ORO inside OPTION_LQ_QUERY; sorted
	baseTime  bool                // whether OPTION_LQ_BASE_TIME was asked for
	span      span                // the query's start time and end time, if it has them
}

// asks reports whether the leasequery asks for an option, by naming its code in OPTION_ORO.
func (q *query) asks(c dhcpv6.OptionCode) bool {
	_, asked := slices.BinarySearch(q.requested, c)
	return asked
}

// parse reads a LEASEQUERY into q, and reuses the memory of q. It returns a refusal if the query is invalid. q.baseTime is set even for an invalid
// query, because a refusal must also contain the base time if the query asks for it.
func (q *query) parse(m dhcpv6.Message, over Transport) *refusal {
	*q = query{value: q.value[:0], requested: q.requested[:0]}
	if over == TCP {
		q.baseTime = asksBaseTime(m.Options)
	}
	if m.Options.Count(dhcpv6.OptionLQQuery) > 1 {
		return refuse(dhcpv6.StatusMalformedQuery, "more than one OPTION_LQ_QUERY")
	}
	value, _ := m.Options.First(dhcpv6.OptionLQQuery)
	lq, err := dhcpv6.ParseLQQuery(value)
	if err != nil {
		return refuse(dhcpv6.StatusMalformedQuery, "OPTION_LQ_QUERY is malformed: it has %d octets", len(value))
	}
	if over == TCP && asksBaseTime(lq.Options) {
		q.baseTime = true
	}
	q.kind, q.link = lq.Type, lq.LinkAddress
	if q.kind < dhcpv6.QueryByAddress || q.kind > dhcpv6.QueryByRemoteID {
		return refuse(dhcpv6.StatusUnknownQueryType, "query type %d is unknown", uint8(q.kind))
	}
	if over == UDP && q.kind > dhcpv6.QueryByClientID {
		return refuse(dhcpv6.StatusNotAllowed, "%v needs TCP", q.kind)
	}
	if r := q.parseRequested(m.Options, lq.Options); r != nil {
		return r
	}
	if r := q.parseSubject(lq.Options); r != nil {
		return r
	}
	if over == TCP {
		if r := q.span.parseTimes(m.Options, lq.Options); r != nil {
			return r
		}
	}
	return checkVSS(m.Options, lq.Options)
}

// asksBaseTime reports whether o contains a well-formed OPTION_ORO that requests OPTION_LQ_BASE_TIME (RFC 7653 6.3.1).
func asksBaseTime(o dhcpv6.Options) bool {
	v, ok := o.First(dhcpv6.OptionORO)
	return ok && len(v)%2 == 0 && dhcpv6.ORO(v).Has(dhcpv6.OptionLQBaseTime)
}

// wantsBaseTime reports whether a LEASEQUERY asks for OPTION_LQ_BASE_TIME. It looks both at the top level of the message and inside OPTION_LQ_QUERY.
// It is used for queries that are refused before they are parsed.
func wantsBaseTime(m dhcpv6.Message) bool {
	if asksBaseTime(m.Options) {
		return true
	}
	value, _ := m.Options.First(dhcpv6.OptionLQQuery)
	lq, err := dhcpv6.ParseLQQuery(value)
	return err == nil && asksBaseTime(lq.Options)
}

// parseRequested reads the OPTION_ORO in inner (the query-options) into q.requested. An OPTION_ORO in message (the top-level options) is only
// checked for errors.
func (q *query) parseRequested(message, inner dhcpv6.Options) *refusal {
	for _, o := range []dhcpv6.Options{message, inner} {
		if o.Count(dhcpv6.OptionORO) > 1 {
			return refuse(dhcpv6.StatusMalformedQuery, "more than one OPTION_ORO")
		}
		if v, ok := o.First(dhcpv6.OptionORO); ok && len(v)%2 != 0 {
			return refuse(dhcpv6.StatusMalformedQuery, "OPTION_ORO has an odd number of octets: %d", len(v))
		}
	}
	v, _ := inner.First(dhcpv6.OptionORO)
	q.requested = appendSortedCodes(q.requested[:0], v)
	return nil
}

// parseSubject reads the address, client-id, relay-id or remote-id that the query looks for. The option with this value must appear exactly once in
// o. A query by link-address needs no such option, but its link-address must not be the unspecified address.
func (q *query) parseSubject(o dhcpv6.Options) *refusal {
	var code dhcpv6.OptionCode
	var name string
	var least, most int
	switch q.kind {
	case dhcpv6.QueryByAddress:
		code, name, least, most = dhcpv6.OptionIAAddr, "OPTION_IAADDR", 24, 65535
	case dhcpv6.QueryByClientID:
		code, name, least, most = dhcpv6.OptionClientID, "OPTION_CLIENTID", 1, maxDUID
	case dhcpv6.QueryByRelayID:
		code, name, least, most = dhcpv6.OptionRelayID, "OPTION_RELAY_ID", 1, maxDUID
	case dhcpv6.QueryByRemoteID:
		code, name, least, most = dhcpv6.OptionRemoteID, "OPTION_REMOTE_ID", 5, 65535
	default:
		if q.link.IsUnspecified() {
			return refuse(dhcpv6.StatusMalformedQuery, "%v needs a link-address other than ::", q.kind)
		}
		return nil
	}
	if n := o.Count(code); n != 1 {
		return refuse(dhcpv6.StatusMalformedQuery, "%v needs one %s, but has %d", q.kind, name, n)
	}
	v, _ := o.First(code)
	if len(v) < least || len(v) > most {
		return refuse(dhcpv6.StatusMalformedQuery, "%s has a wrong length: %d octets", name, len(v))
	}
	if q.kind == dhcpv6.QueryByAddress {
		a, err := dhcpv6.ParseIAAddress(v)
		if err != nil {
			return refuse(dhcpv6.StatusMalformedQuery, "%s is malformed", name)
		}
		q.address = a.Address
		return nil
	}
	q.value = append(q.value[:0], v...)
	return nil
}

// checkVSS refuses a query whose OPTION_VSS names an address space other than the global address space. An answer to such a query would put routes
// into the wrong VPN (RFC 6607 7).
func checkVSS(levels ...dhcpv6.Options) *refusal {
	for _, o := range levels {
		for code, v := range o.All() {
			if code != dhcpv6.OptionVSS {
				continue
			}
			switch x, err := dhcpv6.ParseVSS(v); {
			case err != nil:
				return refuse(dhcpv6.StatusMalformedQuery, "OPTION_VSS is empty")
			case x.Type != dhcpv6.VSSGlobal:
				return refuse(dhcpv6.StatusNotConfigured, "this server has only the global address space")
			}
		}
	}
	return nil
}

// appendSortedCodes decodes the value of an OPTION_ORO, and appends the option codes to dst. The result is sorted and has no duplicates.
func appendSortedCodes(dst []dhcpv6.OptionCode, oro []byte) []dhcpv6.OptionCode {
	for ; len(oro) >= 2; oro = oro[2:] {
		dst = append(dst, dhcpv6.OptionCode(binary.BigEndian.Uint16(oro)))
	}
	slices.Sort(dst)
	return slices.Compact(dst)
}

// parseActive parses an ACTIVELEASEQUERY. A message with OPTION_LQ_QUERY is parsed like a LEASEQUERY. A message without that option asks for all
// clients. A message with OPTION_LQ_END_TIME is refused.
func parseActive(m dhcpv6.Message) (q query, r *refusal) {
	if m.Options.Count(dhcpv6.OptionLQQuery) > 0 {
		r = q.parse(m, TCP)
	} else {
		r = q.parseEverything(m.Options)
	}
	if r == nil && q.span.hasEnd {
		r = refuse(dhcpv6.StatusMalformedQuery, "OPTION_LQ_END_TIME in ACTIVELEASEQUERY")
	}
	return q, r
}

// parseEverything parses an ACTIVELEASEQUERY that has no OPTION_LQ_QUERY. Such a message asks for all clients.
func (q *query) parseEverything(o dhcpv6.Options) *refusal {
	q.link = netip.IPv6Unspecified()
	if r := q.parseRequested(nil, o); r != nil {
		return r
	}
	if r := q.span.parseTimes(o, nil); r != nil {
		return r
	}
	return checkVSS(o)
}
