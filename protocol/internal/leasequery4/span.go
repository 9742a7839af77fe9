package leasequery4

import (
	"math"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
)

// span is the times of change that a query over TCP asks for (RFC 6926 6.2.5, 6.2.6), both ends included.
type span struct{ from, to binding.Time }

func parseSpan(o *dhcpv4.Options) (s span, _ Refusal) {
	start, hasStart := o.Uint32(dhcpv4.OptionQueryStartTime)
	end, hasEnd := o.Uint32(dhcpv4.OptionQueryEndTime)
	if hasStart != o.Has(dhcpv4.OptionQueryStartTime) || hasEnd != o.Has(dhcpv4.OptionQueryEndTime) {
		return s, malformed("query-start-time and query-end-time must have four octets, and come once")
	}
	if !hasEnd {
		end = math.MaxUint32
	}
	if start > end {
		return s, malformed("query-start-time is after query-end-time")
	}
	return span{binding.Time(start) * 1000, binding.Time(end)*1000 + 999}, Refusal{}
}

// has reports whether an entry has changed in the span: at its server, or in the cluster. A requestor that asks for everything since its last
// base-time needs the second, because a change may reach the cluster late.
func (s span) has(e *binding.Entry) bool {
	return s.contains(binding.ChangeTime(e.Change)) || s.contains(e.LastTransaction)
}

func (s span) contains(t binding.Time) bool { return s.from <= t && t <= s.to }

// forgotten reports whether leases may have ended in the span that the view no longer has.
func (s span) forgotten(h binding.History) bool {
	return s.from == 0 || s.from < h.HistorySince()
}
