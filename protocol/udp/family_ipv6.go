package udp

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

// ipv6 is the family of RFC 5007.
type ipv6 struct {
	*answerer
	batch   *leasequery.Batch
	relays  chain // the answerer's
	checked chain // the reader's
}

// message is the LEASEQUERY without its relays.
func (q *query) message() dhcpv6.Message {
	return dhcpv6.Message{Type: dhcpv6.MessageType(q.octets[q.inner]), TransactionID: dhcpv6.TransactionID(q.octets[q.inner+1 : q.inner+4]),
		Options: dhcpv6.Options(q.octets[q.inner+4 : q.end])}
}

func (a *ipv6) describe(octets []byte) (trial, asks bool) {
	if len(octets) > 0 && dhcpv6.MessageType(octets[0]) == dhcpv6.MessageRelayForward && a.checked.parse(octets, maxHops) == "" {
		octets = octets[a.checked.begin:a.checked.end]
	}
	if len(octets) == 0 || dhcpv6.MessageType(octets[0]) != dhcpv6.MessageLeasequery {
		return false, false
	}
	m, err := dhcpv6.ParseMessage(octets)
	return err == nil && querylog.IsTrial(m), true
}

func (a *ipv6) check(q *query, r *rules) (reason string) {
	if reason := a.unwrap(q, r.config.MaxHops); reason != "" {
		return reason
	}
	message := q.octets[q.inner:q.end]
	if len(message) > 0 && dhcpv6.MessageType(message[0]) != dhcpv6.MessageLeasequery {
		return discardType
	}
	m, err := dhcpv6.ParseMessage(message)
	if err != nil {
		return discardFraming
	}
	q.id = uint32(m.TransactionID[0])<<16 | uint32(m.TransactionID[1])<<8 | uint32(m.TransactionID[2])
	return ""
}

// unwrap finds the query inside the relays' messages in a datagram.
func (a *ipv6) unwrap(q *query, maxHops int) (reason string) {
	if len(q.octets) == 0 || dhcpv6.MessageType(q.octets[0]) != dhcpv6.MessageRelayForward {
		return ""
	}
	if !q.requestor.Relayed {
		return discardRelayed
	}
	reason = a.checked.parse(q.octets, maxHops)
	q.inner, q.end = a.checked.begin, a.checked.end
	return reason
}

func (a *ipv6) open(ctx context.Context, _ []query) error { return a.batch.Open(ctx) }
func (a *ipv6) alone() bool                               { return a.batch.Alone() }
func (a *ipv6) close()                                    { a.batch.Close() }

func (a *ipv6) expect(queries []query) {
	for i := range queries {
		a.batch.Expect(queries[i].message())
	}
}

func (a *ipv6) answer(q *query) {
	begin := len(a.octets)
	r := leasequery.Request{
		Message: q.message(),
		Peer:    netip.AddrPortFrom(q.from.Addr, q.from.Port), Requestor: q.requestor, Over: leasequery.UDP,
	}
	to := datagram.Outgoing{To: q.from, Local: q.local, Interface: q.iface}
	if q.local.IsMulticast() {
		to.Local = a.server.config().Source
	}
	var err error
	if q.inner > 0 {
		err = a.relayed(q, r, &to)
	} else {
		a.octets, err = a.batch.Answer(a.octets, r)
	}
	switch {
	case err != nil:
		a.octets = a.octets[:begin]
		a.discard(q, err)
		return
	case len(a.octets)-begin > maxDatagram:
		a.octets = a.octets[:begin]
		a.server.metrics.discard(discardTooLarge, 1)
		return
	case q.inner > 0:
		a.server.metrics.relayed.Inc()
	default:
		a.server.metrics.direct.Inc()
	}
	a.recordAnswer(q, r.Message)
	to.Octets = a.octets[begin:len(a.octets):len(a.octets)]
	full := false
	if tooLarge(to.Octets) && a.raw != nil && !to.Local.IsUnspecified() && !to.Local.IsMulticast() {
		a.fragments(to)
	} else {
		full = a.out.Add(to)
	}
	a.added(full)
}

// fragments sends an answer over UDP in packets that fit through every link.
func (a *ipv6) fragments(to datagram.Outgoing) {
	a.server.metrics.fragmented.Inc()
	begin := len(a.octets)
	from := netip.AddrPortFrom(to.Local, a.port)
	var size int
	a.octets, size = appendFragments(a.octets, to.Octets, from, netip.AddrPortFrom(to.To.Addr, to.To.Port), rand.Uint32())
	to.To.Port = 0
	for packets := a.octets[begin:]; len(packets) > 0; packets = packets[len(to.Octets):] {
		to.Octets = packets[:min(size, len(packets))]
		if a.raw.Add(to) {
			a.send(a.raw)
		}
	}
}

// relayed answers a query over UDP that came through relays: it puts the answer into as many Relay-reply messages as the
// query came in (RFC 8415 19.3).
func (a *ipv6) relayed(q *query, r leasequery.Request, to *datagram.Outgoing) (err error) {
	if reason := a.relays.parse(q.octets, a.server.config().MaxHops); reason != "" {
		return &leasequery.DiscardError{Reason: reason} // cannot happen: it was checked before
	}
	if !a.relays.fromPort() {
		to.To.Port = a.server.config().RelayPort
	}
	if to.To.Scope == 0 {
		to.Interface = 0 // routes lead to a relay; the interface is only for requestors on the link (RFC 8415 18.3.10)
	}
	begin := len(a.octets)
	a.octets = a.relays.open(a.octets)
	r.Envelope = len(a.octets) - begin
	if s, text := a.relays.vpn(); s != dhcpv6.StatusSuccess {
		a.octets, err = a.batch.Refuse(a.octets, r, s, text)
	} else {
		a.octets, err = a.batch.Answer(a.octets, r)
	}
	if err == nil {
		a.relays.close(a.octets)
	}
	return err
}

// recordAnswer counts the answer that was just made for a query.
func (a *ipv6) recordAnswer(q *query, m dhcpv6.Message) {
	if a.record.log == nil {
		return
	}
	r, end := a.batch.Result(), querylog.Complete
	if r.Status != dhcpv6.StatusSuccess {
		end = querylog.Refused
	}
	if r.Type > dhcpv6.QueryByRemoteID {
		r.Type = 0
	}
	o := a.record.next(q.from.Addr, false, querylog.IsTrial(m), r.Type, end, r.Status)
	o.Reason, o.Leases, o.RelayData, o.Last = r.Text, r.Bindings, r.RelayData, q.arrived
}

// discard counts a query over UDP that gets no answer because package leasequery refused it, and records it if the requestor
// is the cause.
func (a *ipv6) discard(q *query, err error) {
	reason := "leasequery"
	if d, ok := errors.AsType[*leasequery.DiscardError](err); ok {
		reason = d.Reason
	}
	a.server.metrics.discard(reason, 1)
	forAnother := reason == leasequery.DiscardForeignServerID && q.local.IsMulticast() // that server has got it, too
	if a.record.log == nil || reason == leasequery.DiscardNotFresh || forAnother {
		return
	}
	o := a.record.next(q.from.Addr, false, querylog.IsTrial(q.message()), 0, querylog.Refused, dhcpv6.StatusSuccess)
	o.Reason, o.Leases, o.RelayData, o.Last = err.Error(), 0, false, q.arrived
}
