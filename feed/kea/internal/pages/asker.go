package pages

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const (
	// LagAsk is the delay before a lease is looked up that Kea may be about to get from its HA partner.
	LagAsk     = 2 * time.Second
	maxLookups = 4096 // how many lookups may wait. More are refused, and then a resync is needed
)

// Lookup is a question that waits to be asked.
type Lookup struct {
	input.Question
	Due    time.Time
	before *control.Health // Kea's status when the lease was reported; nil: not known
}

// Asker is the input.Asker of Kea's command API. It asks one question after the other. Questions outlive a run.
type Asker struct {
	kea    *keastate.State
	report *input.Reporter
	added  input.Signal
	budget keysBudget // only CheckKeys uses it

	mu      sync.Mutex
	waiting []Lookup
	queued  map[netip.Addr]bool // the addresses that have a Lookup in the slice waiting
}

var _ input.Asker = (*Asker)(nil)

// NewAsker returns an Asker without questions. It starts nothing.
func NewAsker(kea *keastate.State, report *input.Reporter) *Asker {
	return &Asker{kea: kea, report: report, added: input.NewSignal(), queued: map[netip.Addr]bool{}}
}

// Ask implements input.Asker. In a pair, Kea first gets time to receive what its HA partner has just given.
func (a *Asker) Ask(q input.Question) bool {
	l := Lookup{Question: q, Due: a.kea.Now()}
	if q.Cause != input.OlderLease {
		l.before = a.kea.LastStatus()
	}
	if q.Cause == input.NotListed || l.before != nil && l.before.Paired() {
		l.Due = l.Due.Add(LagAsk)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.queued[q.Prefix.Addr()] {
		return true // that question is asked later than now, so its answer is new enough
	}
	if len(a.waiting) >= maxLookups {
		return false
	}
	a.queued[q.Prefix.Addr()], a.waiting = true, append(a.waiting, l)
	a.added.Raise()
	return true
}

// Waiting returns the questions that are not asked yet, the oldest first. The caller must not change them.
func (a *Asker) Waiting() []Lookup {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.waiting
}

// Remove removes the n oldest questions, or all if there are fewer.
func (a *Asker) Remove(n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for ; n > 0 && len(a.waiting) > 0; n, a.waiting = n-1, a.waiting[1:] {
		delete(a.queued, a.waiting[0].Prefix.Addr())
	}
}

// Run implements input.Asker.
func (a *Asker) Run(ctx context.Context, send input.Send) {
	for ctx.Err() == nil {
		waiting := a.Waiting()
		if len(waiting) == 0 {
			select {
			case <-a.added:
			case <-ctx.Done():
			}
		} else if retry.PauseFor(ctx, waiting[0].Due.Sub(a.kea.Now())) == nil {
			a.Remove(1) // only now: the same question during the pause needs no second lookup, but one during the lookup does
			if answer, ok := a.lookUp(ctx, waiting[0]); ok {
				_ = send(ctx, answer) // it fails only when ctx ends
			}
		}
	}
}

// lookUp asks Kea one question. ok is false if Kea refuses the question, if the lease cannot be read, or if ctx ends.
func (a *Asker) lookUp(ctx context.Context, l Lookup) (answer input.Answer, ok bool) {
	kea := a.kea.Control
	lease, found, asked, err := kea.Lease(ctx, l.Prefix.Addr(), l.Kind)
	answer = input.Answer{Question: l.Question, Asked: asked}
	if err == nil && !found {
		answer.Failed, err = kea.Forgot(ctx, l.before)
	}
	switch {
	case ctx.Err() != nil:
		return answer, false
	case errors.As(err, new(*control.CommandError)), errors.As(err, new(*scan.RecordError)):
		a.report.WarnLimited("cannot get a lease from Kea", "address", l.Prefix, "error", err)
		return answer, false
	case err != nil:
		answer.Failed = true
		a.Remove(maxLookups) // a resync follows, which answers them all
	case found:
		answer.Row = &lease
	}
	answer.Isolated = !kea.Informed()
	return answer, true
}

// Kea answers no client while it executes a command. These limits keep queries from taking its time.
const (
	keysTime  = 200 * time.Millisecond // the longest time that one look may spend asking Kea for the keys of a query
	keysShare = 5                      // in the long run, asking for keys takes at most 1/keysShare of Kea's time
)

// keysBudget limits the time that looks spend asking Kea for the keys of queries.
type keysBudget struct {
	keysPaid time.Time // when the budget is full again; each look moves this time forward by keysShare times its duration
}

// keysLeft returns how long a look may ask for keys.
func (b *keysBudget) keysLeft(now time.Time) time.Duration {
	return keysTime - max(0, b.keysPaid.Sub(now))/keysShare
}

// spend charges the time that a look has spent asking for keys to the budget.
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
