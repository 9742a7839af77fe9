package kea

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Kea answers no client while it executes a command. These limits keep queries from taking its time.
const (
	keysTime  = 200 * time.Millisecond // the longest time for the keys of one look
	keysShare = 5                      // in the long run, keys take one part in so many of Kea's time
	listShare = 10                     // and so do the lists that queries bring forward
	listPause = 100 * time.Millisecond // the shortest time between the begins of two such lists: each is a resync for the cluster
)

// lookBudget is what looks remember, so that they ask Kea seldom enough.
type lookBudget struct {
	statusAsked time.Time
	statusCame  bool
	keysPaid    time.Time // when the time that keys have taken is made up for
	hurried     time.Time // when a list was last brought forward
	config      fileStamp // of the configuration file for which a look has last requested a resync
}

// keysLeft returns how long a look may ask for keys.
func (b *lookBudget) keysLeft(now time.Time) time.Duration {
	return keysTime - max(0, b.keysPaid.Sub(now))/keysShare
}

// spend notes that a look has asked for keys between two times.
func (b *lookBudget) spend(from, to time.Time) {
	b.keysPaid = later(b.keysPaid, from).Add(keysShare * to.Sub(from))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func countKeys(k *ingestv1.Keys) int {
	return len(k.GetAddresses()) + len(k.GetHardwareAddresses()) + len(k.GetClientIds())
}

// askKea proves what Kea's command API can prove.
func (l *oneLook) askKea(ctx context.Context) (proof feed.Proof) {
	if l.queried && l.pump.IPv4() && l.fresh {
		checked, found := l.askKeys(ctx)
		if len(found) == 0 || l.flush(ctx, found) {
			proof.Checked = checked
		}
		if l.request.GetAll() || countKeys(checked) < countKeys(l.request.GetKeys()) {
			l.hurry(ctx)
		}
	}
	proof.Began = l.progress.list.began
	if l.listedApart = l.sharedByHA() && !l.progress.list.informed; l.listedApart {
		l.pump.pollSoon() // the readers find that Kea has caught up, and make a list
	}
	return proof
}

// askKeys asks Kea for the keys of the request, as long as the budget lasts. It returns the keys that Kea has answered, and their leases.
func (l *oneLook) askKeys(ctx context.Context) (checked *ingestv1.Keys, found []record.Chunk) {
	kea, budget, began := l.pump.config.Control, &l.pump.budget, time.Now()
	until := began.Add(budget.keysLeft(began))
	defer func() { budget.spend(began, time.Now()) }()
	ctx, cancel := context.WithTimeout(ctx, keysTime+keysTime/4) // the last command may end after the budget
	defer cancel()
	byAddress := func(key []byte) (control.Page, error) {
		a, ok := netip.AddrFromSlice(key)
		if !ok || !a.Is4() {
			return control.Page{}, errors.ErrUnsupported
		}
		row, has, asked, err := kea.Lease(ctx, a, binding.NA)
		if !has {
			return control.Page{}, err
		}
		return control.Page{Rows: []record.Row{row}, Asked: asked}, nil
	}
	keys := l.request.GetKeys()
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
	for i := range countKeys(keys) { // the kinds take turns, so that a scan of addresses leaves time for the others
		for _, kind := range kinds {
			if i >= len(kind.keys) {
				continue
			}
			if !time.Now().Before(until) {
				return checked, found
			}
			page, err := kind.ask(kind.keys[i]) // after an error the key is not checked; the readers report what is wrong with Kea
			if len(page.Rows) > 0 {
				found = append(found, record.Chunk{Rows: page.Rows, Asked: page.Asked})
			}
			if err == nil && len(page.Bad) == 0 {
				*kind.done = append(*kind.done, kind.keys[i])
			}
		}
	}
	return checked, found
}

// hurry brings the next list forward, unless Kea has not rested since the last one. It waits for that list if it may end within the look.
func (l *oneLook) hurry(ctx context.Context) {
	budget, way, took := &l.pump.budget, l.pump.ways[len(l.pump.ways)-1], l.progress.list.took
	deadline, _ := ctx.Deadline()
	allowed := later(budget.hurried, l.progress.listBegan).Add(max(listPause, listShare*took))
	quick := later(allowed, time.Now()).Add(took).Before(deadline)
	if l.progress.list.began.IsZero() || !quick && time.Now().Before(allowed) || retry.PauseFor(ctx, time.Until(allowed)) != nil {
		return
	}
	if budget.hurried = time.Now(); way.standby {
		way.want()
	} else {
		select {
		case way.hurry <- struct{}{}:
		default:
		}
	}
	for quick && l.progress.list.began.Before(l.began) {
		select {
		case <-l.progress.changed:
			quick = l.flush(ctx, nil)
		case <-ctx.Done():
			return
		}
	}
}
