package leasequery4

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// nextPooled makes a.free the next address of the pools that the requestor may see, and reports whether there is one.
func (a *Answer) nextPooled() bool {
	for ; len(a.pools) > 0; a.pools, a.free = a.pools[1:], (netip.Addr{}) {
		p := &a.pools[0]
		if a.free.IsValid() {
			a.free = a.free.Next()
		} else {
			a.free = p.Prefix.Addr()
		}
		if p.Prefix.Contains(a.free) && a.sight.seesLink(p.Link) {
			return true
		}
	}
	return false
}

// freed is how an address has become free.
type freed struct {
	state  dhcpv4.State
	since  binding.Time
	last   binding.Time // the last transaction of its last client; 0 if none is kept
	holder uint16       // as in proof.Judge
}

// appendFree appends DHCPLEASEUNASSIGNED for an address of a pool, if it has no lease in the view. In a query for a span of time it must
// have become free then. If the span begins before the oldest end that is kept, it may have: otherwise a requestor would miss a release.
func (a *Answer) appendFree(dst []byte, address netip.Addr) []byte {
	f, change, inSpan := freed{state: dhcpv4.StateAvailable, since: a.now}, uint64(0), false
	selection, c := byAddress(address), &a.lookup.Client
	selection.Ended = true
	for a.lookup.Begin(a.view, selection); a.lookup.Next(); {
		for i := range c.Entries {
			switch e := &c.Entries[i]; {
			case e.Prefix.Addr() != address:
			case inForce(e, a.began), a.began < e.OtherExpiry:
				return dst
			case e.Change >= change && e.State != binding.Moved:
				f.state, f.since, f.last = stateAfter(e), e.Changed, e.LastTransaction
				change, inSpan = e.Change, a.span.has(e)
				if e.State == binding.Active {
					f.holder = e.Source
				}
				if f.state == dhcpv4.StateExpired {
					f.since, _ = binding.Expiry(e.Valid, e.LastTransaction)
				}
			}
		}
	}
	if change > 0 && !inSpan || change == 0 && !a.span.forgotten(a.view) {
		return dst
	}
	return a.appendUnassigned(dst, address, f)
}

// stateAfter returns the state of an address whose newest entry is not in force.
func stateAfter(e *binding.Entry) dhcpv4.State {
	switch e.State {
	case binding.Active, binding.Expired:
		return dhcpv4.StateExpired
	case binding.Released:
		return dhcpv4.StateReleased
	case binding.Declined:
		return dhcpv4.StateAbandoned
	case binding.Deleted, binding.Swept:
		return dhcpv4.StateReset
	}
	return dhcpv4.StateAvailable
}

// appendUnassigned appends DHCPLEASEUNASSIGNED, unless the address is in doubt, or the newest state has a lease of it.
func (a *Answer) appendUnassigned(dst []byte, address netip.Addr, f freed) []byte {
	// An address in doubt can simply be skipped here. lastDoubt finds the same doubt, and reports it at the end of the answer.
	if vacancy, _ := a.view.JudgeAddress(a.proof, address, f.holder, a.began); vacancy != binding.Free {
		return dst
	}
	if a.late || a.newest != nil {
		now := a.engine.State().Now()
		if !a.takeNewest() || findHolder(&a.lookup, a.newest, address, now) != nil || !a.sight.seesFree(address) {
			return dst
		}
	}
	h := a.query.header
	h.ClientAddress = address
	dst, a.server = begin(dst, &h, dhcpv4.MessageLeaseUnassigned, a.server), netip.Addr{}
	if f.last != 0 && a.query.asked.has(dhcpv4.OptionLastTransaction) {
		dst = a.query.appendSeconds(dst, dhcpv4.OptionLastTransaction, leaseview.SecondsSince(f.last, a.now))
	}
	return dhcpv4.AppendEnd(a.appendState(dst, f.state, f.since))
}
