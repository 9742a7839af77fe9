package bulk

import (
	"net/netip"
	"strings"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// reporter is an answer that knows what it has said: *leasequery.Answer and *leasequery.Subscription.
type reporter interface{ Result() leasequery.Result }

var (
	_ reporter = (*leasequery.Answer)(nil)
	_ reporter = (*leasequery.Subscription)(nil)
	_ reporter = counted{}
)

// note keeps what q asks for, and who asks, until it ends. Only the receiver may call it.
func (c *conn) note(q *query, m message) {
	if c.server.config().Queries == nil || !m.isQuery() {
		return
	}
	q.from, q.outcome.Query = c.from(), c.server.family.describe(m)
	q.outcome.Value = append(q.value[:0], q.outcome.Value...)
}

// from returns who asks on the TCP connection. Only the receiver may call it.
func (c *conn) from() querylog.From {
	return querylog.From{Address: c.peer.Addr(), Names: c.names, Stranger: c.entry == nil || c.barred, NotBefore: c.validity[0], NotAfter: c.validity[1]}
}

// record writes how q has ended to the log of queries. sent says whether the kernel has its last message; if not, why is the reason.
func (c *conn) record(q *query, now time.Time, sent bool, why reason) {
	log, o := c.server.config().Queries, &q.outcome
	log.Unsubscribed(q.progress)
	if o.Kind == 0 || q.answer == nil {
		return
	}
	if a, ok := q.answer.(reporter); ok {
		r := a.Result()
		o.Status, o.Reason, o.Leases, o.RelayData = r.Status, r.Text, r.Bindings, r.RelayData
	}
	switch {
	case o.End != 0:
	case o.Status == dhcpv6.StatusQueryTerminated, o.Status == dhcpv6.StatusUnspecFail:
		o.End = querylog.CutOff
	case o.Status != dhcpv6.StatusSuccess:
		o.End = querylog.Refused
	case why == endStalled:
		o.End, o.Reason = querylog.CutOff, c.delivery.withArrival(errStalled.Error(), q)
	case !sent, o.Kind == querylog.Subscription:
		o.End, o.Reason = querylog.CutOff, c.delivery.withArrival("the requestor closed the connection, or it broke", q)
	case q.partial: // a partial answer is logged as cut off, even if its status was Success
		o.End = querylog.CutOff
	default:
		o.End = querylog.Complete
	}
	o.Last, o.Took = now, now.Sub(q.arrived)
	if o.End == querylog.Complete || q.partial && sent { // the socket stays open until the leases have arrived
		c.recordOnArrival(q, now)
		return
	}
	log.Add(q.from, o)
}

// refusedWith notes for the log of queries that q gets nothing but a status.
func (q *query) refusedWith(status dhcpv6.Status, text string) {
	q.outcome.Status, q.outcome.Reason = status, text
}

// recordConnection writes to the log of queries that a connection has ended before a query was read.
func (s *Server) recordConnection(from querylog.From, end querylog.End, reason string) {
	const maxReason = 200 // octets: the error of a handshake may quote the requestor
	if len(reason) > maxReason {
		reason = strings.Clone(reason[:maxReason])
	}
	s.config().Queries.Add(from, &querylog.Outcome{Kind: querylog.Connection, IPv4: s.ipv4, End: end, Reason: reason, Last: time.Now()})
}

// recordTurnedAway writes to the log of queries that a connection was not admitted. The log of a server that stops has no
// reader any more.
func (s *Server) recordTurnedAway(a netip.Addr, names []string, why string) {
	from := querylog.From{Address: a, Names: names}
	switch why {
	case refusedStarting: // readers of the log judge the address when the node has its policy
		s.recordConnection(from, querylog.CutOff, "the node was starting, and had no leases yet")
	case refusedLimit:
		s.recordConnection(from, querylog.Limited, "the node has bulk.max_connections connections")
	case refusedRequestor:
		s.recordConnection(from, querylog.Limited, "the requestor has bulk.max_connections_per_requestor connections")
	case refusedStranger, refusedStrangers:
		from.Stranger = true
		s.recordConnection(from, querylog.Refused, notAllowed)
	}
}

// recordProgress writes to the log of queries how far the subscription has come, after the kernel has taken its messages. While
// they are stuck there, it is delayed.
func (f *following) recordProgress(stuck bool) {
	if a, ok := f.subscription.(reporter); ok && f.query.progress != nil {
		r := a.Result()
		f.query.progress.Sent(r.Bindings, r.DataMissing, f.subscription.Waiting() && !stuck)
	}
}
