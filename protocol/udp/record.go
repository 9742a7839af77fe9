package udp

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/internal/wording"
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
		o.IPv4 = from.Is4()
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

// recordDropped counts a datagram that gets no answer, if it is a query and the reason is one that an operator can change.
func (w *worker) recordDropped(q *query, reason string, now time.Time) {
	end, text := querylog.Refused, ""
	switch reason {
	case discardStranger:
		text = wording.UnknownRequestor
	case discardRelayed:
		text = "its stanza does not allow relayed queries"
	case discardFraming:
		text = "its message has malformed options"
	case discardHops:
		text = "the query came through more relays than udp.max_hops allows"
	case discardDraft:
		text = draftAdvice
	case discardNoGiaddr:
		text = "the query has no giaddr, which is where the answer goes"
	case discardGiaddr:
		text = "the query's giaddr, where the answer goes, is the node's own, or not in the sender's relay or stanza of the policy; the node's log names it"
	case discardRate:
		end, text = querylog.Limited, "the requestor sends more queries than its rate allows"
		if q.giaddr.IsValid() {
			text = "the requestor sends more queries than its rate allows, or that many name its giaddr"
		}
	}
	if text == "" || w.record.log == nil {
		return
	}
	if trial, asks := w.family.describe(q.octets); asks {
		o := w.record.next(q.from.Addr, reason == discardStranger, trial, 0, end, dhcpv6.StatusSuccess)
		o.Reason, o.Last = text, now
	}
}
