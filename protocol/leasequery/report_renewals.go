package leasequery

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// renewals reads a client again if one of its leases runs out during the answer. A requestor may read for minutes. By then the lease may have been
// renewed, and the answer's old view would leave it out.
type renewals struct {
	engine   *Engine        // nil if the answer uses only its view
	taken    binding.Time   // the time of the answer's view
	outdated bool           // whether the newest state was needed, and the node was not up to date
	newest   binding.Client // memory for readNewest
}

// begin lets an answer read the newest state, if the engine has one.
func (r *renewals) begin(e *Engine, taken binding.Time) {
	if e.history != nil {
		r.engine, r.taken = e, taken
	}
}

// areNeeded reports whether the answer has lasted so long that renewals matter.
func (r *renewals) areNeeded(now binding.Time) bool {
	return r.engine != nil && now > r.taken+leaseview.FreshFor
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
	runsOutSince := func(e binding.Entry) bool { return isInForce(&e, r.taken) && hasRunOut(&e, f.now) }
	if !slices.ContainsFunc(old, runsOutSince) {
		return nil
	}
	view, ok := r.engine.Newest()
	if !ok {
		r.outdated = true
		return nil
	}
	defer view.Release()
	newest := &r.newest
	if !view.Select(binding.Query{By: binding.ByClientID, Value: c.DUID, Links: []binding.LinkID{c.Link}}).Next(newest) {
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
