package leasequery

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// renewals finds leases that were renewed while an answer is being sent. A requestor may take minutes to read an answer. During that time, a lease
// may expire in the answer's old view, although the client has renewed it. The answer would then leave the lease out. So a client with an expired
// lease is read again from the newest state.
type renewals struct {
	engine   *Engine        // nil if the answer uses only its view
	taken    binding.Time   // the time of the answer's view
	outdated bool           // whether the newest state was needed, and the node was not up to date
	newest   binding.Client // memory for readNewest
}

// begin enables the check for renewals. The parameter taken is the cluster time of the answer's view.
func (r *renewals) begin(e *Engine, taken binding.Time) { r.engine, r.taken = e, taken }

// areNeeded reports whether the answer's view is so old that expired leases must be checked for renewals.
func (r *renewals) areNeeded(now binding.Time) bool {
	return r.engine != nil && now > r.taken+leaseview.FreshFor
}

// renewClient replaces c.Entries by the client's entries in the newest state. It does so only if one of the client's leases has expired since the
// view was taken.
func (r *renewals) renewClient(f *filter, c *binding.Client) {
	if newest := r.readNewest(f, c, c.Entries); newest != nil {
		c.Entries = append(c.Entries[:0], newest...)
	}
}

// renewParts updates the client's current part and later parts from the newest state. It does so only if a lease in the current part has expired.
// The entries are then divided into parts again, because a renewal may have come through another relay.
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

// readNewest returns the client's entries in the node's newest state. It returns nil if no entry in old has expired since the view was taken, or if
// the client no longer exists. If the node is not up to date, it sets r.outdated and returns nil.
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
