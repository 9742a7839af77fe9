package serving

import (
	"context"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/wording"
)

// aloneView is a partial.View. The node hears of no renewals, so its cursors show leases as overdue instead of letting them run out.
type aloneView struct {
	*store.View
	gate   *Gate
	now    binding.Time // at the instant taken
	taken  time.Time
	status partial.Status
	recent bool
}

func (v *aloneView) Now() binding.Time { return v.now.Add(time.Since(v.taken)) }

func (v *aloneView) Recent() bool { return v.recent }

func (v *aloneView) CatchUp(ctx context.Context, patience time.Duration) bool {
	return v.gate.tryCatchUp(ctx, patience)
}

func (v *aloneView) Reason() string {
	return fmt.Sprintf("%s: this server is not in touch with a leader, and its leases are %v old; ask another", wording.PartialAnswer, v.status.Age.Round(time.Second))
}

func (v *aloneView) Select(q binding.Query) binding.Cursor { return v.Reselect(nil, q) }

func (v *aloneView) Reselect(old binding.Cursor, q binding.Query) binding.Cursor {
	c, ours := old.(*overdueCursor)
	if !ours {
		c = new(overdueCursor)
	}
	c.view, c.stored = v, v.View.Reselect(c.stored, q)
	return c
}

// overdueCursor keeps every lease that was in answers at the view's newest entry, for as long as the node gives partial answers.
type overdueCursor struct {
	view   *aloneView
	stored binding.Cursor
}

func (c *overdueCursor) Next(client *binding.Client) bool {
	if !c.stored.Next(client) {
		return false
	}
	v := c.view
	for i := range client.Entries {
		e := &client.Entries[i]
		expiry, _ := binding.Expiry(e.Valid, e.LastTransaction)
		if v.Grace() == 0 || !partial.Keep(e, v.Clock(), max(expiry.Add(v.Grace()), v.now.Add(v.status.Left))) {
			continue
		}
		// Clients renew after half of the lifetime. If that has happened, the rest would not last until the next renewal.
		e.Extended = e.Extended || expiry-v.now < v.now-e.LastTransaction
	}
	return true
}
