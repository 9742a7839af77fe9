package source_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// TestAgentsOfAPair lets the agents of servers that share their leases make full statements at the same time, while clients come and go: in
// the end there is exactly what the servers have, and no lease that all have is away for a moment.
func TestAgentsOfAPair(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		const all = 6
		s := storetest.NewServer(t)
		second := 500
		has := map[int]int{} // the second at which the client got it
		type agent struct {
			st store.Statement
			at int // what it states next; below 0: it makes no statement
		}
		agents := []*agent{{store.Statement{Epoch: 1, Agent: "a", Memory: 10}, -1}, {store.Statement{Epoch: 2, Agent: "b"}, -1}, {store.Statement{Epoch: 3, Agent: "b"}, -1}}
		var log []string
		note := func(format string, args ...any) { log = append(log, fmt.Sprintf(format, args...)) }
		check := func() {
			live := s.Settle()
			for _, n := range slices.Sorted(maps.Keys(has)) {
				if !slices.Contains(storetest.Numbers(live), n) {
					r.Fatalf("%d is away: %s are there; %v", n, live, log)
				}
			}
		}
		step := func(a *agent) {
			switch {
			case a.at < 0:
				note("%d begins", a.st.Epoch)
				s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", a.st)
				a.at = 0
			case a.at < all:
				if given, ok := has[a.at]; ok {
					note("%d states %d", a.st.Epoch, a.at)
					s.Say(a.st.Epoch, [2]int{a.at, given})
				}
				a.at++
			default:
				note("%d ends", a.st.Epoch)
				s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", a.st.Epoch, store.StatementEnd{})
				a.at = -1
			}
		}
		for range rapid.IntRange(1, 60).Draw(r, "steps") {
			a := rapid.SampledFrom(agents).Draw(r, "agent")
			if rapid.IntRange(0, 3).Draw(r, "what") > 0 {
				step(a)
				check()
				continue
			}
			second += 2
			s.Clock += 2000
			n := rapid.IntRange(0, all-1).Draw(r, "client")
			if _, there := has[n]; there {
				note("%d tells the end of %d", a.st.Epoch, n)
				delete(has, n)
				s.Apply(store.Batch{Index: storetest.Context(s.Store).Index, Clock: s.Clock, Source: "kea", Epoch: a.st.Epoch, Changes: []binding.Change{{Event: binding.End, Reason: binding.Released,
					Binding: binding.Binding{Kind: binding.PD, Prefix: storetest.Delegated(n), DUID: fmt.Append(nil, "client ", n), IAID: 1, LastTransaction: binding.Time(second) * 1000}}}})
			} else {
				note("%d tells %d", a.st.Epoch, n)
				has[n] = second
				s.Say(a.st.Epoch, [2]int{n, second})
			}
			check()
		}
		for _, a := range agents {
			for a.at >= 0 {
				step(a)
			}
		}
		for range 2 {
			for _, a := range agents {
				for step(a); a.at >= 0; {
					step(a)
				}
			}
		}
		check()
		if live := storetest.Numbers(s.Settle()); len(live) != len(has) {
			r.Fatalf("%v are there, the servers have %v; %v", live, has, log)
		}
	})
}

// TestAgentThatHasListedNothingYet lets one agent of a pair begin anew and read its server's lease file, as it was before the clients spoke
// to the partner. Neither an old row nor an end of long ago counts against what the partner said; news does, in its order.
func TestAgentThatHasListedNothingYet(t *testing.T) {
	for name, agents := range map[string][2]store.Statement{
		"agents of now":               {{Epoch: 1, Agent: "a", Memory: 10}, {Epoch: 2, Agent: "b", Memory: 20}},
		"agents of the release":       {{Epoch: 1}, {Epoch: 2}},
		"the partner begins anew too": {{Epoch: 1, Agent: "a", Memory: 10}, {Epoch: 3}},
	} {
		t.Run(name, func(t *testing.T) {
			s := storetest.NewServer(t)
			s.List(agents[0], [2]int{1, 400}, [2]int{2, 400}, [2]int{3, 400})
			if agents[1].Epoch == 2 {
				s.List(agents[1], [2]int{1, 400}, [2]int{2, 400}, [2]int{3, 400})
			}
			s.Say(agents[1].Epoch, [2]int{1, 700}, [2]int{2, 700}, [2]int{3, 700})
			const anew = 9
			s.End(anew, [2]int{1, 400})
			s.Say(anew, [2]int{2, 400})
			if got := fmt.Sprint(s.Settle(), " ", s.Transactions()); got != "[1 2 3] [700 700 700]" {
				t.Errorf("%s are there after old rows", got)
			}
			s.End(anew, [2]int{3, 800})
			s.Say(anew, [2]int{2, 800})
			if got := fmt.Sprint(s.Settle(), " ", s.Transactions()); got != "[1 2] [700 800]" {
				t.Errorf("%s are there after news", got)
			}
			if s.Say(anew, [2]int{3, 800}); s.Settle() != "[1 2 3]" {
				t.Error("a lease was given back and given again within a second, and is not there")
			}
		})
	}
}

// TestOldMemoryReturnsAfterALoss: a server's lease file was lost while it ran on. Its agent notices, and lists what is left with another memory; when
// the agent begins anew it knows the server by its process again. What the file had stays as it was, for its clients use it.
func TestOldMemoryReturnsAfterALoss(t *testing.T) {
	s := storetest.NewServer(t)
	a := store.Statement{Epoch: 1, Agent: "a", Memory: 10}
	s.List(a, [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 500})
	a.Memory = 11
	s.List(a, [2]int{4, 600})
	for epoch := range uint64(3) {
		if got := s.List(store.Statement{Epoch: 2 + epoch, Agent: "a", Memory: 10}, [2]int{1, 400}, [2]int{4, 600}); got != "[1 2 3 4]" {
			t.Errorf("%s are there", got)
		}
	}
	if got := fmt.Sprint(s.Transactions()); got != "[500 500 500 600]" {
		t.Errorf("transactions %s: an old copy that came back is no news", got)
	}
	if got := s.List(store.Statement{Epoch: 4, Agent: "a", Memory: 10}); got != "[1 2 3]" {
		t.Errorf("%s are there; the server has given up 4, which it remembered", got)
	}
}

// TestLastReportCountsWithoutAgents: a person, or a script, that tells single leases of a source which only complete lists were made of may
// correct what was said before.
func TestLastReportCountsWithoutAgents(t *testing.T) {
	s := storetest.NewServer(t)
	s.List(store.Statement{Epoch: 1, All: true}, [2]int{1, 400}, [2]int{2, 700})
	s.Say(2, [2]int{1, 700})
	s.Say(3, [2]int{1, 500}, [2]int{2, 500})
	if got := fmt.Sprint(s.Settle(), " ", s.Transactions()); got != "[1 2] [500 500]" {
		t.Errorf("%s are there", got)
	}
}
