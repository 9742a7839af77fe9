package pages

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Kea answers no client while it executes a command. These limits keep queries from taking its time.
const (
	keysTime  = 200 * time.Millisecond // the longest time for the keys of one look
	keysShare = 5                      // in the long run, keys take one part in so many of Kea's time
)

// keysBudget limits the time that looks spend on keys.
type keysBudget struct {
	keysPaid time.Time // when Kea will have had enough time for its clients to make up for the keys so far
}

// keysLeft returns how long a look may ask for keys.
func (b *keysBudget) keysLeft(now time.Time) time.Duration {
	return keysTime - max(0, b.keysPaid.Sub(now))/keysShare
}

// spend notes that a look has asked for keys between two times.
func (b *keysBudget) spend(from, to time.Time) {
	b.keysPaid = record.Later(b.keysPaid, from).Add(keysShare * to.Sub(from))
}

// CheckKeys implements input.Asker. It stops when the budget is spent.
func (a *Asker) CheckKeys(ctx context.Context, keys *ingestv1.Keys) (checked *ingestv1.Keys, found []input.Snapshot) {
	kea, budget, began := a.kea.Control, &a.budget, time.Now()
	until := began.Add(budget.keysLeft(began))
	defer func() { budget.spend(began, time.Now()) }()
	ctx, cancel := context.WithTimeout(ctx, keysTime+keysTime/4) // the last command may end after the budget
	defer cancel()
	byAddress := func(key []byte) (control.Page, error) {
		address, ok := netip.AddrFromSlice(key)
		if !ok || !address.Is4() {
			return control.Page{}, errors.ErrUnsupported
		}
		row, has, asked, err := kea.Lease(ctx, address, binding.NA)
		if !has {
			return control.Page{}, err
		}
		return control.Page{Rows: []record.Row{row}, Asked: asked}, nil
	}
	checked = new(ingestv1.Keys)
	kinds := []struct {
		keys [][]byte
		done *[][]byte
		ask  func(key []byte) (control.Page, error)
	}{
		{keys.GetAddresses(), &checked.Addresses, byAddress},
		{keys.GetHardwareAddresses(), &checked.HardwareAddresses, func(key []byte) (control.Page, error) { return kea.LeasesOf(ctx, "hw-address", key) }},
		{keys.GetClientIds(), &checked.ClientIds, func(key []byte) (control.Page, error) { return kea.LeasesOf(ctx, "client-id", key) }},
	}
	for i := range input.CountKeys(keys) { // the kinds take turns, so that a scan of addresses leaves time for the others
		for _, kind := range kinds {
			if i >= len(kind.keys) {
				continue
			}
			if !time.Now().Before(until) {
				return checked, found
			}
			page, err := kind.ask(kind.keys[i]) // after an error the key is not checked; the Lister reports what is wrong with Kea
			if len(page.Rows) > 0 {
				found = append(found, input.Snapshot{Rows: page.Rows, Asked: page.Asked})
			}
			if err == nil && len(page.Bad) == 0 {
				*kind.done = append(*kind.done, kind.keys[i])
			}
		}
	}
	return checked, found
}
