package leasequery

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// renewals reads a client again if one of its leases runs out during the answer. A requestor may read for minutes. By then the lease may have been
// renewed, and the answer's old view would leave it out.
type renewals struct {
	engine   *Engine // nil if the answer uses only its view
	outdated bool    // whether the newest state was needed, and the node was not up to date
}

// renewClient replaces the entries of a client by its newest ones, if a lease has run out.
func (r *renewals) renewClient(f *filter, c *binding.Client) {
	if newest := r.readNewest(f, c, c.Entries); newest != nil {
		c.Entries = append(c.Entries[:0], newest...)
	}
}

// renewParts renews the current part of a client and the later parts, if a lease in the current part has run out. It divides them again, because a
// renewal may have come through another relay.
func (r *renewals) renewParts(f *filter, p *parts) {
	newest := r.readNewest(f, p.client, p.entries)
	if newest == nil {
		return
	}
	p.divideRest(func(e *binding.Entry) bool {
		if i := f.findInForce(newest, e); i >= 0 {
			*e = newest[i]
		} else {
			e.GraceUntil = 0 // it has ended
		}
		return f.isInForce(e)
	})
}

// readNewest returns the client's entries in the node's newest state, if one of the old entries has run out since the view was taken. Otherwise,
// or if the client is gone, it returns nil.
func (r *renewals) readNewest(f *filter, c *binding.Client, old []binding.Entry) []binding.Entry {
	if r.engine == nil || r.engine.history == nil {
		return nil
	}
	taken := f.view.Clock()
	runsOutSince := func(e binding.Entry) bool { return isInForce(&e, taken) && hasRunOut(&e, f.now) }
	if f.now <= taken+leaseview.FreshFor || !slices.ContainsFunc(old, runsOutSince) {
		return nil
	}
	view, ok := r.engine.Newest()
	if !ok {
		r.outdated = true
		return nil
	}
	defer view.Release()
	var newest binding.Client
	if !view.Select(binding.Query{By: binding.ByClientID, Value: c.DUID, Links: []binding.LinkID{c.Link}}).Next(&newest) {
		for i := range old { // they have ended or moved, and must not count as overdue
			old[i].GraceUntil = 0
		}
		return nil
	}
	for i := range newest.Entries { // they point into the view, which is released
		e := &newest.Entries[i]
		e.Chain, e.Options = slices.Clone(e.Chain), slices.Clone(e.Options)
	}
	return newest.Entries
}
