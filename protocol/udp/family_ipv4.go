package udp

import (
	"context"
	"hash/crc32"
	"net/netip"

	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/internal/leasequery4"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

// draftAdvice is for the operator of a requestor that sends message type 13, as ARRIS C4 and Motorola BSR do by default. Cisco's line
// was not checked against a device (docs/vendors.md).
const draftAdvice = "it uses a draft of DHCPv4 leasequery; on an ARRIS CMTS set: cable source-verify leasequery version rfc-4388; " +
	"on Cisco IOS try: ip dhcp compatibility lease-query client standard"

// ipv4 is the family of RFC 4388.
type ipv4 struct {
	*answerer
	engine   *leasequery.Engine
	batch    *leasequery4.Batch
	answered dhcpv4.Message // the answerer's
	checked  dhcpv4.Message // the reader's
	own      ownAddresses   // the reader's
}

func (a *ipv4) describe(octets []byte) (trial, asks bool) {
	m := &a.checked
	asks = m.Parse(octets) == nil && m.Op == dhcpv4.BootRequest && (m.Type == dhcpv4.MessageLeasequery || m.Type == dhcpv4.MessageLeaseActive)
	return asks && leasequery4.IsTrial(m), asks
}

func (a *ipv4) check(q *query, r *rules) (reason string) {
	m := &a.checked
	switch {
	case m.Parse(q.octets) != nil:
		return discardFraming
	case m.Op == dhcpv4.BootRequest && m.Type == dhcpv4.MessageLeaseActive:
		a.server.drafts.Asked(q.from.Addr)
		return discardDraft
	case m.Op != dhcpv4.BootRequest || m.Type != dhcpv4.MessageLeasequery:
		return discardType
	case !m.RelayAddress.IsValid(): // RFC 4388 6.4.3
		return discardNoGiaddr
	case m.RelayAddress == q.from.Addr:
	case a.mayGoTo(m.RelayAddress, q, r.policy):
		q.giaddr = m.RelayAddress
	default:
		a.server.giaddrs.Asked(m.RelayAddress)
		return discardGiaddr
	}
	q.id = crc32.ChecksumIEEE(q.octets) // not the xid: a requestor matches answers by their addresses, and may use one xid for all
	return ""
}

// mayGoTo reports whether the answer to q may go to an address other than its source. Otherwise one requestor could send answers
// to a third party, or to a program on this machine.
func (a *ipv4) mayGoTo(giaddr netip.Addr, q *query, policy *leasequery.Policy) bool {
	if stanza, _ := policy.Lookup(giaddr); stanza != q.requestor && !policy.SameRelay(giaddr, q.from.Addr) {
		return false
	}
	if giaddr.IsLoopback() {
		return q.from.Addr.IsLoopback()
	}
	return (giaddr.IsGlobalUnicast() || giaddr.IsLinkLocalUnicast()) && (!a.own.has(giaddr, q.arrived) || a.own.has(q.from.Addr, q.arrived))
}

func (a *ipv4) open(ctx context.Context, queries []query) error {
	if a.proves {
		a.prove(ctx, queries)
	}
	return a.batch.Open(ctx)
}

// prove asks the agents for a look. A slow agent may take less than half of Config.Hold, so that the next queries, which wait for this round
// and for their own, still get their answers.
func (a *ipv4) prove(ctx context.Context, queries []query) {
	keys := make([]proof.Key, len(queries))
	for i := range queries {
		_ = a.answered.Parse(queries[i].octets) // check has read it before
		keys[i] = a.batch.Key(&a.answered)
	}
	if err := a.batch.Prove(ctx, keys, a.server.config().Hold*2/5); err != nil {
		a.server.log.Debug("cannot prove that there is no lease; dropping the queries that need it", "error", err)
	}
}

func (a *ipv4) alone() bool { return a.batch.Alone() }
func (a *ipv4) close()      { a.batch.Close() }

func (a *ipv4) expect([]query) {}

func (a *ipv4) answer(q *query) {
	if !a.answerQuery(q) {
		a.unproven.offer(*q)
	}
}

// answerQuery answers one query, to its giaddr (RFC 4388 6.4.3), or counts why it gets no answer. It returns false if the query needs a proof
// first.
func (a *ipv4) answerQuery(q *query) bool {
	m, begin := &a.answered, len(a.octets)
	_ = m.Parse(q.octets) // check has read it before
	var r leasequery4.Result
	a.octets, r = a.batch.Answer(a.octets, leasequery4.Request{Message: m, Server: a.engine.ServerIDIPv4(q.local), Requestor: q.requestor})
	if r.Unproven {
		return false
	}
	a.recordResult(q, &r)
	if r.Answer == 0 {
		a.server.metrics.discard(r.Refusal.Reason, 1)
		return true
	}
	a.server.metrics.direct.Inc()
	a.server.metrics.answersIPv4[r.Type][r.Answer-dhcpv4.MessageLeaseUnassigned].Inc()
	to := datagram.Endpoint{Addr: m.RelayAddress, Port: a.server.config().RelayPort}
	if r.ToSource && to.Addr == q.from.Addr { // the port says nothing about another address (RFC 8357 5.1)
		to.Port = q.from.Port
	}
	a.added(a.out.Add(datagram.Outgoing{Octets: a.octets[begin:len(a.octets):len(a.octets)], To: to, Local: q.local}))
	return true
}

// recordResult writes to the log of queries what became of one. That this node is not up to date says nothing about the requestor.
func (a *ipv4) recordResult(q *query, r *leasequery4.Result) {
	end := querylog.Refused
	switch reason := r.Refusal.Reason; {
	case a.record.log == nil, reason == leasequery.DiscardNotFresh:
		return
	case reason == "":
		end = querylog.Complete
	case reason == leasequery4.ReasonInDoubt:
		end = querylog.Unanswered
	}
	o := a.record.next(q.from.Addr, false, leasequery4.IsTrial(&a.answered), r.Type, end, dhcpv6.StatusSuccess)
	o.Reason, o.Leases, o.RelayData, o.Last = r.Refusal.Text, uint64(r.Leases), r.RelayData, q.arrived
}
