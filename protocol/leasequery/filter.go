package leasequery

import (
	"net/netip"
	"sort"

	"github.com/leasehold/leasehold/fsm/binding"
)

// filter answers three questions about one binding: is it in force, may the requestor see it, and does it match the query?
type filter struct {
	view       binding.View
	now        binding.Time // the time for which isInForce checks a binding
	restrictor restrictor
	sought     binding.Query
	address    netip.Addr // the address that a query by address asks for
}

func (f *filter) isInForce(e *binding.Entry) bool { return isInForce(e, f.now) }

// permits reports whether the requestor may see a binding on the link.
func (f *filter) permits(link binding.LinkID, e *binding.Entry) bool {
	return !f.restrictor.applies || f.restrictor.permits(f.view, link, e)
}

// matches reports whether a binding of a selected client has the address, relay-id or remote-id that the query names. In a query by client-id or
// by link-address, all bindings of the client match.
func (f *filter) matches(e *binding.Entry) bool {
	switch f.sought.By {
	case binding.ByAddress:
		if !f.sought.Key.Prefix.IsValid() { // a subscription gets every prefix that contains the address
			return e.Prefix.Contains(f.address)
		}
		return keyOf(e) == f.sought.Key
	case binding.ByRelayID:
		return e.Chain.HasRelayID(f.sought.Value)
	case binding.ByRemoteID:
		return e.Chain.HasRemoteID(f.sought.Value)
	}
	return true
}

// matchesSubscription reports whether a binding would match a subscription with the same query.
func (f *filter) matchesSubscription(e *binding.Entry) bool {
	if f.sought.By == binding.ByAddress {
		return e.Prefix.Contains(f.address)
	}
	return f.matches(e)
}

// isByRelay reports whether the query selects clients by their relay chains.
func (f *filter) isByRelay() bool {
	return f.sought.By == binding.ByRelayID || f.sought.By == binding.ByRemoteID
}

// keepPermitted removes from a client all entries that the requestor may not see.
func (f *filter) keepPermitted(c *binding.Client) {
	if !f.restrictor.applies {
		return
	}
	f.restrictor.forgetChain()
	kept := c.Entries[:0]
	for i := range c.Entries {
		if f.permits(c.Link, &c.Entries[i]) {
			kept = append(kept, c.Entries[i])
		}
	}
	c.Entries = kept
}

// findMatch returns the client's newest binding that is in force, matches the query, and is visible to the requestor. It returns nil if there is no
// such binding. isHidden is true if a binding was skipped only because the requestor may not see it.
func (f *filter) findMatch(c *binding.Client) (newest *binding.Entry, isHidden bool) {
	f.restrictor.forgetChain()
	for i := range c.Entries {
		switch e := &c.Entries[i]; {
		case !f.matches(e) || !f.isInForce(e):
		case f.permits(c.Link, e):
			newest = pickNewer(newest, e)
		default:
			isHidden = true
		}
	}
	return newest, isHidden
}

// findInForce searches the entries of one client for a binding in force with the same address or prefix as sought. It returns the index, or -1.
func (f *filter) findInForce(entries []binding.Entry, sought *binding.Entry) int {
	from, to := binding.NA, binding.TA // an address may have become temporary, or ceased to be
	if sought.Kind == binding.PD {
		from, to = binding.PD, binding.PD
	}
	for kind := from; kind <= to; kind++ {
		key := sortKey{kind, sought.Prefix}
		i := sort.Search(len(entries), func(i int) bool { return key.compare(&entries[i]) <= 0 })
		if i < len(entries) && haveSameKey(&entries[i], sought) && f.isInForce(&entries[i]) {
			return i
		}
	}
	return -1
}
