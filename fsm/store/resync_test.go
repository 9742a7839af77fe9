package store

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

// told is a store that is told of the leases of one source by its agents.
type told struct {
	*Store
	t     testing.TB
	clock binding.Time
}

func newTold(t testing.TB) *told {
	s := New()
	s.KeepLastTransaction()
	s.ReviveSwept()
	s.TakeExpiryForSilence()
	s.JudgeSilence()
	return &told{s, t, 1_000_000}
}

// say states leases, each as its number and the second of its transaction behind the start.
func (s *told) say(epoch uint64, leases ...[2]int) {
	s.clock++
	b := Batch{Index: uint64(s.clock), Clock: s.clock, Source: "kea", Epoch: epoch}
	for _, l := range leases {
		b.Changes = append(b.Changes, binding.Change{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD, Prefix: delegated(l[0]),
			DUID: fmt.Append(nil, "client ", l[0]), IAID: 1, Valid: 7200, Stamp: uint32(l[1]), LastTransaction: binding.Time(l[1]) * 1000}})
	}
	s.Apply(b)
}

// end tells that a lease was given back, at that second.
func (s *told) end(epoch uint64, l [2]int) {
	s.clock++
	s.Apply(Batch{Index: uint64(s.clock), Clock: s.clock, Source: "kea", Epoch: epoch, Changes: []binding.Change{{Event: binding.End, Reason: binding.Released,
		Binding: binding.Binding{Kind: binding.PD, Prefix: delegated(l[0]), DUID: fmt.Append(nil, "client ", l[0]), IAID: 1, LastTransaction: binding.Time(l[1]) * 1000}}}})
}

// list makes a full statement, and is what is there when its sweep is over.
func (s *told) list(st Statement, leases ...[2]int) string {
	s.t.Helper()
	s.state(st, leases...)
	return s.settle()
}

// state makes a full statement, and leaves to settle what follows from it.
func (s *told) state(st Statement, leases ...[2]int) {
	s.t.Helper()
	s.BeginStatement(s.index, s.clock, "kea", st)
	s.say(st.Epoch, leases...)
	if !s.EndStatement(s.index, s.clock, "kea", st.Epoch, 0) {
		s.t.Error("the statement was not under way")
	}
}

func (s *told) settle() string {
	s.t.Helper()
	for more := true; more; {
		_, more = s.Maintain(s.index, s.clock, 3)
	}
	v := s.View()
	defer v.Release()
	var got []int
	var c binding.Client
	for cursor := v.Select(binding.Query{}); cursor.Next(&c); {
		for _, e := range c.Entries {
			if e.State == binding.Active {
				var n int
				if _, err := fmt.Sscanf(string(c.DUID), "client %d", &n); err != nil {
					s.t.Fatal(err)
				}
				got = append(got, n)
			}
		}
	}
	slices.Sort(got)
	return fmt.Sprint(got)
}

// TestWhatAMissingLeaseMeans goes through the table of judge.
func TestWhatAMissingLeaseMeans(t *testing.T) {
	a, b := Statement{Epoch: 1, Agent: "a", Memory: 10}, Statement{Epoch: 2, Agent: "b", Memory: 20}
	with := func(st Statement, change func(*Statement)) Statement { change(&st); return st }
	forgot := with(a, func(st *Statement) { st.Memory = 11 })
	again := with(a, func(st *Statement) { st.Epoch, st.Memory = 3, 12 })
	one, two, three := [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 501}
	for _, tc := range []struct {
		name string
		then Statement
		has  [][2]int
		want string
	}{
		{"the server remembers", a, [][2]int{one}, "[1]"},
		{"the server remembers, and has nothing left", a, nil, "[]"},
		{"the server has lost everything", forgot, nil, "[1 2 3]"},
		{"and has given leases since", forgot, [][2]int{{4, 600}, {5, 600}}, "[1 2 3 4 5]"},
		{"and a client has renewed", forgot, [][2]int{{1, 600}}, "[1 2 3]"},
		{"its file lacks one in the middle", forgot, [][2]int{one, three}, "[1 2 3]"},
		{"the newest lease is missing", forgot, [][2]int{one, two}, "[1 2 3]"},
		{"its file ends in the middle of a second", forgot, [][2]int{one}, "[1 2 3]"},
		{"an older state was restored", forgot, [][2]int{{1, 400}, two}, "[1 2 3]"},
		{"the agent has begun again, and does not know whether the server has", again, [][2]int{one, three}, "[1 2 3]"},
		{"the agent alone has begun again", with(a, func(st *Statement) { st.Epoch = 3 }), [][2]int{one}, "[1]"},
		{"the agent and its server have begun again", again, nil, "[1 2 3]"},
		{"another server has none of them", b, [][2]int{{7, 600}}, "[1 2 3 7]"},
		{"the partner of a pair lacks one", b, [][2]int{one, three}, "[1 2 3]"},
		{"a feeder of which nothing is known", Statement{Epoch: 9}, [][2]int{one, three}, "[1 3]"},
		{"the same, which has nothing", Statement{Epoch: 9}, nil, "[1 2 3]"},
		{"somebody who knows everything", Statement{Epoch: 9, All: true}, [][2]int{{8, 1}}, "[8]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newTold(t)
			s.list(a, one, two, three)
			if got := s.list(tc.then, tc.has...); got != tc.want {
				t.Errorf("%s are there, want %s", got, tc.want)
			}
			if got := s.list(tc.then, tc.has...); got != tc.want {
				t.Errorf("after another statement %s are there, want %s", got, tc.want)
			}
		})
	}
}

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
			s := newTold(t)
			s.list(Statement{Epoch: 1, Agent: "a", Memory: memory}, [2]int{1, 500}, [2]int{2, 900}, [2]int{3, 950})
			for epoch := range uint64(2) {
				s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: 2 + epoch, Agent: "a", Memory: memory})
				s.say(2+epoch, [2]int{3, 950})
				s.EndStatement(s.index, s.clock, "kea", 2+epoch, tc.now)
				if got := s.settle(); got != tc.want {
					t.Errorf("memory %d, server's clock %d: %s are there, want %s", memory, tc.now, got, tc.want)
				}
			}
			if s.clock = (900 + 7200) * 1000; s.settle() != "[3]" {
				t.Error("leases have run out by cluster time, and are still there")
			}
		}
	}
}

// TestCompleteListBesideAnAgent: somebody reads a server's file once while an agent reports on. What the agent has said since the statement began
// is newer than the file. What it said before is in the file.
func TestCompleteListBesideAnAgent(t *testing.T) {
	for _, listed := range []bool{true, false} { // whether the agent has made a statement
		s := newTold(t)
		a := Statement{Epoch: 1, Agent: "a", Memory: 10}
		if listed {
			s.list(a)
		}
		s.say(1, [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 500}, [2]int{4, 600}, [2]int{5, 500})
		s.clock++
		s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: 2, All: true})
		s.end(1, [2]int{1, 900})
		s.say(1, [2]int{2, 900})
		s.end(1, [2]int{3, 900})
		s.Apply(Batch{Index: s.index, Clock: s.clock, Source: "kea", Epoch: 1, Changes: []binding.Change{{Event: binding.Upsert, Binding: binding.Binding{
			Kind: binding.PD, Prefix: delegated(3), DUID: []byte("client 9"), Valid: 7200, Stamp: 910, LastTransaction: 910_000}}}})
		s.say(2, [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 500}, [2]int{4, 400})
		s.EndStatement(s.index, s.clock, "kea", 2, 0)
		if got := s.holds(); got != "[2@900 3@910 4@400]" {
			t.Errorf("agent with a statement %v: %s are there", listed, got)
		}
	}
}

// TestFailoverWithinTheSecondOfAStatement: a database loses its newest lease right after a statement, and gives another one. By the server's
// whole seconds that seems to be older than the statement. It proves nothing of what was lost.
func TestFailoverWithinTheSecondOfAStatement(t *testing.T) {
	s := newTold(t)
	sql := Statement{Epoch: 1, Agent: "a"}
	s.clock = 1_000_600
	s.list(sql, [2]int{1, 900}, [2]int{2, 1000})
	s.say(1, [2]int{3, 1000})
	for range 3 {
		s.clock += 60_000
		if got := s.list(sql, [2]int{1, 900}, [2]int{3, 1000}); got != "[1 2 3]" {
			t.Fatalf("%s are there, want [1 2 3]", got)
		}
	}
}

// TestLeaseDeletedSoonAfterItWasGiven: an operator adds leases, the agent lists them within seconds, twice, and he deletes one. The others of that
// second prove that it has ended.
func TestLeaseDeletedSoonAfterItWasGiven(t *testing.T) {
	s := newTold(t)
	sql := Statement{Epoch: 1, Agent: "a"}
	s.clock = 1_000_600
	for range 2 {
		s.list(sql, [2]int{1, 900}, [2]int{2, 1000}, [2]int{3, 1000})
		s.clock += 1_000
	}
	if got := s.list(sql, [2]int{1, 900}, [2]int{3, 1000}); got != "[1 3]" {
		t.Errorf("%s are there, want [1 3]", got)
	}
}

// TestFailoverInTheMiddleOfAStatement: as TestFailoverWithinTheSecondOfAStatement, but the lease that the database gives after it has lost another is
// reported before the statement ends.
func TestFailoverInTheMiddleOfAStatement(t *testing.T) {
	s := newTold(t)
	sql := Statement{Epoch: 1, Agent: "a"}
	s.clock = 1_000_600
	s.BeginStatement(s.index, s.clock, "kea", sql)
	s.say(1, [2]int{1, 900}, [2]int{2, 1000})
	s.say(1, [2]int{3, 1000})
	s.EndStatement(s.index, s.clock, "kea", 1, 0)
	for range 3 {
		s.clock += 60_000
		if got := s.list(sql, [2]int{1, 900}, [2]int{3, 1000}); got != "[1 2 3]" {
			t.Fatalf("%s are there, want [1 2 3]", got)
		}
	}
}

// TestLostLeasesLast follows a server that has lost its leases: its clients come back one by one, and what it does not know ends only with
// its lifetime, with another lease of its client, or when an operator says so.
func TestLostLeasesLast(t *testing.T) {
	s := newTold(t)
	a := Statement{Epoch: 1, Agent: "a", Memory: 10}
	s.list(a, [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 500})
	a.Memory = 11
	s.list(a)
	if got := s.Comparisons("kea"); len(got) != 1 || got[0].Missing != 0 {
		t.Errorf("%+v: what came a moment ago may be on its way", got)
	}
	s.clock += 60_000
	s.list(a, [2]int{1, 1010})
	want := binding.Time(500+7200) * 1000
	if got := s.Comparisons("kea"); len(got) != 1 || got[0].Agent != "a" || got[0].Missing != 2 || got[0].Until != want || len(got[0].Others) != 0 {
		t.Errorf("%+v, want 2 missing until %d", got, want)
	}
	if got := s.list(a); got != "[2 3]" {
		t.Errorf("%s are there; client 1 has ended what it got from the server of now", got)
	}
	other := binding.Binding{Kind: binding.PD, Prefix: delegated(9), DUID: []byte("client 2"), IAID: 1, Valid: 7200, Stamp: 1020, LastTransaction: 1_020_000}
	s.Apply(Batch{Index: s.index, Clock: s.clock, Source: "kea", Epoch: 1, Changes: []binding.Change{{Event: binding.Upsert, Binding: other}}})
	if got := s.settle(); got != "[2 3]" || s.Len() != 2 {
		t.Errorf("%s are there, of client 2 only what it got last", got)
	}
	s.Forget(s.index, s.clock, "kea", Forget{Missing: true})
	if got := s.settle(); got != "[2]" || len(s.Comparisons("kea")) != 0 {
		t.Errorf("%s are there after the operator's word; %+v", got, s.Comparisons("kea"))
	}
	s.Forget(s.index, s.clock, "kea", Forget{})
	if got := s.settle(); got != "[]" {
		t.Errorf("%s are there of a source that is retired", got)
	}
}

// TestSecondPrefixBesideAnOldCopy has the partner of a pair list a lease as it was before its client renewed. The lease is in force at the
// other server, and stays when the client gets a second prefix, as while a network is numbered again.
func TestSecondPrefixBesideAnOldCopy(t *testing.T) {
	s := newTold(t)
	s.list(Statement{Epoch: 1, Agent: "a", Memory: 10}, [2]int{1, 500})
	s.say(1, [2]int{1, 700})
	s.list(Statement{Epoch: 2, Agent: "b", Memory: 20}, [2]int{1, 500})
	second := binding.Binding{Kind: binding.PD, Prefix: delegated(9), DUID: []byte("client 1"), IAID: 1, Valid: 7200, Stamp: 800, LastTransaction: 800_000}
	s.Apply(Batch{Index: s.index, Clock: s.clock, Source: "kea", Epoch: 1, Changes: []binding.Change{{Event: binding.Upsert, Binding: second}}})
	if s.Len() != 2 {
		t.Errorf("%d bindings, want both prefixes of the client", s.Len())
	}
	s.Forget(s.index, s.clock, "kea", Forget{Missing: true})
	if s.settle(); s.Len() != 2 {
		t.Errorf("%d bindings after what is missing was forgotten, want both: neither is", s.Len())
	}
}

// TestStatementsThatEndTogether: both servers of a pair have lost a lease, and end their statements before a sweep has ended.
func TestStatementsThatEndTogether(t *testing.T) {
	s := newTold(t)
	s.list(Statement{Epoch: 1, Agent: "a", Memory: 10}, [2]int{1, 500}, [2]int{2, 500})
	s.list(Statement{Epoch: 2, Agent: "b", Memory: 20}, [2]int{3, 500}, [2]int{4, 500})
	s.clock += 60_000
	s.state(Statement{Epoch: 1, Agent: "a", Memory: 11}, [2]int{1, 500})
	s.state(Statement{Epoch: 2, Agent: "b", Memory: 21}, [2]int{3, 500})
	s.settle()
	if got := s.Comparisons("kea"); len(got) != 2 || got[0].Missing != 1 || got[1].Missing != 1 {
		t.Errorf("%+v, want one missing lease at each of two agents", got)
	}
}

// TestStrangersUnderOneName lets two servers that share nothing state their leases by turns: each keeps what it has, also what ends there,
// and each is told of the other.
func TestStrangersUnderOneName(t *testing.T) {
	s := newTold(t)
	a, b := Statement{Epoch: 1, Agent: "a", Memory: 10}, Statement{Epoch: 2, Agent: "b", Memory: 20}
	for range 3 {
		s.list(a, [2]int{1, 500}, [2]int{2, 500})
		if got := s.list(b, [2]int{3, 500}, [2]int{4, 400}); got != "[1 2 3 4]" {
			t.Fatalf("%s are there", got)
		}
		s.clock += 60_000
	}
	if got := s.list(a, [2]int{1, 500}); got != "[1 3 4]" {
		t.Errorf("%s are there; a has given up 2", got)
	}
	if got := fmt.Sprint(s.Comparisons("kea")); got != "[{a 0 0 [{b 2}]} {b 0 0 [{a 2}]}]" {
		t.Errorf("comparisons %s", got)
	}
	s.say(2, [2]int{1, 300}) // b has an old lease of the address, from before
	s.say(2, [2]int{2, 700})
	if got := s.list(b, [2]int{2, 700}); got != "[1 2]" {
		t.Errorf("%s are there", got)
	}
}

// TestEndStandsAgainstOldCopy cuts a pair apart, has a client give its lease back to one server, and lets the agents of both go on with full
// statements: the other server's copy is older than the end, however many statements ago that was.
func TestEndStandsAgainstOldCopy(t *testing.T) {
	s := newTold(t)
	a, b := Statement{Epoch: 1, Agent: "a", Memory: 10}, Statement{Epoch: 2, Agent: "b", Memory: 20}
	one, two, three := [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 500}
	s.list(a, one, two)
	s.list(b, one, three)
	s.end(2, [2]int{1, 600})
	for i := range 300 {
		for range i % 3 {
			s.list(b, three)
		}
		if got := s.list(a, one, two); got != "[2 3]" {
			t.Fatalf("%s are there after statement %d of the partner", got, i)
		}
	}
	if s.say(2, one); s.settle() != "[1 2 3]" {
		t.Error("the server that ended the lease cannot take that back")
	}
	s.end(2, [2]int{1, 600})
	if got := s.list(a, [2]int{1, 601}, two); got != "[1 2 3]" {
		t.Errorf("%s are there; the client has renewed since, with the partner", got)
	}
}

// TestStatementsInSnapshots takes a snapshot at every moment of statements by two agents; the store that it makes goes on alike.
func TestStatementsInSnapshots(t *testing.T) {
	a, b := Statement{Epoch: 1, Agent: "a", Memory: 10, Links: true}, Statement{Epoch: 2, Agent: "b"}
	steps := []func(*told){
		func(s *told) { s.list(a, [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 501}) },
		func(s *told) { s.BeginStatement(s.index, s.clock, "kea", b) },
		func(s *told) { s.say(2, [2]int{1, 500}, [2]int{2, 499}) },
		func(s *told) { s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: 3, Agent: "a"}) },
		func(s *told) { s.say(3, [2]int{3, 501}) },
		func(s *told) { s.EndStatement(s.index, s.clock, "kea", 3, 1001) },
		func(s *told) { s.Maintain(s.index, s.clock, 1) },
		func(s *told) { s.EndStatement(s.index, s.clock, "kea", 2, 0) },
		func(s *told) { s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: 4, All: true}) },
		func(s *told) { s.say(1, [2]int{5, 600}) },
		func(s *told) { s.EndStatement(s.index, s.clock, "kea", 4, 0) },
		func(s *told) { s.settle() },
	}
	write := func(s *Store) []byte {
		var b bytes.Buffer
		v := s.Snapshot()
		defer v.Release()
		if _, err := v.WriteTo(&b); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	whole := newTold(t)
	for i := range steps {
		steps[i](whole)
		if i+1 == len(steps) {
			if got := whole.settle(); got != "[5]" {
				t.Errorf("%s are there", got)
			}
			break
		}
		snapshot := write(whole.Store)
		restored, err := Restore(bytes.NewReader(snapshot))
		if err != nil {
			t.Fatalf("after step %d: %v", i, err)
		}
		restored.KeepLastTransaction()
		restored.ReviveSwept()
		restored.TakeExpiryForSilence()
		restored.JudgeSilence()
		there := &told{restored, t, whole.clock}
		here, err := Restore(bytes.NewReader(snapshot))
		if err != nil || !bytes.Equal(write(here), snapshot) {
			t.Errorf("after step %d the restored store is written differently: %v", i, err)
		}
		for _, step := range steps[i+1:] {
			step(there)
		}
		if got := there.settle(); got != "[5]" {
			t.Errorf("restored after step %d: %s are there in the end", i, got)
		}
	}
}

// TestStatementsComeRound makes more statements than there are generations, none of which comes to its end.
func TestStatementsComeRound(t *testing.T) {
	s := newTold(t)
	for i := range 600 {
		s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: uint64(i + 1), Agent: "a"})
		s.say(uint64(i+1), [2]int{i, 500})
	}
	if s.Len() != 600 || len(s.byName["kea"].statements) > 256 {
		t.Errorf("%d bindings, %d statements", s.Len(), len(s.byName["kea"].statements))
	}
	s.list(Statement{Epoch: 1000, Agent: "a", All: true}, [2]int{7, 500})
	if s.Len() != 1 {
		t.Errorf("%d bindings are left", s.Len())
	}
}

// TestSweepOfMergedStatements has the generations run out while a sweep has still to end a lease. What is merged with that lease stays.
func TestSweepOfMergedStatements(t *testing.T) {
	s := newTold(t)
	a := Statement{Epoch: 1, Agent: "a", Memory: 10}
	s.list(a, [2]int{1000, 500}, [2]int{1001, 500})
	s.BeginStatement(s.index, s.clock, "kea", a)
	s.say(1, [2]int{1001, 500})
	s.EndStatement(s.index, s.clock, "kea", 1, 0)
	for i := range 300 {
		s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: uint64(i + 2), Agent: "a"})
		s.say(uint64(i+2), [2]int{i, 500})
	}
	if !slices.ContainsFunc(s.byName["kea"].statements, func(x statement) bool { return x.Agent == severalAgents }) {
		t.Fatal("nothing was merged")
	}
	if left := numbers(s.settle()); len(left) < 301 || !slices.Contains(left, 1001) {
		t.Errorf("%d leases are left of 301 that nobody has ended", len(left))
	}
}

// TestAgentThatDiedWithinAStatement: a statement that nobody will end does not count as under way forever.
func TestAgentThatDiedWithinAStatement(t *testing.T) {
	s := newTold(t)
	begin := func(epoch uint64, agent string) {
		s.clock++
		s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: epoch, Agent: agent, Memory: 10})
	}
	for i, step := range []struct {
		do   func()
		want bool
	}{
		{func() { begin(1, "a") }, true},
		{func() { begin(2, "b") }, true},
		{func() { begin(3, "a") }, true},
		{func() { s.EndStatement(s.index, s.clock, "kea", 3, 0) }, true}, // b's
		{func() { s.EndStatement(s.index, s.clock, "kea", 2, 0) }, false},
		{func() { begin(2, "b") }, true},
		{func() { s.EndStatement(s.index, s.clock, "kea", 2, 0) }, false},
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
	s := newTold(t)
	older := func() {
		s.BeginStatement(s.index, s.clock, "kea", Statement{Epoch: 1, Agent: "a", Memory: 10})
		s.say(2, [2]int{1, 700})
		s.say(1, [2]int{1, 500})
	}
	s.list(Statement{Epoch: 2, Agent: "b", Memory: 20}, [2]int{1, 600})
	older()
	s.Forget(s.index, s.clock, "kea", Forget{})
	s.say(2, [2]int{1, 800})
	s.say(1, [2]int{1, 500})
	if got := s.settle(); got != "[1]" {
		t.Errorf("%s are there, want [1]: it was stated after the operator's word", got)
	}
}
