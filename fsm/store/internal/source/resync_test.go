package source_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

// TestServerWhoseClockWasSetForward: its leases seem to have run out, so it lists them no longer, and an agent that begins again finds the same
// server. Clients still have these leases. What is missing although it runs by the server's clock, too, has ended.
func TestServerWhoseClockWasSetForward(t *testing.T) {
	for _, memory := range []uint64{10, 0} {
		for _, tc := range []struct {
			now  uint32 // by the server's clock, at the end of the statement
			want string
		}{
			{0, "[3]"},
			{1000, "[3]"},
			{500 + 7200, "[1 3]"},
			{1000 + 7200, "[1 2 3]"},
		} {
			s := storetest.NewServer(t)
			s.List(store.Statement{Epoch: 1, Agent: "a", Memory: memory}, [2]int{1, 500}, [2]int{2, 900}, [2]int{3, 950})
			for epoch := range uint64(2) {
				s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: 2 + epoch, Agent: "a", Memory: memory})
				s.Say(2+epoch, [2]int{3, 950})
				s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 2+epoch, store.StatementEnd{Now: tc.now})
				if got := s.Settle(); got != tc.want {
					t.Errorf("memory %d, server's clock %d: %s are there, want %s", memory, tc.now, got, tc.want)
				}
			}
			if s.Clock = (900 + 7200) * 1000; s.Settle() != "[3]" {
				t.Error("leases have run out by cluster time, and are still there")
			}
		}
	}
}

// TestCompleteListBesideAnAgent: somebody reads a server's file once while an agent reports on. What the agent has said since the statement began
// is newer than the file. What it said before is in the file.
func TestCompleteListBesideAnAgent(t *testing.T) {
	for _, listed := range []bool{true, false} { // whether the agent has made a statement
		s := storetest.NewServer(t)
		a := store.Statement{Epoch: 1, Agent: "a", Memory: 10}
		if listed {
			s.List(a)
		}
		s.Say(1, [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 500}, [2]int{4, 600}, [2]int{5, 500})
		s.Clock++
		s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: 2, All: true})
		s.End(1, [2]int{1, 900})
		s.Say(1, [2]int{2, 900})
		s.End(1, [2]int{3, 900})
		s.Apply(store.Batch{Index: storetest.Context(s.Store).Index, Clock: s.Clock, Source: "kea", Epoch: 1, Changes: []binding.Change{{Event: binding.Upsert, Binding: binding.Binding{
			Kind: binding.PD, Prefix: storetest.Delegated(3), DUID: []byte("client 9"), Valid: 7200, Stamp: 910, LastTransaction: 910_000}}}})
		s.Say(2, [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 500}, [2]int{4, 400})
		s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 2, store.StatementEnd{})
		if got := s.Holds(); got != "[2@900 3@910 4@400]" {
			t.Errorf("agent with a statement %v: %s are there", listed, got)
		}
	}
}

// TestFailoverWithinTheSecondOfAStatement: a database loses its newest lease right after a statement, and gives another one. By the server's
// whole seconds that seems to be older than the statement. It proves nothing of what was lost.
func TestFailoverWithinTheSecondOfAStatement(t *testing.T) {
	s := storetest.NewServer(t)
	sql := store.Statement{Epoch: 1, Agent: "a"}
	s.Clock = 1_000_600
	s.List(sql, [2]int{1, 900}, [2]int{2, 1000})
	s.Say(1, [2]int{3, 1000})
	for range 3 {
		s.Clock += 60_000
		if got := s.List(sql, [2]int{1, 900}, [2]int{3, 1000}); got != "[1 2 3]" {
			t.Fatalf("%s are there, want [1 2 3]", got)
		}
	}
}

// TestLeaseDeletedSoonAfterItWasGiven: an operator adds leases, the agent lists them within seconds, twice, and he deletes one. The others of that
// second prove that it has ended.
func TestLeaseDeletedSoonAfterItWasGiven(t *testing.T) {
	s := storetest.NewServer(t)
	sql := store.Statement{Epoch: 1, Agent: "a"}
	s.Clock = 1_000_600
	for range 2 {
		s.List(sql, [2]int{1, 900}, [2]int{2, 1000}, [2]int{3, 1000})
		s.Clock += 1_000
	}
	if got := s.List(sql, [2]int{1, 900}, [2]int{3, 1000}); got != "[1 3]" {
		t.Errorf("%s are there, want [1 3]", got)
	}
}

// TestFailoverInTheMiddleOfAStatement: as TestFailoverWithinTheSecondOfAStatement, but the lease that the database gives after it has lost another is
// reported before the statement ends.
func TestFailoverInTheMiddleOfAStatement(t *testing.T) {
	s := storetest.NewServer(t)
	sql := store.Statement{Epoch: 1, Agent: "a"}
	s.Clock = 1_000_600
	s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", sql)
	s.Say(1, [2]int{1, 900}, [2]int{2, 1000})
	s.Say(1, [2]int{3, 1000})
	s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 1, store.StatementEnd{})
	for range 3 {
		s.Clock += 60_000
		if got := s.List(sql, [2]int{1, 900}, [2]int{3, 1000}); got != "[1 2 3]" {
			t.Fatalf("%s are there, want [1 2 3]", got)
		}
	}
}

// TestLostLeasesLast follows a server that has lost its leases: its clients come back one by one, and what it does not know ends only with
// its lifetime, with another lease of its client, or when an operator says so.
func TestLostLeasesLast(t *testing.T) {
	s := storetest.NewServer(t)
	a := store.Statement{Epoch: 1, Agent: "a", Memory: 10}
	s.List(a, [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 500})
	a.Memory = 11
	s.List(a)
	if got := s.Comparisons("kea"); len(got) != 1 || got[0].Missing != 3 {
		t.Errorf("%+v, want 3 missing: its own leases cannot be on their way to it", got)
	}
	s.Clock += 60_000
	s.List(a, [2]int{1, 1010})
	want := binding.Time(500+7200) * 1000
	if got := s.Comparisons("kea"); len(got) != 1 || got[0].Agent != "a" || got[0].Missing != 2 || got[0].Until != want || len(got[0].Others) != 0 {
		t.Errorf("%+v, want 2 missing until %d", got, want)
	}
	if got := s.List(a); got != "[2 3]" {
		t.Errorf("%s are there; client 1 has ended what it got from the server of now", got)
	}
	other := binding.Binding{Kind: binding.PD, Prefix: storetest.Delegated(9), DUID: []byte("client 2"), IAID: 1, Valid: 7200, Stamp: 1020, LastTransaction: 1_020_000}
	s.Apply(store.Batch{Index: storetest.Context(s.Store).Index, Clock: s.Clock, Source: "kea", Epoch: 1, Changes: []binding.Change{{Event: binding.Upsert, Binding: other}}})
	if got := s.Settle(); got != "[2 3]" || s.Len() != 2 {
		t.Errorf("%s are there, of client 2 only what it got last", got)
	}
	s.Forget(storetest.Context(s.Store).Index, s.Clock, "kea", store.Forget{Missing: true})
	if got := s.Settle(); got != "[2]" || len(s.Comparisons("kea")) != 0 {
		t.Errorf("%s are there after the operator's word; %+v", got, s.Comparisons("kea"))
	}
	s.Forget(storetest.Context(s.Store).Index, s.Clock, "kea", store.Forget{})
	if got := s.Settle(); got != "[]" {
		t.Errorf("%s are there of a source that is retired", got)
	}
}

// TestSecondPrefixBesideAnOldCopy has the partner of a pair list a lease as it was before its client renewed. The lease is in force at the
// other server, and stays when the client gets a second prefix, as while a network is numbered again.
func TestSecondPrefixBesideAnOldCopy(t *testing.T) {
	s := storetest.NewServer(t)
	s.List(store.Statement{Epoch: 1, Agent: "a", Memory: 10}, [2]int{1, 500})
	s.Say(1, [2]int{1, 700})
	s.List(store.Statement{Epoch: 2, Agent: "b", Memory: 20}, [2]int{1, 500})
	second := binding.Binding{Kind: binding.PD, Prefix: storetest.Delegated(9), DUID: []byte("client 1"), IAID: 1, Valid: 7200, Stamp: 800, LastTransaction: 800_000}
	s.Apply(store.Batch{Index: storetest.Context(s.Store).Index, Clock: s.Clock, Source: "kea", Epoch: 1, Changes: []binding.Change{{Event: binding.Upsert, Binding: second}}})
	if s.Len() != 2 {
		t.Errorf("%d bindings, want both prefixes of the client", s.Len())
	}
	s.Forget(storetest.Context(s.Store).Index, s.Clock, "kea", store.Forget{Missing: true})
	if s.Settle(); s.Len() != 2 {
		t.Errorf("%d bindings after what is missing was forgotten, want both: neither is", s.Len())
	}
}

// TestStatementsThatEndTogether: both servers of a pair have lost a lease, and end their statements before a sweep has ended.
func TestStatementsThatEndTogether(t *testing.T) {
	s := storetest.NewServer(t)
	s.List(store.Statement{Epoch: 1, Agent: "a", Memory: 10}, [2]int{1, 500}, [2]int{2, 500})
	s.List(store.Statement{Epoch: 2, Agent: "b", Memory: 20}, [2]int{3, 500}, [2]int{4, 500})
	s.Clock += 60_000
	s.State(store.Statement{Epoch: 1, Agent: "a", Memory: 11}, [2]int{1, 500})
	s.State(store.Statement{Epoch: 2, Agent: "b", Memory: 21}, [2]int{3, 500})
	s.Settle()
	if got := s.Comparisons("kea"); len(got) != 2 || got[0].Missing != 1 || got[1].Missing != 1 {
		t.Errorf("%+v, want one missing lease at each of two agents", got)
	}
}

// TestStrangersUnderOneName lets two servers that share nothing state their leases by turns: each keeps what it has, also what ends there,
// and each is told of the other.
func TestStrangersUnderOneName(t *testing.T) {
	s := storetest.NewServer(t)
	a, b := storetest.Run("a", 1), storetest.Run("b", 2)
	for range 3 {
		s.List(a, [2]int{1, 500}, [2]int{2, 500})
		if got := s.List(b, [2]int{3, 500}, [2]int{4, 400}); got != "[1 2 3 4]" {
			t.Fatalf("%s are there", got)
		}
		s.Clock += 60_000
	}
	s.Complete(storetest.Context(s.Store).Index, s.Clock, []proof.Record{{Source: 1, Agent: "a", Complete: s.Clock}, {Source: 1, Agent: "b", Complete: s.Clock}})
	if got := s.List(a, [2]int{1, 500}); got != "[1 3 4]" {
		t.Errorf("%s are there; a has given up 2", got)
	}
	if got := fmt.Sprint(s.Comparisons("kea")); got != "[{a 0 0 [{b 2}]} {b 0 0 [{a 2}]}]" {
		t.Errorf("comparisons %s", got)
	}
	s.Say(b.Epoch, [2]int{1, 300}) // the agent b reports an older lease of the same address
	s.Say(b.Epoch, [2]int{2, 700})
	if got := s.List(b, [2]int{2, 700}); got != "[1 2]" {
		t.Errorf("%s are there", got)
	}
}

// TestEndStandsAgainstOldCopy cuts a pair apart, has a client give its lease back to one server, and lets the agents of both go on with full
// statements: the other server's copy is older than the end, however many statements ago that was.
func TestEndStandsAgainstOldCopy(t *testing.T) {
	s := storetest.NewServer(t)
	a, b := store.Statement{Epoch: 1, Agent: "a", Memory: 10}, store.Statement{Epoch: 2, Agent: "b", Memory: 20}
	one, two, three := [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 500}
	s.List(a, one, two)
	s.List(b, one, three)
	s.End(2, [2]int{1, 600})
	for i := range 300 {
		for range i % 3 {
			s.List(b, three)
		}
		if got := s.List(a, one, two); got != "[2 3]" {
			t.Fatalf("%s are there after statement %d of the partner", got, i)
		}
	}
	if s.Say(2, one); s.Settle() != "[1 2 3]" {
		t.Error("the server that ended the lease cannot take that back")
	}
	s.End(2, [2]int{1, 600})
	if got := s.List(a, [2]int{1, 601}, two); got != "[1 2 3]" {
		t.Errorf("%s are there; the client has renewed since, with the partner", got)
	}
}

// TestStatementsInSnapshots takes a snapshot at every moment of statements by two agents; the store that it makes goes on alike.
func TestStatementsInSnapshots(t *testing.T) {
	a, b := store.Statement{Epoch: 1, Agent: "a", Memory: 10, Links: true}, store.Statement{Epoch: 2, Agent: "b"}
	steps := []func(*storetest.Server){
		func(s *storetest.Server) { s.List(a, [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 501}) },
		func(s *storetest.Server) { s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", b) },
		func(s *storetest.Server) { s.Say(2, [2]int{1, 500}, [2]int{2, 499}) },
		func(s *storetest.Server) {
			s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: 3, Agent: "a"})
		},
		func(s *storetest.Server) { s.Say(3, [2]int{3, 501}) },
		func(s *storetest.Server) {
			s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 3, store.StatementEnd{Now: 1001})
		},
		func(s *storetest.Server) { s.Maintain(storetest.Context(s.Store).Index, s.Clock, 1) },
		func(s *storetest.Server) {
			s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 2, store.StatementEnd{})
		},
		func(s *storetest.Server) {
			s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: 4, All: true})
		},
		func(s *storetest.Server) { s.Say(1, [2]int{5, 600}) },
		func(s *storetest.Server) {
			s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 4, store.StatementEnd{})
		},
		func(s *storetest.Server) { s.Settle() },
	}
	write := func(s *store.Store) []byte {
		var b bytes.Buffer
		v := s.Snapshot()
		defer v.Release()
		if _, err := v.WriteTo(&b); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	whole := storetest.NewServer(t)
	for i := range steps {
		steps[i](whole)
		if i+1 == len(steps) {
			if got := whole.Settle(); got != "[5]" {
				t.Errorf("%s are there", got)
			}
			break
		}
		snapshot := write(whole.Store)
		restored, err := store.Restore(bytes.NewReader(snapshot))
		if err != nil {
			t.Fatalf("after step %d: %v", i, err)
		}
		there := &storetest.Server{Store: restored, T: t, Clock: whole.Clock}
		here, err := store.Restore(bytes.NewReader(snapshot))
		if err != nil || !bytes.Equal(write(here), snapshot) {
			t.Errorf("after step %d the restored store is written differently: %v", i, err)
		}
		for _, step := range steps[i+1:] {
			step(there)
		}
		if got := there.Settle(); got != "[5]" {
			t.Errorf("restored after step %d: %s are there in the end", i, got)
		}
	}
}

// TestStatementsComeRound makes more statements than there are generations, none of which comes to its end.
func TestStatementsComeRound(t *testing.T) {
	s := storetest.NewServer(t)
	for i := range 600 {
		s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: uint64(i + 1), Agent: "a"})
		s.Say(uint64(i+1), [2]int{i, 500})
	}
	if s.Len() != 600 || len(storetest.Sources(s.Store).ByName["kea"].Resyncs()) > 256 {
		t.Errorf("%d bindings, %d statements", s.Len(), len(storetest.Sources(s.Store).ByName["kea"].Resyncs()))
	}
	s.Settle() // ticks merge the generations
	s.List(store.Statement{Epoch: 1000, Agent: "a", All: true}, [2]int{7, 500})
	if s.Len() != 1 {
		t.Errorf("%d bindings are left", s.Len())
	}
}

// TestSweepOfMergedStatements has the generations run out while a sweep has still to end a lease. What is merged with that lease stays.
func TestSweepOfMergedStatements(t *testing.T) {
	s := storetest.NewServer(t)
	a := store.Statement{Epoch: 1, Agent: "a", Memory: 10}
	s.List(a, [2]int{1000, 500}, [2]int{1001, 500})
	s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", a)
	s.Say(1, [2]int{1001, 500})
	s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 1, store.StatementEnd{})
	for i := range 300 {
		s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: uint64(i + 2), Agent: "a"})
		s.Say(uint64(i+2), [2]int{i, 500})
	}
	if storetest.Sources(s.Store).ByName["kea"].NewestResync(301) != nil {
		t.Fatal("the generations have not run out")
	}
	if left := storetest.Numbers(s.Settle()); len(left) < 301 || !slices.Contains(left, 1001) {
		t.Errorf("%d leases are left of 301 that nobody has ended", len(left))
	}
}

// TestAgentThatDiedWithinAStatement: a statement that nobody will end does not count as under way forever.
func TestAgentThatDiedWithinAStatement(t *testing.T) {
	s := storetest.NewServer(t)
	begin := func(epoch uint64, agent string) {
		s.Clock++
		s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: epoch, Agent: agent, Memory: 10})
	}
	for i, step := range []struct {
		do   func()
		want bool
	}{
		{func() { begin(1, "a") }, true},
		{func() { begin(2, "b") }, true},
		{func() { begin(3, "a") }, true},
		{func() { s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 3, store.StatementEnd{}) }, true}, // the resync of b is still open
		{func() { s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 2, store.StatementEnd{}) }, false},
		{func() { begin(2, "b") }, true},
		{func() { s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 2, store.StatementEnd{}) }, false},
	} {
		step.do()
		if got := s.Sources()[0].Resyncing; got != step.want {
			t.Errorf("after step %d a statement is under way: %v", i, got)
		}
	}
}

// TestReportsWhileASourceIsForgotten: an operator has a source forgotten while two agents feed it. What they state later stays, also if they state it
// differently.
func TestReportsWhileASourceIsForgotten(t *testing.T) {
	s := storetest.NewServer(t)
	older := func() {
		s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: 1, Agent: "a", Memory: 10})
		s.Say(2, [2]int{1, 700})
		s.Say(1, [2]int{1, 500})
	}
	s.List(store.Statement{Epoch: 2, Agent: "b", Memory: 20}, [2]int{1, 600})
	older()
	s.Forget(storetest.Context(s.Store).Index, s.Clock, "kea", store.Forget{})
	s.Say(2, [2]int{1, 800})
	s.Say(1, [2]int{1, 500})
	if got := s.Settle(); got != "[1]" {
		t.Errorf("%s are there, want [1]: it was stated after the operator's word", got)
	}
}
