package rules_test

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

// TestWhatAMissingLeaseMeans goes through the table of judge.
func TestWhatAMissingLeaseMeans(t *testing.T) {
	a, b := store.Statement{Epoch: 1, Agent: "a", Memory: 10}, store.Statement{Epoch: 2, Agent: "b", Memory: 20}
	with := func(st store.Statement, change func(*store.Statement)) store.Statement {
		change(&st)
		return st
	}
	forgot := with(a, func(st *store.Statement) { st.Memory = 11 })
	again := with(a, func(st *store.Statement) { st.Epoch, st.Memory = 3, 12 })
	one, two, three := [2]int{1, 500}, [2]int{2, 500}, [2]int{3, 501}
	for _, tc := range []struct {
		name string
		then store.Statement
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
		{"the agent alone has begun again", with(a, func(st *store.Statement) { st.Epoch = 3 }), [][2]int{one}, "[1]"},
		{"the agent and its server have begun again", again, nil, "[1 2 3]"},
		{"another server has none of them", b, [][2]int{{7, 600}}, "[1 2 3 7]"},
		{"the partner of a pair lacks one", b, [][2]int{one, three}, "[1 2 3]"},
		{"a feeder of which nothing is known", store.Statement{Epoch: 9}, [][2]int{one, three}, "[1 3]"},
		{"the same, which has nothing", store.Statement{Epoch: 9}, nil, "[1 2 3]"},
		{"somebody who knows everything", store.Statement{Epoch: 9, All: true}, [][2]int{{8, 1}}, "[8]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := storetest.NewServer(t)
			s.List(a, one, two, three)
			if got := s.List(tc.then, tc.has...); got != tc.want {
				t.Errorf("%s are there, want %s", got, tc.want)
			}
			if got := s.List(tc.then, tc.has...); got != tc.want {
				t.Errorf("after another statement %s are there, want %s", got, tc.want)
			}
		})
	}
}

// TestLeaseThatAClockHasEnded: server b drops a lease, because its clock is ahead. That is no sign of a release, also after the clock is corrected.
func TestLeaseThatAClockHasEnded(t *testing.T) {
	for _, tc := range []struct {
		name                  string
		reportedByB, aDeletes bool
		retired               bool
		laterMemory           uint64
	}{
		{"a lacks it", true, false, false, 2},
		{"a has deleted it", true, true, false, 3},
		{"b is only presumed to have had it", false, true, false, 3},
		{"the same, and b is retired later", false, true, true, 3},
	} {
		for ahead, want := range map[uint32]uint64{0: 0, 3600: 1} {
			s, a, b := storetest.NewPair()
			s.LookAfter(10_000, "a")
			lease := storetest.Grant6(1, s.Now)
			lease.Binding.Valid = 600
			if tc.reportedByB {
				s.Send("x", b.Epoch, lease)
			}
			if tc.aDeletes {
				s.Send("x", a.Epoch, lease, s.EndOf(lease, binding.Deleted))
			}
			for _, clock := range []uint32{ahead, 0} {
				s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", b)
				s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", b.Epoch, store.StatementEnd{Now: uint32(s.Now/1000) + clock})
				s.LookAfter(30_000, "a", "b")
				s.Restart(t)
				b.Memory = tc.laterMemory
			}
			if want == 1 && !tc.reportedByB {
				knownCase(t, s.Len() == want, tc.name)
				continue
			}
			s.WantLeases(t, fmt.Sprintf("%s, b's clock was %d s ahead", tc.name, ahead), want)
			if tc.retired {
				s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Keep: true})
				s.LookAfter(60_000)
			}
			s.LookAfter(600_000, "a", "b")
			s.WantLeases(t, tc.name+", and it has run out", 0)
		}
	}
}

// TestReportedLossOfADHCPv6Server: the client may have renewed its lease while the server did not write its file.
func TestReportedLossOfADHCPv6Server(t *testing.T) {
	for lost, want := range map[bool]uint64{false: 0, true: 2} {
		s, a := storetest.NewDriver(), storetest.Run("a", 1)
		s.State6("x", a, storetest.Grant6(1, s.Now))
		s.LookAfter(0, "a")
		s.LookAfter(60_000)
		listed := storetest.Grant6(2, s.Now-15_000) // the file has an old version of it
		s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", a)
		s.Send("x", a.Epoch, listed)
		s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", a.Epoch, store.StatementEnd{Lost: lost})
		s.LookAfter(15_000, "a")
		s.WantLeases(t, fmt.Sprint("within a lifetime, lost ", lost), want)
		s.LookAfter(15_000, "a")
		s.WantLeases(t, "later", 0)
	}
}

// TestLeasesMissingAfterTheAgentsRestart: the server has kept its memory, but nobody has watched its clock. Lease n lasts for n times 10 minutes.
func TestLeasesMissingAfterTheAgentsRestart(t *testing.T) {
	for _, tc := range []struct {
		name               string
		unchanged, renewed []int
		want               uint64
	}{
		{"an unchanged lease runs out soon after the missing ones", []int{4, 20}, nil, 2},
		{"only a long lease is unchanged", []int{20}, []int{1}, 5},
		{"no lease is unchanged", nil, []int{1}, 5},
		{"and only two are missing", nil, []int{1, 2, 3}, 3},
	} {
		s, a := storetest.NewDriver(), storetest.Run("a", 1)
		grant := func(at binding.Time, clients ...int) (leases []binding.Change) {
			for _, n := range clients {
				leases = append(leases, storetest.Grant6(n, at))
				leases[len(leases)-1].Binding.Valid = uint32(600 * n)
			}
			return leases
		}
		began := s.Now
		s.State6("x", a, grant(began, 1, 2, 3, 4, 20)...)
		s.LookAfter(60_000)
		a.Epoch = storetest.Run("a", 2).Epoch
		s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", a)
		s.Send("x", a.Epoch, append(grant(began, tc.unchanged...), grant(s.Now, tc.renewed...)...)...)
		s.Restart(t)
		s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", a.Epoch, store.StatementEnd{Now: uint32(s.Now / 1000)})
		s.Settle()
		s.WantLeases(t, tc.name, tc.want)
	}
}

// A client releases its address while the agent is down, and a second client gets the address and releases it too. Only a loss of data after the
// first client's lease was reported can bring that lease back. The agent's very first resync is no such loss, although it repeats no known lease.
func TestUnseenReleaseReturnsOnlyAfterALaterLoss(t *testing.T) {
	grant := func(client int, at binding.Time) binding.Change {
		c := storetest.Grant6(client, at)
		c.Binding.Valid = 3600
		return c
	}
	for _, tc := range []struct {
		name               string
		memory             uint64 // of the resync after the agent's restart
		isListed, isBackup bool   // whether that resync lists the second client; whether a last resync shows older data
		want               uint64
	}{
		{"the agent restarts", 1, true, false, 1},
		{"the machine restarts", 2, true, false, 1},
		{"the second client comes after the machine's restart", 2, false, false, 1},
		{"the server is restored later", 2, true, true, 2},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s, a := storetest.NewDriver(), storetest.Run("a", 1)
			first, other := grant(1, s.Now-60_000), grant(2, s.Now-60_000)
			s.State6("x", a, first, other)
			s.LookAlone(10, proof.None, "a")

			s.Now += 10_000
			second := grant(3, s.Now)
			second.Binding.Prefix = first.Binding.Prefix
			if a.Epoch, a.Memory = a.Epoch+1, tc.memory; tc.isListed {
				s.State6("x", a, second, other)
			} else {
				s.State6("x", a, other)
				s.Send("x", a.Epoch, second)
			}
			s.LookAlone(10, proof.None, "a")
			s.Send("x", a.Epoch, s.EndOf(second, binding.Released))
			s.LookAlone(10, proof.None, "a")
			s.Restart(t)

			if a.Memory++; tc.isBackup {
				other = grant(2, other.Binding.LastTransaction-60_000)
			}
			s.State6("x", a, other)
			s.LookAlone(10, proof.None, "a")
			s.WantLeases(t, "after the last resync", tc.want)
		})
	}
}

// A lease table is emptied while the agent is down, which does not change its Memory. The first client may still use its lease.
func TestUnseenEndIsTakenBackAfterAWipe(t *testing.T) {
	s, a := storetest.NewDriver(), storetest.Run("a", 1)
	look := func() {
		s.Now += 1000
		s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: "a", Complete: s.Now, Partner: proof.Shared, Database: 7, Runs: true}})
		s.Settle()
	}
	var leases []binding.Change
	for client := range 30 {
		leases = append(leases, storetest.Grant6(1+client, s.Now))
	}
	s.State6("x", a, leases...)
	look()

	second := storetest.Grant6(99, s.Now)
	second.Binding.Prefix = leases[0].Binding.Prefix
	a.Epoch++
	listed, other := storetest.Grant6(40, s.Now-500), storetest.Grant6(41, s.Now-500)
	s.State6("x", a, second, listed, other)
	look()
	s.Send("x", a.Epoch, s.EndOf(second, binding.Released))
	look()
	s.WantLeases(t, "after the second client has left", 32)

	// The wipe says nothing about a lease that the server has listed afterwards, although its transaction is older than that resync.
	third := storetest.Grant6(100, s.Now)
	third.Binding.Prefix = listed.Binding.Prefix
	a.Epoch++
	s.State6("x", a, third, other)
	look()
	s.Send("x", a.Epoch, s.EndOf(third, binding.Released))
	look()
	s.WantLeases(t, "after the third client has left", 31)
}

// At its start, Kea's agent sends the lease file with one Memory, and then Kea's list with another. An operator overwrites a lease before the list has
// reached it. That looks like a loss, so the overwritten lease returns when the new client leaves.
func TestLeaseOverwrittenDuringTheFirstList(t *testing.T) {
	s, a := storetest.NewDriver(), storetest.Run("a", 1)
	first, second := storetest.Grant6(1, s.Now), storetest.Grant6(2, s.Now+1000)
	first.Binding.Valid, second.Binding.Prefix = 3600, first.Binding.Prefix
	s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", a)
	s.Send("x", a.Epoch, first)

	s.Now, a.Memory = s.Now+1000, 2
	s.State6("x", a, second)
	s.LookAlone(2, proof.None, "a")
	s.Send("x", a.Epoch, s.EndOf(second, binding.Released))
	s.LookAlone(2, proof.None, "a")
	knownCase(t, s.Len() == 0, "the overwritten lease stays ended")
}
