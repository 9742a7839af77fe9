package level14

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// Option 82 shows where a customer is connected, but many reports of a lease lack it: a unicast renewal bypasses the relay, and the
// failover partner of an ISC dhcpd never receives it. So while a client keeps its address, the store keeps the option until a report has a
// newer one. The order in which the reports arrive does not matter.

// keepOption82 copies option 82 from old to the reported lease e, if e has none. old is the stored entry of the same address and client. It
// must be active, or have expired only because its renewal was reported late. The new options are valid until the next call.
func (r *Rules) keepOption82(duid []byte, e, old *record.Entry) {
	if old.Ended() && old.State != binding.Expired || !old.LastsUntil(e.LastTransaction) {
		return
	}
	l := record.Lease4(duid, e.Options)
	if len(l.RelayAgentInfo) > 0 {
		return
	}
	l.RelayAgentInfo = record.Lease4(nil, old.Options).RelayAgentInfo
	if len(l.RelayAgentInfo) == 0 {
		return
	}
	r.options = l.AppendOptions(r.options[:0])
	e.Options = r.options
	if old.HasOlderOption82() || !sameTransaction(old, e) {
		e.Preferred = old.Option82Time()
	}
}

// hasOwnOption82 reports whether a lease has got option 82 in its last transaction.
func hasOwnOption82(e *record.Entry) bool {
	return e.IPv4() && !e.HasOlderOption82() && len(record.Lease4(nil, e.Options).RelayAgentInfo) > 0
}

// supplyOption82 copies option 82 from the report e to the stored lease k, if k has none or an older one. e reports the same lease, but has lost
// against k, so its other fields are not used.
func (r *Rules) supplyOption82(by *source.Reporter, k *table.Stored, e *record.Entry) rules.Outcome {
	at := k.Key()
	old, ok := r.Table.Get(at) // read the lease again, because its claims may have changed since k was read
	l, info := record.Lease4(k.DUID, old.Options), record.Lease4(nil, e.Options).RelayAgentInfo
	switch {
	case !ok || len(info) == 0 || e.HasOlderOption82() || !e.LastsUntil(old.LastTransaction):
		return rules.Ignored
	case len(l.RelayAgentInfo) > 0 && (!old.HasOlderOption82() || e.Option82Time() < old.Option82Time()):
		return rules.Ignored
	case bytes.Equal(info, l.RelayAgentInfo):
		r.Table.Edit(at, func(x *record.Entry) { x.Preferred = e.Option82Time() })
		return rules.Ignored
	}
	next := old
	l.RelayAgentInfo = info
	next.Options, next.Preferred, next.Change = l.AppendOptions(nil), e.Option82Time(), r.Table.NextChange(k.Place, r.Clock)
	if wasListedWithoutAge(by, &old) && rules.IsNear(old.LastTransaction, r.Clock, record.AgeSlack) {
		next.LastTransaction = record.ChangeTime(next.Change) // it still has no age
	}
	r.EmitChange(by, k.Place, k.DUID, &old, &next)
	r.ReplaceVersion(k.Place, k.DUID, old, &next)
	return rules.Changed
}
