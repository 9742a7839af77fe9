package rules_test

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// TestRenewalsWithoutStamps has a feeder report renewals only by their age. What it sends twice is no renewal, even if the two ages took different
// times to arrive.
func TestRenewalsWithoutStamps(t *testing.T) {
	s := storetest.NewServer(t)
	renew := func(at, second binding.Time) store.Counts {
		s.Clock = at * 1000
		return s.Apply(store.Batch{Index: uint64(s.Clock), Clock: s.Clock, Source: "script", Epoch: 1, Changes: []binding.Change{{Event: binding.Upsert, Binding: binding.Binding{
			Kind: binding.PD, Prefix: storetest.Delegated(1), DUID: []byte("client 1"), Valid: 7200, LastTransaction: second*1000 + at%7*100}}}})
	}
	const start = 10_000
	for second := binding.Time(start); second < start+30_000; second += 3_000 {
		if got := renew(second, second); got.Changed != 1 {
			t.Fatalf("renewal after %d seconds: %+v", second-start, got)
		}
		if got := renew(second+600, second); got.Unchanged != 1 {
			t.Fatalf("the renewal after %d seconds again: %+v", second-start, got)
		}
		if s.Settle(); s.Len() != 1 {
			t.Fatalf("the lease has expired after %d seconds, though it was renewed", second-start)
		}
	}
}

// TestMissingWithoutStamps has a server lose one of two leases, which a feeder lists without stamps. The other lease was renewed since, so it does
// not prove that the server still had the first.
func TestMissingWithoutStamps(t *testing.T) {
	s := storetest.NewServer(t)
	list := func(second binding.Time, leases ...int) {
		s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "script", store.Statement{Epoch: 1})
		b := store.Batch{Index: storetest.Context(s.Store).Index + 1, Clock: s.Clock, Source: "script", Epoch: 1}
		for _, n := range leases {
			b.Changes = append(b.Changes, binding.Change{Event: binding.Upsert, Binding: binding.Binding{
				Kind: binding.PD, Prefix: storetest.Delegated(n), DUID: fmt.Append(nil, "client ", n), Valid: 7200, LastTransaction: second * 1000}})
		}
		s.Apply(b)
		s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "script", 1, store.StatementEnd{})
	}
	list(500, 1, 2)
	s.Settle()
	if list(800, 1); s.Settle() != "[1 2]" {
		t.Error("the lease that the server may have lost has ended")
	}
	if list(800, 1, 2); s.Settle() != "[1 2]" {
		t.Error("a lease that is listed has ended")
	}
	if list(800, 1); s.Settle() != "[1]" {
		t.Error("the lease that the server has given up is there")
	}
}

// TestLeaseAgainSoonAfterItsRelease has a client release a prefix and get it again seconds later. A feeder that has started again meanwhile tells
// of the lease, without a stamp.
func TestLeaseAgainSoonAfterItsRelease(t *testing.T) {
	s := storetest.NewServer(t)
	tell := func(epoch uint64, second binding.Time, event binding.Event) {
		s.Clock = second * 1000
		s.Apply(store.Batch{Index: storetest.Context(s.Store).Index + 1, Clock: s.Clock, Source: "script", Epoch: epoch, Changes: []binding.Change{{Event: event, Reason: binding.Released, Binding: binding.Binding{
			Kind: binding.PD, Prefix: storetest.Delegated(1), DUID: []byte("client 1"), Valid: 7200, LastTransaction: s.Clock}}}})
	}
	begin := func(epoch uint64) {
		s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "script", store.Statement{Epoch: epoch})
	}
	begin(1)
	tell(1, 10_000, binding.Upsert)
	s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "script", 1, store.StatementEnd{})
	tell(1, 10_100, binding.End)
	begin(2)
	tell(2, 10_103, binding.Upsert)
	s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "script", 2, store.StatementEnd{})
	if got := s.Settle(); got != "[1]" {
		t.Errorf("%v are there, want the lease in force", got)
	}
}
