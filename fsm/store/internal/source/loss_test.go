package source_test

import (
	"cmp"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestDoubtLastsForTheConfiguredLeaseTime(t *testing.T) {
	const week = 7 * 86400
	s := storetest.NewDriver()
	s.State("x", storetest.Run("a", 1), storetest.Host4("192.0.2.1", 1, s.Now-10_000))
	s.Looked("x", "a", proof.None)
	s.Now += 60_000
	st := storetest.Run("a", 2)
	s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st)
	s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st.Epoch, store.StatementEnd{Dated: true, LongestLease: week})
	if got := storetest.Sources(s.Store).ByName["x"].Trust.LostUntil - s.Now; got != week*1000 {
		t.Errorf("in doubt for %d ms, want a week", got)
	}
}

// TestDatabaseThatWasWipedUnseenKeepsItsLeases: the agents of a database keep its Memory when they restart, whatever was deleted meanwhile.
func TestDatabaseThatWasWipedUnseenKeepsItsLeases(t *testing.T) {
	for name, tc := range map[string]struct {
		database        uint64
		had, left, want int
	}{
		"most were deleted":        {7, 30, 4, 4},
		"nearly all were deleted":  {7, 30, 2, 30},
		"all were deleted":         {7, 3, 0, 3},
		"one customer was deleted": {7, 2, 0, 0},
		"no database":              {0, 30, 0, 0},
	} {
		s, epoch := storetest.NewDriver(), uint64(0)
		var leases []binding.Change
		for i := range tc.had {
			leases = append(leases, storetest.Grant6(1+i, s.Now))
		}
		restartAgent := func(agent string, leases []binding.Change) {
			epoch++
			st := storetest.Run(agent, epoch)
			st.Memory = 99
			s.State6("x", st, leases...)
			s.Now += 1000
			s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: agent, Complete: s.Now, Partner: proof.Shared, Database: tc.database, Runs: true}})
			s.Settle()
		}
		restartAgent("a", leases)
		restartAgent("b", leases)
		for _, agent := range []string{"a", "a", "b"} {
			restartAgent(agent, leases[:tc.left])
		}
		s.WantLeases(t, name, uint64(tc.want))
	}
}

// TestNewestLeaseCountsAsMissing: a failover loses the leases of its last moments, and the operator decides by this number whether to forget them.
func TestNewestLeaseCountsAsMissing(t *testing.T) {
	s := storetest.NewDriver()
	kept, lost := storetest.Grant6(1, s.Now), storetest.Grant6(2, s.Now)
	s.State6("x", storetest.Run("a", 1), kept, lost)
	s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: "a", Complete: s.Now, Partner: proof.Shared, Database: 7, Runs: true}})
	s.Now += 1000
	s.State6("x", storetest.Run("a", 2), kept)
	if got := s.Comparisons("x"); len(got) != 1 || got[0].Missing != 1 {
		t.Errorf("%+v, want one missing lease", got)
	}
}

// resyncDated makes a resync of data that is so many seconds old.
func resyncDated(s *storetest.Driver, st store.Statement, age uint32, changes ...binding.Change) {
	st.IPv4 = true
	s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st)
	s.Send("x", st.Epoch, changes...)
	s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st.Epoch, store.StatementEnd{Dated: true, DataAge: age, LongestLease: 7200})
	s.Settle()
}

func isInDoubt(s *storetest.Driver) bool { return s.Sources()[0].LostUntil > s.Now }

func TestOnlyASourceThatHasHadALeaseCanLoseOne(t *testing.T) {
	for _, hadOne := range []bool{false, true} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		resyncDated(s, storetest.Run("a", 1), 0, storetest.PairPool())
		if hadOne {
			s.Send("x", storetest.Run("a", 1).Epoch, storetest.Host4("192.0.2.1", 1, s.Now-999_000))
		}
		s.LookAlone(5, proof.None, "a")
		s.Now += 10_000
		resyncDated(s, storetest.Run("a", 2), 1, storetest.PairPool(), storetest.Host4("192.0.2.2", 2, s.Now))
		if isInDoubt(s) != hadOne {
			t.Errorf("has had a lease: %v; in doubt: %v", hadOne, !hadOne)
		}
	}
}

// A new pair gives its first lease while its agents start. The second list ends before the first agent has said that its server has a partner.
func TestFirstListsOfANewPairShowNoLoss(t *testing.T) {
	for name, tc := range map[string]struct {
		second             string
		isAlone, wantDoubt bool
	}{
		"a pair":                             {second: "b"},
		"a single server has lost its file":  {second: "a", wantDoubt: true},
		"the same, and its agent is renamed": {second: "b", isAlone: true, wantDoubt: true},
	} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		resyncDated(s, storetest.Run("a", 1), 0, storetest.PairPool(), storetest.Host4("192.0.2.1", 1, s.Now))
		if tc.isAlone {
			s.LookAlone(1, proof.None, "a")
		}
		s.Now += 500
		resyncDated(s, storetest.Run(tc.second, 2), 0, storetest.PairPool())
		if isInDoubt(s) != tc.wantDoubt {
			t.Errorf("%s: in doubt: %v", name, !tc.wantDoubt)
		}
	}
}

func TestLeaseOutsideTheNewPoolsShowsNoLoss(t *testing.T) {
	for pool, wantDoubt := range map[string]bool{"192.0.2.0/28": true, "192.0.2.0/29": false} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		kept, dropped := storetest.Host4("192.0.2.1", 1, s.Now-60_000), storetest.Host4("192.0.2.9", 2, s.Now)
		resyncDated(s, storetest.Run("a", 1), 100, storetest.Subnet4("n", "192.0.2.0/24", "192.0.2.0/28"), kept, dropped)
		s.LookAlone(3, proof.None, "a")
		s.Now += 20_000
		resyncDated(s, storetest.Run("a", 2), 100, storetest.Subnet4("n", "192.0.2.0/24", pool), kept)
		s.WantLeases(t, pool, 2)
		if isInDoubt(s) != wantDoubt {
			t.Errorf("with the pool %s: in doubt %v", pool, !wantDoubt)
		}
	}
}

// While the agent a is away, b restarts without the newest lease.
func TestPartnersAgentEndsASuspicion(t *testing.T) {
	for name, tc := range map[string]struct {
		before                        proof.Partner
		apart                         []string // the agents that report a split for a while, when a returns
		isInUse                       bool     // whether a still has the lease
		end                           binding.State
		restarts, lostFile, wantDoubt bool
	}{
		"the lease was not released":      {before: proof.Updated, isInUse: true, wantDoubt: true},
		"Kea has deleted the lease":       {before: proof.Updated, end: binding.Deleted},
		"it returns":                      {before: proof.Updated},
		"the pair was apart":              {before: proof.Apart, wantDoubt: true},
		"its server has restarted too":    {before: proof.Updated, restarts: true, wantDoubt: true},
		"the pair has split since":        {before: proof.Updated, apart: []string{"a", "b"}, wantDoubt: true},
		"it has not asked its server yet": {before: proof.Updated, apart: []string{"a"}},
		"the file is new":                 {before: proof.Updated, lostFile: true, wantDoubt: true},
	} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		leases := []binding.Change{storetest.Host4("192.0.2.1", 1, s.Now-60_000), storetest.Host4("192.0.2.2", 2, s.Now)}
		resyncDated(s, storetest.Run("a", 1), 100, leases...)
		resyncDated(s, storetest.Run("b", 2), 100, leases...)
		s.LookAlone(3, tc.before, "a", "b")
		if s.Now += 20_000; tc.lostFile {
			resyncDated(s, storetest.Run("b", 3), 0)
		} else {
			resyncDated(s, storetest.Run("b", 3), 100, leases[0])
		}
		if s.LookAfter(2000, "b"); !isInDoubt(s) {
			t.Errorf("%s: no doubt while a is away", name)
		}
		if s.Restart(t); tc.restarts {
			resyncDated(s, storetest.Run("a", 4), 100, leases[0])
		} else if !tc.isInUse {
			s.Send("x", 1, s.EndOf(leases[1], cmp.Or(tc.end, binding.Released)))
		}
		if s.LookAlone(2, proof.Apart, tc.apart...); !isInDoubt(s) {
			t.Errorf("%s: no doubt before a sees the pair well", name)
		}
		if s.LookAfter(2000, "a", "b"); isInDoubt(s) != tc.wantDoubt {
			t.Errorf("%s: in doubt: %v", name, !tc.wantDoubt)
		}
	}
}

func TestCopyWithTheSameEndIsNotMissing(t *testing.T) {
	s := storetest.NewDriver()
	s.SetLevel(level.Max)
	granted, copied := storetest.Grant6(1, s.Now), storetest.Grant6(1, s.Now-1000)
	copied.Binding.Valid++
	s.State6("x", storetest.Run("a", 1), granted)
	s.State6("x", storetest.Run("b", 2), copied)
	s.LookAfter(7000, "a", "b")
	s.State6("x", storetest.Run("a", 3))
	if s.Send("x", storetest.Run("a", 3).Epoch, copied); s.Comparisons("x")[0].Missing != 0 {
		t.Errorf("before the next resync: %+v", s.Comparisons("x"))
	}
	if s.State6("x", storetest.Run("a", 3), copied); s.Comparisons("x")[0].Missing != 0 {
		t.Errorf("%+v", s.Comparisons("x"))
	}
}

func TestOlderVersionsCountAsMissing(t *testing.T) {
	s := storetest.NewDriver()
	s.SetLevel(level.Max)
	old, renewed := storetest.Grant6(1, s.Now-5000), storetest.Grant6(1, s.Now)
	s.State6("x", storetest.Run("a", 1), renewed)
	s.State6("x", storetest.Run("b", 2), renewed)
	s.LookAfter(7000, "a", "b")
	for i, agent := range []string{"a", "b"} {
		s.State6("x", storetest.Run(agent, uint64(3+i)), old)
		if got := s.Comparisons("x")[i]; got.Missing != 1 {
			t.Errorf("after the restore of %s: %+v", agent, got)
		}
	}
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Missing: true})
	if s.State6("x", storetest.Run("b", 4), old); s.Comparisons("x")[0].Missing != 0 {
		t.Errorf("after the operator's word: %+v", s.Comparisons("x"))
	}
}

func TestLostLeaseIsAnsweredWhileAllServersAreInMaintenance(t *testing.T) {
	s := storetest.NewDriver()
	s.SetLevel(level.Max)
	s.State6("x", storetest.Run("a", 1), storetest.Grant6(1, s.Now))
	s.Looked("x", "a", proof.None)
	s.Now += 15_000
	s.State6("x", storetest.Run("a", 2))
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: "a", Maintenance: true})
	s.LookAfter(10_000)
	if e, ok := s.Active(1); !ok || e.GraceUntil <= s.Now {
		t.Errorf("readers get %+v", e)
	}
}

// The server of b loses its file while no agent looks. Then the one lease that the cluster knows comes back.
func TestWhichDoubtEndsWithRestoredData(t *testing.T) {
	for name, tc := range map[string]struct {
		before              proof.Partner
		saysLost, wantDoubt bool
	}{
		"the partner has all":             {before: proof.Updated},
		"the server has served alone":     {before: proof.Apart, wantDoubt: true},
		"the agent knows of other leases": {before: proof.Updated, saysLost: true, wantDoubt: true},
	} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		lease := storetest.Host4("192.0.2.1", 1, s.Now)
		resyncDated(s, storetest.Run("a", 1), 100, lease)
		resyncDated(s, storetest.Run("b", 2), 100, lease)
		s.LookAlone(3, tc.before, "a", "b")
		s.Now += 20_000
		empty := storetest.Run("b", 3)
		empty.IPv4 = true
		s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", empty)
		s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", empty.Epoch, store.StatementEnd{Dated: true, Lost: tc.saysLost, LongestLease: 7200})
		s.Settle()
		if s.LookAfter(2000, "b"); !isInDoubt(s) {
			t.Errorf("%s: no doubt without the file", name)
		}
		s.Restart(t)
		resyncDated(s, storetest.Run("b", 4), 100, lease)
		if s.LookAfter(2000, "b"); isInDoubt(s) != tc.wantDoubt {
			t.Errorf("%s: in doubt: %v", name, !tc.wantDoubt)
		}
	}
}

// Only b gets a renewal, and then deletes the lease. The server of a restarts with the version that it has always had.
func TestInheritedVersionShowsNoLoss(t *testing.T) {
	for _, isRepeated := range []bool{false, true} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		lease, renewal := storetest.Host4("192.0.2.1", 1, s.Now-60_000), storetest.Host4("192.0.2.1", 1, s.Now)
		resyncDated(s, storetest.Run("a", 1), 100, lease)
		resyncDated(s, storetest.Run("b", 2), 100, lease)
		s.LookAlone(3, proof.Apart, "a", "b")
		s.Send("x", storetest.Run("b", 2).Epoch, renewal, s.EndOf(renewal, binding.Deleted))
		if isRepeated {
			resyncDated(s, storetest.Run("b", 2), 100, s.EndOf(renewal, binding.Deleted))
		}
		s.Now += 20_000
		if resyncDated(s, storetest.Run("a", 3), 100, lease); isInDoubt(s) {
			t.Errorf("the source is in doubt; a resync has repeated the deletion: %v", isRepeated)
		}
	}
}

func TestLostLeaseStaysWhileNoAgentLooks(t *testing.T) {
	s := storetest.NewDriver()
	s.SetLevel(level.Max)
	lease := storetest.Grant6(1, s.Now)
	lifetime := binding.Time(lease.Binding.Valid) * 1000
	s.State6("x", storetest.Run("a", 1), lease)
	s.Looked("x", "a", proof.None)
	s.Now += lifetime + 1000
	s.State6("x", storetest.Run("a", 2))
	s.LookAfter(1000, "a")
	s.LookAfter(2 * lifetime)
	if e, ok := s.Active(1); !ok || e.GraceUntil <= s.Now {
		t.Errorf("while the client may have renewed again, readers get %+v", e)
	}
	s.LookAfter(1000, "a")
	s.WantLeases(t, "after the next look", 0)
}

func TestResyncKeepsALeaseThatItsServersHaveShortened(t *testing.T) {
	s := storetest.NewDriver()
	s.SetLevel(level.Max)
	a, b := storetest.Run("a", 1), storetest.Run("b", 2)
	held, older := storetest.Grant6(1, s.Now), storetest.Grant6(1, s.Now-5000)
	held.Binding.Stamp -= 20 // by a clock that is behind, so the pair prefers the older lease
	held.Binding.Valid = 100
	older.Binding.Preferred, older.Binding.Valid = 10, 10
	s.State6("x", a, held)
	s.State6("x", b)
	s.LookAfter(0, "a", "b")
	s.Send("x", b.Epoch, older)
	s.LookAfter(10_000, "a", "b")
	s.State6("x", storetest.Run("a", 3))
	s.State6("x", b)
	s.LookAfter(40_000, "a", "b")
	s.LookAfter(1000, "a", "b")
	s.WantLeases(t, "both servers have dropped it", 1)
}

// A lease from after the loss is missing for a moment, too. Its return says nothing about the data that was lost first.
func TestLeaseFromAfterALossEndsNoDoubt(t *testing.T) {
	s := storetest.NewDriver()
	s.SetLevel(level.Max)
	resyncDated(s, storetest.Run("a", 1), 100, storetest.Host4("192.0.2.1", 1, s.Now))
	s.LookAlone(3, proof.None, "a")
	s.Now += 20_000
	kept, later := storetest.Host4("192.0.2.2", 2, s.Now-4000), storetest.Host4("192.0.2.3", 3, s.Now-2000)
	resyncDated(s, storetest.Run("a", 2), 4, kept, later)
	s.LookAlone(7, proof.None, "a")
	s.Restart(t)
	resyncDated(s, storetest.Run("a", 3), 11, kept)
	s.Send("x", storetest.Run("a", 3).Epoch, later)
	if s.LookAlone(3, proof.None, "a"); !isInDoubt(s) {
		t.Error("the doubt has ended")
	}
}

// Both agents begin a new session at once, as after sources forget, and a lists an older version.
func TestPartnerWithTheSameDataHasWatched(t *testing.T) {
	for memory, wantDoubt := range map[uint64]bool{storetest.Run("b", 2).Memory: false, 9: true} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		older, lease := storetest.Host4("192.0.2.1", 1, s.Now-60_000), storetest.Host4("192.0.2.1", 1, s.Now)
		resyncDated(s, storetest.Run("b", 2), 100, older)
		resyncDated(s, storetest.Run("a", 1), 100, lease)
		s.LookAlone(3, proof.Updated, "a", "b")
		again := storetest.Run("b", 3)
		s.Now, again.Memory = s.Now+100, memory
		resyncDated(s, again, 100)
		if resyncDated(s, storetest.Run("a", 4), 100, older); isInDoubt(s) != wantDoubt {
			t.Errorf("b returns with the memory %d: in doubt: %v", memory, !wantDoubt)
		}
	}
}

// Both servers are restored, and their agents are back within seconds. Only the first to list shows the older version.
func TestQuickRestoreOfBothServers(t *testing.T) {
	for _, hasPartnerWatched := range []bool{false, true} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		older, lease := storetest.Host4("192.0.2.1", 1, s.Now-60_000), storetest.Host4("192.0.2.1", 1, s.Now)
		resyncDated(s, storetest.Run("b", 2), 100, older)
		resyncDated(s, storetest.Run("a", 1), 100, lease)
		s.LookAlone(3, proof.Updated, "a", "b")
		s.Now += 3000
		s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", storetest.Run("a", 3)) // Kea's agent begins one that never ends
		s.Now += 10
		resyncDated(s, storetest.Run("a", 3), 100, older)
		s.Restart(t)
		if hasPartnerWatched {
			s.LookAlone(3, proof.Updated, "a", "b")
			s.Now += 10_000
		}
		if resyncDated(s, storetest.Run("b", 4), 100, older); isInDoubt(s) == hasPartnerWatched {
			t.Errorf("the partner's agent has watched: %v, and in doubt: %[1]v", hasPartnerWatched)
		}
	}
}

// A clock was ahead, and has been corrected. Then the agent is away for a while.
func TestRestoreAfterAClockWasAhead(t *testing.T) {
	type leases = []binding.Change
	now := storetest.NewDriver().Now
	ahead, corrected := storetest.Host4("192.0.2.1", 1, now), storetest.Host4("192.0.2.1", 1, now-5000)
	ahead.Binding.Stamp += 3000
	aheadAgain, renewed, other := ahead, storetest.Host4("192.0.2.1", 1, now+20_000), storetest.Host4("192.0.2.2", 2, now-5000)
	aheadAgain.Binding.LastTransaction += 20_000
	stillAhead := aheadAgain
	stillAhead.Binding.LastTransaction -= 500
	for name, tc := range map[string]struct {
		before, after leases
		wantDoubt     bool
	}{
		"nothing is lost":                 {leases{ahead, other}, leases{aheadAgain, other}, false},
		"the clock has gone ahead":        {leases{corrected}, leases{stillAhead}, false},
		"a later lease is missing":        {leases{ahead, other}, leases{aheadAgain}, true},
		"the version dated ahead is back": {leases{corrected}, leases{aheadAgain}, true},
		"a renewal may hide a restore":    {leases{ahead}, leases{renewed}, true},
	} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		resyncDated(s, storetest.Run("a", 1), 100, tc.before...)
		s.LookAlone(3, proof.None, "a")
		s.Now = now + 20_000
		if resyncDated(s, storetest.Run("a", 2), 100, tc.after...); isInDoubt(s) != tc.wantDoubt {
			t.Errorf("%s: in doubt: %v", name, !tc.wantDoubt)
		}
	}
}

// The first list of a restored pair replaces the stored version, so the second shows nothing.
func TestPairIsRestoredToALeaseDatedAhead(t *testing.T) {
	for _, first := range []string{"a", "b"} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		resyncDated(s, storetest.Run("a", 1), 100, storetest.Host4("192.0.2.1", 1, s.Now))
		resyncDated(s, storetest.Run("b", 2), 100, storetest.Host4("192.0.2.1", 1, s.Now))
		s.LookAlone(3, proof.Updated, "a", "b")
		s.Now += 20_000
		ahead := storetest.Host4("192.0.2.1", 1, s.Now)
		ahead.Binding.Stamp += 3000
		if resyncDated(s, storetest.Run(first, 3), 100, ahead); !isInDoubt(s) {
			t.Errorf("no doubt after the list of %s", first)
		}
	}
}

// The cluster has seen only a release since the backup. Then both servers restart while their agents are away, and one lists that lease.
func TestRestoreThatUndoesOnlyARelease(t *testing.T) {
	a, b := storetest.Run("a", 1), storetest.Run("b", 2)
	for _, reason := range []binding.State{binding.Released, binding.Deleted} {
		for name, tc := range map[string]struct {
			enders    []store.Statement
			forget    store.Forget
			isNew     bool
			behind    uint32 // seconds
			wantDoubt bool
		}{
			"a restore":                       {enders: []store.Statement{a, b}, wantDoubt: true},
			"the client has returned":         {enders: []store.Statement{a, b}, isNew: true},
			"the same, with the clock behind": {enders: []store.Statement{a, b}, isNew: true, behind: 60},
			"the server has missed the end":   {enders: []store.Statement{b}},
			"the partner has missed the end":  {enders: []store.Statement{a}},
			"the partner is in maintenance":   {enders: []store.Statement{a}, forget: store.Forget{Agent: "b", Maintenance: true}},
			"the partner has no agent":        {enders: []store.Statement{a}, forget: store.Forget{Agent: "b"}},
		} {
			s := storetest.NewDriver()
			s.SetLevel(level.Max)
			kept, released := storetest.Host4("192.0.2.1", 1, s.Now), storetest.Host4("192.0.2.2", 2, s.Now)
			resyncDated(s, a, 100, kept, released)
			resyncDated(s, b, 100, kept, released)
			s.LookAlone(3, proof.Updated, "a", "b")
			if tc.forget.Agent != "" {
				s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", tc.forget)
				s.Settle()
			}
			for _, ender := range tc.enders {
				s.Send("x", ender.Epoch, s.EndOf(released, reason))
			}
			s.Now += 20_000
			if tc.isNew {
				released = storetest.Host4("192.0.2.2", 2, s.Now-5000)
				released.Binding.Stamp -= tc.behind
			}
			if resyncDated(s, storetest.Run("a", 3), 100, kept, released); isInDoubt(s) != tc.wantDoubt {
				t.Errorf("%s, %v: in doubt: %v", name, reason, !tc.wantDoubt)
			}
		}
	}
}

// The lists of a restored pair overlap. The second takes the generation that the first has just emptied.
func TestRestoredServersListAtOnce(t *testing.T) {
	s := storetest.NewDriver()
	s.SetLevel(level.Max)
	kept, older := storetest.Host4("192.0.2.2", 2, s.Now), storetest.Host4("192.0.2.1", 1, s.Now-60_000)
	resyncDated(s, storetest.Run("b", 2), 100)
	resyncDated(s, storetest.Run("a", 1), 100, kept, storetest.Host4("192.0.2.1", 1, s.Now))
	s.LookAlone(3, proof.Updated, "a", "b")
	s.Now += 20_000
	a, b := storetest.Run("a", 3), storetest.Run("b", 4)
	s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", a)
	s.Send("x", a.Epoch, kept, older)
	for range 2 {
		s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", b)
	}
	s.Send("x", b.Epoch, kept, older)
	s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", a.Epoch, store.StatementEnd{Dated: true, DataAge: 100})
	if !isInDoubt(s) {
		t.Error("no doubt")
	}
}

// Only a is restored, and its agent is back within seconds. Just before, its partner's agent has listed its leases again.
func TestPartnerThatListsItsDataAgainHasWatched(t *testing.T) {
	for name, tc := range map[string]struct {
		memory      uint64
		isLeaseLost bool
	}{"the same data": {storetest.Run("b", 2).Memory, false}, "all leases from other data": {9, false}, "other data without its lease": {9, true}} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		older, lease := storetest.Host4("192.0.2.1", 1, s.Now-60_000), storetest.Host4("192.0.2.1", 1, s.Now)
		partner, partnersLease := storetest.Run("b", 2), storetest.Host4("192.0.2.2", 2, s.Now)
		resyncDated(s, partner, 100, partnersLease)
		resyncDated(s, storetest.Run("a", 1), 100, lease)
		s.LookAlone(3, proof.Updated, "a", "b")
		s.Now, partner.Memory = s.Now+1000, tc.memory
		if tc.isLeaseLost {
			resyncDated(s, partner, 100)
		} else {
			resyncDated(s, partner, 100, partnersLease)
		}
		s.Restart(t)
		if resyncDated(s, storetest.Run("a", 3), 100, older); isInDoubt(s) != tc.isLeaseLost {
			t.Errorf("the partner has listed %s, and in doubt: %v", name, !tc.isLeaseLost)
		}
	}
}

// A lease is reported by a clock that is a minute behind. That clock is then set, and the server's next resync lacks the lease.
func TestLeaseThatRanOutByACorrectedClockShowsNoLoss(t *testing.T) {
	for name, tc := range map[string]struct {
		left, away, ahead        uint32 // seconds: of the lease by its stamp, of the agent, and of the server's clock in the end
		isSameSession, wantDoubt bool
	}{
		"it has run out":                  {0, 0, 0, false, false},
		"the agent was away":              {0, 10, 0, false, true},
		"it still runs":                   {30, 0, 0, false, true},
		"the clock has gone too far":      {30, 0, 60, false, true},
		"too far, beside a running agent": {30, 0, 60, true, false},
		"too far, without an agent":       {30, 10, 60, true, true},
	} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		lease := storetest.Host4("192.0.2.1", 1, s.Now)
		lease.Binding.LastTransaction -= binding.Time(lease.Binding.Valid-tc.left-60) * 1000
		lease.Binding.Stamp = uint32(lease.Binding.LastTransaction/1000) - 60
		resyncDated(s, storetest.Run("a", 1), 100_000, lease)
		s.LookAlone(3, proof.None, "a")
		s.Now += binding.Time(tc.away) * 1000
		st := storetest.Run("a", 2)
		if tc.isSameSession {
			st.Epoch = storetest.Run("a", 1).Epoch
		}
		s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st)
		end := store.StatementEnd{Now: uint32(s.Now/1000) + tc.ahead, Dated: true, DataAge: 100_000, LongestLease: 7200}
		s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st.Epoch, end)
		s.Restart(t)
		if s.Settle(); isInDoubt(s) != tc.wantDoubt {
			t.Errorf("%s: in doubt: %v", name, !tc.wantDoubt)
		}
	}
}

// Both agents are away. Their servers return one after the other, in either order. If both lack the newest lease, they may lack unread ones too.
func TestRestoreOfBothServersInTurns(t *testing.T) {
	for _, order := range [][2]string{{"a", "b"}, {"b", "a"}} {
		for _, areBothRestored := range []bool{false, true} {
			s := storetest.NewDriver()
			s.SetLevel(level.Max)
			old, newest := storetest.Host4("192.0.2.1", 1, s.Now-60_000), storetest.Host4("192.0.2.2", 2, s.Now)
			resyncDated(s, storetest.Run("a", 1), 100, old, newest)
			resyncDated(s, storetest.Run("b", 2), 100, old, newest)
			s.LookAlone(3, proof.Updated, "a", "b")
			s.Now += 20_000
			first := []binding.Change{old, newest}
			if areBothRestored {
				first = first[:1]
			}
			resyncDated(s, storetest.Run(order[0], 3), 100, first...)
			s.LookAlone(8, proof.Apart, order[0])
			if resyncDated(s, storetest.Run(order[1], 4), 100, old); isInDoubt(s) != areBothRestored {
				t.Errorf("order %v, both are restored: %v, and in doubt: %v", order, areBothRestored, !areBothRestored)
			}
		}
	}
}

// Both servers are restored, and return in turns. An agent does not look while its server is down, but has read all leases before that.
func TestRestoreOfBothServersBesideRunningAgents(t *testing.T) {
	for _, tc := range []struct {
		hasFirstRestarted bool
		outage            binding.Time
		wantDoubt         bool
	}{{false, 20_000, false}, {true, 20_000, true}, {true, 100, false}} {
		s := storetest.NewDriver()
		s.SetLevel(level.Max)
		old, newest := storetest.Host4("192.0.2.1", 1, s.Now-60_000), storetest.Host4("192.0.2.2", 2, s.Now)
		first, second := storetest.Run("a", 1), storetest.Run("b", 2)
		resyncDated(s, first, 100, old, newest)
		resyncDated(s, second, 100, old, newest)
		s.LookAlone(3, proof.Updated, "a", "b")
		s.Now, first.Memory, second.Memory = s.Now+tc.outage, 3, 4
		if tc.hasFirstRestarted {
			first = storetest.Run("a", 3)
		}
		resyncDated(s, first, 100, old)
		s.LookAlone(1, proof.Apart, "a")
		if resyncDated(s, second, 100, old); isInDoubt(s) != tc.wantDoubt {
			t.Errorf("%+v: in doubt: %v", tc, !tc.wantDoubt)
		}
	}
}
