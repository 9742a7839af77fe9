package udp

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// recorder writes to the log of queries for one goroutine. Datagrams in a row that end in the same way are written together.
type recorder struct {
	log  *querylog.Log
	from querylog.From
	run  querylog.Outcome // Count is 0 when there is none
}

// next returns the outcome in which one more datagram is counted. The caller fills in the rest.
func (r *recorder) next(from netip.Addr, stranger, trial bool, by dhcpv6.QueryType, end querylog.End, status dhcpv6.Status) *querylog.Outcome {
	o := &r.run
	if o.Count == 0 || r.from.Address != from || r.from.Stranger != stranger || o.Trial != trial || o.Type != by || o.End != end || o.Status != status {
		r.flush()
		r.from = querylog.From{Address: from, Stranger: stranger}
		o.Kind, o.Trial, o.Type, o.End, o.Status = querylog.UDP, trial, by, end, status
	}
	o.Count++
	return o
}

func (r *recorder) flush() {
	if r.run.Count > 0 {
		r.log.Add(r.from, &r.run)
		r.run.Count = 0
	}
}

// recordAnswer counts the answer that was just made for a query.
func (a *answerer) recordAnswer(q *query, m dhcpv6.Message) {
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

// recordDropped counts a datagram that gets no answer, if it is a query and the reason is one that an operator can change.
func (w *worker) recordDropped(q *query, reason string, now time.Time) {
	end, text := querylog.Refused, ""
	switch reason {
	case discardStranger:
		text = "this requestor is not in the server's configuration"
	case discardRelayed:
		text = "its stanza does not allow relayed queries"
	case discardRate:
		end, text = querylog.Limited, "the requestor sends more than udp.rate queries a second"
	}
	if text == "" || w.record.log == nil || !w.asks(q.octets) {
		return
	}
	m, err := dhcpv6.ParseMessage(q.octets)
	o := w.record.next(q.from.Addr, reason == discardStranger, err == nil && querylog.IsTrial(m), 0, end, dhcpv6.StatusSuccess)
	o.Reason, o.Last = text, now
}
