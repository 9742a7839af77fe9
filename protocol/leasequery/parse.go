package leasequery

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// query is what a LEASEQUERY asks for, copied out of the message.
type query struct {
	kind      dhcpv6.QueryType
	link      netip.Addr
	address   netip.Addr          // QueryByAddress
	value     []byte              // QueryByClientID, QueryByRelayID, QueryByRemoteID
	requested []dhcpv6.OptionCode // by the option request option inside OPTION_LQ_QUERY; sorted
	baseTime  bool                // whether OPTION_LQ_BASE_TIME was asked for
	span      span                // of the times of change that are asked for
}

// asks reports whether the leasequery asks for an option, by naming its code in OPTION_ORO.
func (q *query) asks(c dhcpv6.OptionCode) bool {
	_, asked := slices.BinarySearch(q.requested, c)
	return asked
}

// parse reads a LEASEQUERY into q, and reuses the memory of q. If the query is wrong, it returns a refusal. q.baseTime is set even then, because
// the refusal needs it.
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

// asksBaseTime reports whether a well-formed option request option names OPTION_LQ_BASE_TIME (RFC 7653 6.3.1).
func asksBaseTime(o dhcpv6.Options) bool {
	v, ok := o.First(dhcpv6.OptionORO)
	return ok && len(v)%2 == 0 && dhcpv6.ORO(v).Has(dhcpv6.OptionLQBaseTime)
}

// wantsBaseTime reports whether a LEASEQUERY that is refused before it is parsed asks for OPTION_LQ_BASE_TIME, in the message itself or
// inside OPTION_LQ_QUERY.
func wantsBaseTime(m dhcpv6.Message) bool {
	if asksBaseTime(m.Options) {
		return true
	}
	value, _ := m.Options.First(dhcpv6.OptionLQQuery)
	lq, err := dhcpv6.ParseLQQuery(value)
	return err == nil && asksBaseTime(lq.Options)
}

// parseRequested reads the option request option of the query, and checks that of the message.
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

// parseSubject reads what the query looks for: exactly one option of the kind that its type needs.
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

// checkVSS refuses a query for any address space except the global one: the answer would put routes into the wrong VPN (RFC 6607 7).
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

// appendSortedCodes appends the option codes in the value of an OPTION_ORO, sorted, and each only once.
func appendSortedCodes(dst []dhcpv6.OptionCode, oro []byte) []dhcpv6.OptionCode {
	for ; len(oro) >= 2; oro = oro[2:] {
		dst = append(dst, dhcpv6.OptionCode(binary.BigEndian.Uint16(oro)))
	}
	slices.Sort(dst)
	return slices.Compact(dst)
}

// parseActive reads an ACTIVELEASEQUERY. It is like a LEASEQUERY, or has no OPTION_LQ_QUERY, and then asks for everything.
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

// parseEverything reads an ACTIVELEASEQUERY without OPTION_LQ_QUERY.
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
