package source_test

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func TestEverySourceThatMayHaveALeaseMustLook(t *testing.T) {
	s := storetest.NewDriver()
	// In the pool of x; of y; of both; in their subnet; elsewhere.
	expect := func(when string, l storetest.Looks, want string) {
		t.Helper()
		s.Restart(t)
		if got := s.Judged(l, "192.0.2.10", "192.0.2.200", "192.0.2.99", "192.0.2.250", "203.0.113.1"); got != want {
			t.Errorf("%s: %q, want %q", when, got, want)
		}
	}
	a := []proof.Look{storetest.Fresh("a", proof.None)}
	expect("without a source", nil, "????? ?")
	s.State("x", storetest.Run("a", 1), storetest.Subnet4("n", "192.0.2.0/24", "192.0.2.0/25"))
	s.State("y", storetest.Run("a", 2), storetest.Subnet4("n", "192.0.2.0/24", "192.0.2.96/27", "192.0.2.192/27"))
	expect("both look", storetest.Looks{"x": a, "y": a}, "FFFuu u")
	expect("only x looks", storetest.Looks{"x": a}, "F???? ?")
	expect("y answers with an old list", storetest.Looks{"x": a, "y": {{Agent: "a"}}}, "F???? ?")
	checked := []proof.Key{{Kind: proof.Address, Value: []byte{192, 0, 2, 200}}, {Kind: proof.HardwareAddress, Value: []byte{1}}}
	expect("y looks up two keys", storetest.Looks{"x": a, "y": {{Agent: "a", Checked: checked}}}, "FF??? u")
	leftOut := proof.Look{Agent: "a", Fresh: true, LeftOut: []netip.Prefix{netip.MustParsePrefix("192.0.2.10/32")}}
	expect("x cannot read a lease", storetest.Looks{"x": {leftOut}, "y": a}, "?FFuu ?")
	expect("a second server has the name of x's agent, and is late", storetest.Looks{"x": {a[0], {Agent: "a"}}, "y": a}, "?F??? ?")

	s.Send("static", ingestv1.CommandEpoch(3), storetest.Host4("203.0.113.9", 9, s.Now))
	expect("a single lease is pushed", storetest.Looks{"x": a, "y": a}, "FFFuu u")
	s.State("z", storetest.Run("a", 4))
	expect("a source without subnets does not look", storetest.Looks{"x": a, "y": a}, "FFFu? ?")
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "z", store.Forget{})
	expect("it is forgotten", storetest.Looks{"x": a, "y": a}, "FFFuu u")

	command := store.Statement{Epoch: ingestv1.CommandEpoch(5 << 16), Agent: "a", All: true, Once: true}
	s.State("y", command)
	expect("a command has pushed all leases of y", storetest.Looks{"x": a}, "FFFuu u")
	command.Copy = true
	s.State("y", command)
	expect("a command has imported a file of y", storetest.Looks{"x": a}, "F???? ?")

	v := s.View()
	defer v.Release()
	if _, d := v.JudgeAddress(&proof.Set{Index: v.Index() + 1, Looks: storetest.Looks{"x": a}}, netip.MustParseAddr("192.0.2.10"), 0, s.Now); !d.Is {
		t.Error("a view that lacks what the look has found proves that an address is free")
	}
	if o := v.PoolOverlaps(); len(o) != 2 || o["x"][0] != (store.PoolOverlap{Source: "y", Pool: netip.MustParsePrefix("192.0.2.96/27")}) || o["y"][0].Source != "x" {
		t.Errorf("overlaps %v", o)
	}
}

func TestAnAgentProvesOnlyWhatItsServerHas(t *testing.T) {
	s := storetest.NewDriver()
	// In the pool of the pair; in that of a alone; of b alone.
	expect := func(when, want string, l ...proof.Look) {
		t.Helper()
		s.Restart(t)
		if got := s.Judged(storetest.Looks{"x": l}, "192.0.2.10", "198.51.100.1", "198.51.100.200"); got != want {
			t.Errorf("%s: %q, want %q", when, got, want)
		}
	}
	both := storetest.Subnet4("pair", "192.0.2.0/24", "192.0.2.0/25")
	s.State("x", storetest.Run("a", 1), both, storetest.Subnet4("own", "198.51.100.0/24", "198.51.100.0/25"))
	expect("a is apart from a partner without an agent", "??? ?", storetest.Fresh("a", proof.Apart))
	s.State("x", storetest.Run("b", 2), both, storetest.Subnet4("own", "198.51.100.0/24", "198.51.100.128/25"))
	s.Looked("x", "a", proof.Shared)
	s.Looked("x", "b", proof.Shared)
	expect("both look", "FFF u", storetest.Fresh("a", proof.Apart), storetest.Fresh("b", proof.Apart))
	expect("b looks, and has the leases of a", "F?F ?", storetest.Fresh("b", proof.Shared))
	expect("b looks, and is apart", "??F ?", storetest.Fresh("b", proof.Apart))
	expect("a is late, and says that it is apart", "??F ?", proof.Look{Agent: "a", Partner: proof.Apart}, storetest.Fresh("b", proof.Shared))
	s.State("x", storetest.Run("a", 3), both)
	expect("a has no pool of its own any more", "FuF u", storetest.Fresh("b", proof.Shared))
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: "a"})
	expect("the operator says that a is gone", "FuF u", storetest.Fresh("b", proof.Apart))
	s.Looked("x", "b", proof.Shared)
	expect("b had a partner again, and has lost it", "??? ?", storetest.Fresh("b", proof.Apart))
}

func TestARenamedAgentTakesThePlaceOfTheOldName(t *testing.T) {
	for pool, want := range map[string]string{"192.0.2.0/25": "F u", "192.0.2.128/25": "? ?"} {
		s := storetest.NewDriver()
		s.State("x", storetest.Run("old", 1), storetest.Subnet4("n", "192.0.2.0/24", "192.0.2.0/25"))
		s.State("x", storetest.Run("new", 2), storetest.Subnet4("n", "192.0.2.0/24", pool))
		s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: "new", Complete: s.Now, Sole: true}})
		if got := s.Judged(storetest.Looks{"x": {storetest.Fresh("new", proof.None)}}, "192.0.2.10"); got != want {
			t.Errorf("the new agent has the pool %s: %q, want %q", pool, got, want)
		}
	}
}

func TestAServerThatOnlySharesTheNameOfASourceIsNotReplaced(t *testing.T) {
	s := storetest.NewDriver()
	s.State6("x", storetest.Run("a", 1), storetest.Grant6(1, s.Now))
	s.State6("x", storetest.Run("b", 2), storetest.Grant6(2, s.Now))
	s.Now += 30_000
	s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: "b", Complete: s.Now, Sole: true}})
	s.Settle()
	if _, ok := s.Active(1); !ok {
		t.Error("a lease of a has ended by the proof of b")
	}
	s.State6("x", storetest.Run("c", 3), storetest.Grant6(1, s.Now-30_000))
	s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: "c", Complete: s.Now, Sole: true}})
	if c := &storetest.Sources(s.Store).All[0].Proof; c.Agent("a") != nil || c.Agent("b") == nil {
		t.Errorf("c has repeated the lease of a, and the agents are %+v", c.Agents())
	}
}

func TestALeaseThatLostAgainstAnotherSourceIsNotCalledFree(t *testing.T) {
	for _, redFirst := range []bool{true, false} {
		s, all := storetest.NewDriver(), storetest.Looks{"red": {storetest.Fresh("a", proof.None)}, "blue": {storetest.Fresh("a", proof.None)}}
		red, blue := storetest.Run("a", 1), storetest.Run("a", 2)
		s.State("red", red, storetest.Subnet4("n", "192.0.2.0/24", "192.0.2.0/25"))
		s.State("blue", blue, storetest.Subnet4("n", "192.0.2.0/24", "192.0.2.0/25"))
		older, newer := storetest.Host4("192.0.2.10", 1, s.Now-100_000), storetest.Host4("192.0.2.10", 2, s.Now-5000)
		release := func(c binding.Change) binding.Change {
			return binding.Change{Event: binding.End, Reason: binding.Released, Binding: binding.Binding{Prefix: c.Binding.Prefix, DUID: c.Binding.DUID, LastTransaction: s.Now}}
		}
		if redFirst {
			s.Send("red", red.Epoch, older)
		}
		s.Send("blue", blue.Epoch, newer, release(newer))
		if !redFirst {
			s.Send("red", red.Epoch, older)
		}
		s.Restart(t)
		if got := s.Judged(all, "192.0.2.10", "192.0.2.11"); s.Len() != 1 || got[1] != 'F' {
			t.Errorf("red first %v: while red's client has the address: %d leases, %q", redFirst, s.Len(), got)
		}
		if redFirst {
			s.Send("red", red.Epoch, release(older))
		} else {
			s.Now += 900_000
			s.Looked("red", "a", proof.None)
			s.Settle()
		}
		if got := s.Judged(all, "192.0.2.10", "192.0.2.11"); got != "FF u" || s.Len() != 0 {
			t.Errorf("red first %v: after red's lease has ended: %q", redFirst, got)
		}
	}
}

func TestAPairThatWasCutGivesOneAddressTwice(t *testing.T) {
	s, a, b := storetest.NewDriver(), storetest.Run("a", 1), storetest.Run("b", 2)
	s.State("x", a)
	s.State("x", b)
	older, newer := storetest.Host4("192.0.2.10", 1, s.Now-100_000), storetest.Host4("192.0.2.10", 2, s.Now-5000)
	both := storetest.Looks{"x": {storetest.Fresh("a", proof.Apart), storetest.Fresh("b", proof.Apart)}}
	end := binding.Change{Event: binding.End, Reason: binding.Released, Binding: binding.Binding{Prefix: older.Binding.Prefix, LastTransaction: s.Now}}
	s.Send("x", a.Epoch, older)
	s.Send("x", b.Epoch, newer, end)
	if s.Restart(t); s.Judged(both, "192.0.2.10") != "? ?" {
		t.Error("the address is called free while the client of a has it")
	}
	if s.Send("x", a.Epoch, s.EndOf(older, binding.Released)); s.Judged(both, "192.0.2.10") != "u u" {
		t.Error("the address is in doubt after both leases have ended")
	}
}

func TestDoubtAboutLostLeases(t *testing.T) {
	t0 := storetest.NewDriver().Now
	first, second := storetest.Host4("192.0.2.1", 1, t0-20_000), storetest.Host4("192.0.2.2", 2, t0-10_000)
	renewed := []binding.Change{storetest.Host4("192.0.2.1", 1, t0+50_000), storetest.Host4("192.0.2.2", 2, t0+50_000)}
	for name, tc := range map[string]struct {
		has     []binding.Change
		dataAge uint32
		lost    bool
	}{
		"nothing has changed":                    {[]binding.Change{first, second}, 100, false},
		"all renewed, and the file written anew": {renewed, 10, false},
		"the older lease was released":           {[]binding.Change{second}, 100, false},
		"a backup that lacks the newer lease":    {[]binding.Change{first}, 100, true},
		"a backup with an older transaction":     {[]binding.Change{first, storetest.Host4("192.0.2.2", 2, t0-30_000)}, 100, true},
		"an empty file":                          {nil, 0, true},
		"a new file to which one has come back":  {renewed[:1], 10, true},
	} {
		s := storetest.NewDriver()
		s.State("x", storetest.Run("a", 1), first, second)
		s.Looked("x", "a", proof.None)
		s.Now += 60_000
		resync := func(n uint64, age uint32, changes ...binding.Change) bool {
			st := storetest.Run("a", n)
			s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st)
			s.Send("x", st.Epoch, changes...)
			s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st.Epoch, store.StatementEnd{Dated: true, DataAge: age})
			s.Restart(t)
			s.Settle()
			s.Looked("x", "a", proof.None)
			return s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.None)}}, "192.0.2.3") == "? ?"
		}
		if lost := resync(2, tc.dataAge, tc.has...); lost != tc.lost {
			t.Errorf("%s: in doubt %v, want %v", name, lost, tc.lost)
		}
	}
}

func TestDoubtEndsWhenTheDataIsBack(t *testing.T) {
	t0 := storetest.NewDriver().Now
	first, second, third := storetest.Host4("192.0.2.1", 1, t0-30_000), storetest.Host4("192.0.2.2", 2, t0-20_000), storetest.Host4("192.0.2.4", 4, t0-10_000)
	for name, tc := range map[string]struct {
		has  []binding.Change
		lost bool
	}{
		"all of it":                          {[]binding.Change{first, second, third}, false},
		"without an older, released lease":   {[]binding.Change{first, third}, false},
		"a backup without the newest lease":  {[]binding.Change{first, second}, true},
		"a backup with an older transaction": {[]binding.Change{first, second, storetest.Host4("192.0.2.4", 4, t0-40_000)}, true},
		"none of it":                         {nil, true},
	} {
		for _, unended := range []bool{false, true} { // Kea's file comes in a resync that never ends, and its list after it
			s := storetest.NewDriver()
			resync := func(st store.Statement, end bool, changes ...binding.Change) string {
				s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st)
				if s.Send("x", st.Epoch, changes...); end {
					s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st.Epoch, store.StatementEnd{})
				}
				s.Restart(t)
				s.Settle()
				s.Looked("x", "a", proof.None)
				s.Now += 1000
				return s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.None)}}, "192.0.2.3")
			}
			resync(storetest.Run("a", 1), true, first, second, third)
			st := storetest.Run("a", 2)
			if got := resync(st, true); got != "? ?" {
				t.Fatalf("after the loss: %s", got)
			}
			if st.Memory = 3; unended {
				resync(st, false, tc.has...)
				st.Memory = 4
			}
			if lost := resync(st, true, tc.has...) == "? ?"; lost != tc.lost {
				t.Errorf("%s, unended %v: in doubt %v, want %v", name, unended, lost, tc.lost)
			}
		}
	}
}

// An operator removes a subnet, and its leases stay missing for longer than the doubt lasts.
func TestALossIsJudgedOnce(t *testing.T) {
	s := storetest.NewDriver()
	stays := storetest.Host4("192.0.2.1", 1, s.Now-20_000)
	s.State("x", storetest.Run("a", 1), stays, storetest.Host4("192.0.2.2", 2, s.Now-10_000))
	for n, want := range []string{"? ?", "u u"} {
		s.Looked("x", "a", proof.None)
		s.Now += 1000
		s.State("x", storetest.Run("a", uint64(n+2)), stays)
		s.Settle()
		if got := s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.None)}}, "192.0.2.3"); got != want {
			t.Errorf("resync %d: got %s, want %s", n, got, want)
		}
		storetest.Sources(s.Store).ByName["x"].Trust.LostUntil = 0
	}
}

func TestAFrozenAgentHasNotWatchedItsServer(t *testing.T) {
	s, st := storetest.NewDriver(), storetest.Run("a", 1)
	first := storetest.Host4("192.0.2.1", 1, s.Now)
	s.State("x", st, first)
	s.Looked("x", "a", proof.None)
	s.Now += 60_000
	st.Memory = 2
	s.State("x", st)
	s.Settle()
	if got := s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.None)}}, "192.0.2.3"); got != "? ?" {
		t.Errorf("after the loss: got %s", got)
	}
	s.Send("x", st.Epoch, first)
	s.Looked("x", "a", proof.None)
	s.Settle()
	if got := s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.None)}}, "192.0.2.3"); got != "u u" {
		t.Errorf("after the file was copied back: got %s", got)
	}
}

// A list has no date, so nothing shows that a restarted server has kept what it gave while its agent was away.
func TestAnEmptyListAfterARestartIsInDoubt(t *testing.T) {
	s := storetest.NewDriver()
	s.State("x", storetest.Run("a", 1), storetest.Host4("192.0.2.1", 1, s.Now))
	s.Now += 30 * 24 * 3600_000
	s.Looked("x", "a", proof.None)
	s.Settle()
	s.Now += 60_000
	s.State("x", storetest.Run("a", 2))
	if got := s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.None)}}, "192.0.2.3"); got != "? ?" {
		t.Errorf("got %s", got)
	}
}

func TestEpochsAreReadAsTheFeedersMakeThem(t *testing.T) {
	for _, epoch := range []uint64{1, ingestv1.AgentEpoch(77 << 20), ingestv1.CommandEpoch(77 << 20)} {
		if source.IsAgentEpoch(epoch) != ingestv1.OfAgent(epoch) || source.IsCommandEpoch(epoch) != ingestv1.OfCommand(epoch) {
			t.Errorf("epoch %x", epoch)
		}
	}
}

func TestAnUndatedListWithAnOlderTransactionIsInDoubt(t *testing.T) {
	s := storetest.NewDriver()
	backup := storetest.Host4("192.0.2.1", 1, s.Now-60_000)
	s.State("x", storetest.Run("a", 1), storetest.Host4("192.0.2.1", 1, s.Now))
	s.Looked("x", "a", proof.None)
	s.Now += 10_000
	s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", storetest.Run("a", 2)) // Kea's agent reads the file in a resync that it never ends
	s.Send("x", storetest.Run("a", 2).Epoch, backup)
	s.Restart(t)
	s.State6("x", storetest.Run("a", 2), backup, storetest.Host4("192.0.2.2", 2, s.Now))
	if got := s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.None)}}, "192.0.2.3"); got != "? ?" {
		t.Errorf("%q, want doubt", got)
	}
}

func TestALossThatOnlyTheAgentHasSeen(t *testing.T) {
	s, st := storetest.NewDriver(), storetest.Run("a", 1)
	s.State("x", st)
	s.Looked("x", "a", proof.None)
	s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st)
	s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", st.Epoch, store.StatementEnd{Lost: true, LongestLease: 10})
	for _, want := range []string{"? ?", "u u"} {
		s.Looked("x", "a", proof.None)
		if got := s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.None)}}, "192.0.2.3"); got != want {
			t.Errorf("%q, want %q", got, want)
		}
		s.Now += 10_000
	}
}

func TestTheLeasesOfADeadPartnerStay(t *testing.T) {
	s, pool := storetest.NewDriver(), storetest.Subnet4("n", "192.0.2.0/24", "192.0.2.0/25")
	s.State("x", storetest.Run("a", 1), pool, storetest.Host4("192.0.2.3", 3, s.Now))
	s.State("x", storetest.Run("b", 2), pool, storetest.Host4("192.0.2.1", 1, s.Now))
	s.Looked("x", "a", proof.Apart)
	s.Looked("x", "b", proof.Apart)
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: "b", Keep: true})
	s.Settle()
	v := s.View()
	defer v.Release()
	if got := s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.Apart)}}, "192.0.2.2"); got != "F u" || v.Len() != 2 {
		t.Errorf("%q and %d leases, want no doubt and both leases", got, v.Len())
	}
}

func TestALateUpdateOfAPartnerShortensNoLease(t *testing.T) {
	s, b := storetest.NewDriver(), storetest.Run("b", 2)
	s.State("x", storetest.Run("a", 1))
	s.State("x", b, storetest.Host4("192.0.2.1", 1, s.Now))
	late := storetest.Host4("192.0.2.1", 1, s.Now-7000)
	s.Send("x", b.Epoch, late)
	late.Event, late.Reason, late.Binding.LastTransaction = binding.End, binding.Expired, s.Now+1000
	s.Send("x", b.Epoch, late)
	v := s.View()
	defer v.Release()
	var c binding.Client
	if !v.Select(binding.Query{By: binding.ByAddress, Key: late.Binding.Key(), Family: binding.IPv4}).Next(&c) || c.Entries[0].LastTransaction != s.Now {
		t.Errorf("the newer lease is gone: %+v", c)
	}
}

// The agent of one server reports a release and freezes. The next lease is of the same second, so it seems older than the release.
func TestPartnerReportsALeaseOfTheSecondOfARelease(t *testing.T) {
	s, a, b := storetest.NewDriver(), storetest.Run("a", 1), storetest.Run("b", 2)
	release, next := storetest.Host4("192.0.2.1", 1, s.Now-3000), storetest.Host4("192.0.2.1", 2, s.Now-900)
	s.State("x", b)
	s.State("x", a, release)
	release.Event, release.Reason, release.Binding.LastTransaction = binding.End, binding.Released, s.Now-400
	s.Send("x", a.Epoch, release)
	s.Send("x", b.Epoch, next)
	v := s.View()
	defer v.Release()
	if v.Len() != 1 {
		t.Errorf("%d leases, want that of the next client", v.Len())
	}
}

func TestNoPartnerCoversAServerThatWasLastSeenApart(t *testing.T) {
	s, pool := storetest.NewDriver(), storetest.Subnet4("n", "192.0.2.0/24", "192.0.2.0/25")
	s.State("x", storetest.Run("a", 1), pool)
	s.State("x", storetest.Run("b", 2), pool)
	for last, want := range map[proof.Partner]string{proof.Apart: "? ?", proof.Shared: "F u"} {
		s.Looked("x", "b", last)
		if got := s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.Shared)}}, "192.0.2.2"); got != want {
			t.Errorf("b's last look had the partner %v: %q, want %q", last, got, want)
		}
	}
}
