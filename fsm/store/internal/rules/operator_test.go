package rules_test

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestEndOfAnotherClientAfterACompleteList(t *testing.T) {
	s, list := storetest.NewDriver(), store.Statement{Epoch: 7, All: true}
	s.State("x", list, storetest.Host4(storetest.PairAddress, 1, s.Now))
	s.Now += 1000
	s.Send("x", list.Epoch, s.EndOf(storetest.Host4(storetest.PairAddress, 2, s.Now), binding.Released))
	s.WantLeases(t, "the former client's end has come late", 1)
}

// After a split, the lease of client 2 has overwritten that of client 1, and client 2 has then released the address. Client 1 may still use the address.
// Only an operator's request to forget leases ends that doubt; renaming or retiring the agent does not.
func TestOnlyAnOperatorsWordEndsTheDoubtAboutALoser(t *testing.T) {
	for name, tc := range map[string]struct {
		forget   *store.Forget // if nil, the agent is renamed instead
		wantGone bool
	}{
		"its agent is renamed":   {},
		"its agent is retired":   {forget: &store.Forget{Agent: "a", Keep: true}},
		"its agent is forgotten": {forget: &store.Forget{Agent: "a"}, wantGone: true},
		"missing leases are":     {forget: &store.Forget{Missing: true}, wantGone: true},
	} {
		s, epochs, leases := grantInSplit([2]byte{1, 2})
		s.Send("x", epochs[0], leases[1])
		for _, epoch := range epochs {
			s.Send("x", epoch, s.EndOf(leases[1], binding.Released))
		}
		if s.LookAfter(10_000, "a", "b"); tc.forget == nil {
			renamed := storetest.Run("one", 3)
			renamed.Host = "a"
			s.State("x", renamed, storetest.PairPool())
			s.Looked("x", "one", proof.Updated)
		} else {
			s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", *tc.forget)
		}
		s.Settle()
		s.LookAfter(10_000, "b")
		if s.Restart(t); (len(s.Status("x").Displaced) == 0) != tc.wantGone {
			t.Errorf("%s: the displaced leases are %v", name, s.Status("x").Displaced)
		}
	}
}
