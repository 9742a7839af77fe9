package leasequery

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// freshFor is how long, in milliseconds, an answer only uses its view. Nearly all answers are complete by then.
const freshFor = 1000

// readRenewed replaces the current client of a bulk answer by its newest state, if one of its leases has run out since the view was taken.
// A requestor may take minutes to read an answer, or another answer before it on the connection. By then the lease may have been renewed,
// and the old view would leave it out. For a span of time see refresh.
func (a *Answer) readRenewed() {
	if c := &a.current.client; a.readNewest(c.Entries) {
		c.Entries = append(c.Entries[:0], a.other.Entries...)
	}
}

// renewParts does the same when the next part of the client has been selected, for this part and those behind it. A lease may have been renewed
// through another relay, so they are divided again.
func (a *Answer) renewParts() {
	p := &a.current
	if !a.readNewest(p.entries) {
		return
	}
	left := p.order[:0]
	for _, i := range p.order[p.next-len(p.entries):] {
		e := &p.client.Entries[i]
		if now := a.holds(a.other.Entries, e); now >= 0 {
			*e = a.other.Entries[now]
		} else {
			e.GraceUntil = 0 // it has ended
		}
		if a.inForce(e) {
			left = append(left, i)
		}
	}
	p.order, p.next = left, 0
	p.sort()
	a.nextPart()
}

// readNewest reads the newest state of the answer's current client into a.other, if one of the entries has run out since the view was taken.
func (a *Answer) readNewest(entries []binding.Entry) bool {
	if a.base || a.span != nil || a.over != TCP || a.now <= a.view.Clock()+freshFor {
		return false
	}
	if a.alone != nil { // there is nothing newer, and its leases do not run out
		return false
	}
	c := &a.current.client
	h := a.engine.history
	if h == nil || !a.ranOut(entries) {
		return false
	}
	if a.outdated = a.engine.stale(h, false); a.outdated {
		return false
	}
	v := h.Latest()
	defer v.Release()
	if !v.Select(binding.Query{By: binding.ByClientID, Value: c.DUID, Links: []binding.LinkID{c.Link}}).Next(&a.other) {
		for i := range entries { // they have ended or moved, and must not count as overdue
			entries[i].GraceUntil = 0
		}
		return false
	}
	for i := range a.other.Entries { // copied, because they point into the view, which is released
		e := &a.other.Entries[i]
		e.Chain, e.Options = slices.Clone(e.Chain), slices.Clone(e.Options)
	}
	return true
}

// terminate ends the answer of a node that is cut off from the cluster. Without the lease that has run out it would look complete.
func (a *Answer) terminate(dst []byte) ([]byte, bool, error) {
	dst, err := a.Abort(dst, dhcpv6.StatusQueryTerminated, "this server is not up to date; ask another")
	return dst, false, err
}

// ranOut reports whether one of the bindings was in force in the answer's view, and its lifetime has run out since.
func (a *Answer) ranOut(entries []binding.Entry) bool {
	for i := range entries {
		e := &entries[i]
		if lasts(e, a.view.Clock()) && binding.Remaining(e.Valid, e.LastTransaction, a.now) == 0 {
			return true
		}
	}
	return false
}

// refresh reads again what is to be sent about a span of time and has run out since the answer's view. It comes last: only the view says what
// each of the two walks sends, so nothing gets lost between them. refresh returns false when nothing is left to send.
func (a *Answer) refresh() bool {
	p := &a.current
	ranOut := func(i int) bool {
		e := &p.entries[i]
		return e.State == binding.Active && binding.Remaining(e.Valid, e.LastTransaction, a.now) == 0
	}
	h := a.engine.history
	if h == nil || p.exit || !slices.ContainsFunc(p.shown, ranOut) {
		return true
	}
	if a.outdated = a.engine.stale(h, false); a.outdated {
		return false
	}
	v := h.Latest()
	defer v.Release()
	p.shown = slices.DeleteFunc(p.shown, func(i int) bool { return ranOut(i) && !a.renew(v, &p.entries[i]) })
	return len(p.shown) > 0
}

// renew gives a binding that has run out its lifetimes in the newest state. If nobody has its address or prefix there, it is sent with
// lifetimes of 0. renew returns false when another client has it, or the client is no longer behind the relay that the query or the message
// names.
func (a *Answer) renew(newest binding.View, e *binding.Entry) bool {
	o := &a.other
	key := binding.Key{Prefix: e.Prefix, Delegated: e.Kind == binding.PD}
	if !newest.Select(binding.Query{By: binding.ByAddress, Key: key, Only: true}).Next(o) {
		e.GraceUntil = 0
		return true
	}
	i := slices.IndexFunc(o.Entries, func(x binding.Entry) bool { return x.State == binding.Active && sameKey(&x, e) })
	if i < 0 || string(o.DUID) != string(a.current.client.DUID) || a.matches(e) && !a.matches(&o.Entries[i]) ||
		a.relayData && string(o.Entries[i].Chain) != string(e.Chain) {
		return false
	}
	now := &o.Entries[i]
	e.LastTransaction, e.Preferred, e.Valid, e.GraceUntil, e.Extended = now.LastTransaction, now.Preferred, now.Valid, now.GraceUntil, now.Extended
	a.current.newest = max(a.current.newest, e.LastTransaction)
	return true
}
