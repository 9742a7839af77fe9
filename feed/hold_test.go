package feed

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func newHoldingSink(changes, octets int, now func() time.Time) *sink {
	config, w := DefaultConfig(), newWindow(1<<30)
	config.BatchChanges, config.BatchOctets, w.held.maxChanges, w.held.maxOctets = changes, octets, changes, octets
	return &sink{config: config, window: w, bodies: newBufferPool(octets), now: now, onChanges: func(time.Time) {}, subnets: new(subnets), family: new(sourceFamily), loss: new(loss.Record)}
}

func TestRenewalsWaitUntilSomebodyDoes(t *testing.T) {
	ctx := t.Context()
	send := func(s *sink, host byte) {
		errtest.Must(t, s.Change(ctx, hostLease(host)))
		errtest.Must(t, s.Flush(ctx))
	}
	look := func(onlyKeys bool, keys *ingestv1.Keys) func(*sink) {
		return func(s *sink) { s.window.receiptForLook(&ingestv1.Look{Keys: keys, OnlyKeys: onlyKeys}) }
	}
	free := &ingestv1.Keys{Addresses: [][]byte{{192, 0, 2, 9}}}
	for name, tc := range map[string]struct {
		then    func(*sink)
		batches int
	}{
		"nearly a second":          {func(*sink) { <-time.After(maxHold - 1) }, 0},
		"a query for another":      {look(true, free), 0},
		"an unhurried receipt":     {func(s *sink) { _, _ = s.UnhurriedReceipt(ctx) }, 0},
		"a second":                 {func(*sink) { <-time.After(maxHold) }, 1},
		"a new lease":              {func(s *sink) { send(s, 2) }, 1},
		"a receipt":                {func(s *sink) { _, _ = s.Receipt(ctx) }, 1},
		"a look":                   {look(false, free), 1},
		"a query by its address":   {look(true, &ingestv1.Keys{Addresses: [][]byte{{192, 0, 2, 1}}}), 1},
		"a query by its MAC":       {look(true, &ingestv1.Keys{HardwareAddresses: [][]byte{{2, 0, 0, 0, 0, 1}}}), 1},
		"a query by its client-id": {look(true, &ingestv1.Keys{ClientIds: [][]byte{{0, 1}}}), 1},
		"the source's end":         {func(s *sink) { s.window.close() }, 1},
		"a resync":                 {func(s *sink) { _ = s.BeginResync(ctx, Statement{}); send(s, 1) }, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newHoldingSink(1024, 128<<10, time.Now)
			for range 100 {
				send(s, 1)
			}
			tc.then(s)
			if synctest.Wait(); len(s.window.pending) != 1+tc.batches || s.HoldsRenewals() != (tc.batches == 0) {
				t.Errorf("after %s the renewals are in %d batches, want %d", name, len(s.window.pending)-1, tc.batches)
			}
		})
	}
}

func TestHoldingKeepsOrderTimesLimitsAndReceipts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now := time.UnixMilli(1 << 40)
		s := newHoldingSink(rapid.IntRange(1, 20).Draw(t, "changes"), rapid.IntRange(200, 3000).Draw(t, "octets"), func() time.Time { return now })
		var want []*ingestv1.Change // with times in the place of ages
		receipts := map[int]<-chan struct{}{}
		for range rapid.IntRange(1, 60).Draw(t, "leases") {
			now = now.Add(time.Duration(rapid.IntRange(0, 9000).Draw(t, "pause")) * time.Millisecond)
			c, at := leaseOf(rapid.IntRange(0, 4).Draw(t, "client")), s.Now()
			errtest.Must(t, s.Change(t.Context(), c))
			c.GetUpsert().AgeMs -= at.UnixMilli()
			if want = append(want, c); rapid.Bool().Draw(t, "flush") {
				receipts[len(want)], _ = s.UnhurriedReceipt(t.Context())
			}
		}
		receipts[len(want)], _ = s.Receipt(t.Context())
		w, got := s.window, 0
		for b, sequence := w.take(); b != nil; b, sequence = w.take() {
			before := got
			for record := range b.records {
				c := decodeRecord(record)
				if c.GetUpsert().AgeMs -= b.taken.UnixMilli(); !proto.Equal(c, want[got]) {
					t.Fatalf("change %d is %v, want %v", got, c, want[got])
				}
				got++
			}
			if b.tally.leases != got-before || got-before > s.config.BatchChanges || b.body.Len() > s.config.BatchOctets {
				t.Fatalf("a batch has %d changes in %d octets, and counts %d", got-before, b.body.Len(), b.tally.leases)
			}
			_, err := w.acknowledge(sequence)
			errtest.Must(t, err)
			for n, receipt := range receipts {
				closed := true
				select {
				case <-receipt:
				default:
					closed = false
				}
				if closed != (n <= got) {
					t.Fatalf("%d changes are acknowledged, and the receipt for %d is closed: %v", got, n, closed)
				}
			}
		}
		if changes, octets := w.waiting(); got != len(want) || changes != 0 || octets != 0 {
			t.Fatalf("%d of %d changes were sent; %d wait, with %d octets", got, len(want), changes, octets)
		}
	})
}

func TestMoveReplacesItsHeldRenewal(t *testing.T) {
	s, moved := newHoldingSink(1024, 128<<10, func() time.Time { return time.Unix(1, 0) }), hostLease(1)
	moved.GetUpsert4().RelayAgentInfo = []byte{1, 1, 'b'}
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []*ingestv1.Change{hostLease(1), hostLease(2), hostLease(1), hostLease(2), moved} {
			errtest.Must(t, s.Change(t.Context(), c))
			errtest.Must(t, s.Flush(t.Context()))
		}
	})
	got, last := new(ingestv1.Changes), s.window.pending[2]
	errtest.Must(t, proto.Unmarshal(last.body.ReadOnlyData(), got))
	if !proto.Equal(got, &ingestv1.Changes{Changes: []*ingestv1.Change{hostLease(2), moved}}) || last.tally.leases != 2 {
		t.Errorf("the last batch has %v, and counts %d", got, last.tally.leases)
	}
}
