package store

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func newProving() *store4 {
	s := newStore4(hasher{})
	s.SetLevel(proofLevel)
	return s
}

// run is the resync of the n-th run of an agent.
func run(agent string, n uint64) Statement {
	return Statement{Epoch: ingestv1.AgentEpoch(n << 16), Agent: agent, Memory: n, Links: true}
}

// looked records a look of an agent that began now.
func (s *store4) looked(source, agent string, partner proof.Partner, leftOut ...netip.Prefix) {
	s.Complete(s.index+1, s.now, []proof.Record{{Source: s.byName[source].number, Agent: agent, Complete: s.now, Partner: partner, LeftOut: leftOut,
		Contact: map[proof.Partner]binding.Time{proof.Updated: s.now}[partner]}})
}

// restart replaces the store by one that was restored from its snapshot.
func (s *store4) restart(t errtest.TB) {
	t.Helper()
	before := s.written(t)
	restored, err := Restore(bytes.NewReader(before))
	errtest.Must(t, err)
	restored.SetLevel(s.level)
	if s.Store = restored; !bytes.Equal(s.written(t), before) {
		t.Fatal("the restored store has another snapshot")
	}
}

func (s *store4) written(t errtest.TB) []byte {
	var b bytes.Buffer
	v := s.Snapshot()
	defer v.Release()
	_, err := v.WriteTo(&b)
	errtest.Must(t, err)
	return b.Bytes()
}

type looks = map[string][]proof.Look

func fresh(agent string, partner proof.Partner) proof.Look {
	return proof.Look{Agent: agent, Fresh: true, Partner: partner}
}

// judged has a letter for each address, and last one for a query by MAC address: ? in doubt, u unknown, F free.
func (s *store4) judged(l looks, addresses ...string) (out string) {
	v, set := s.View(), &proof.Set{Looks: l}
	defer v.Release()
	for _, a := range addresses {
		vacancy, _ := v.JudgeAddress(set, netip.MustParseAddr(a), 0, s.now)
		out += string("?uF"[vacancy])
	}
	k := proof.Key{Kind: proof.HardwareAddress, Value: []byte{1}}
	if v.JudgeClients(set, k, func(duid []byte, _ *binding.Entry) bool { return duid[len(duid)-1] == 1 }, s.now).Is {
		return out + " ?"
	}
	return out + " u"
}

func host4(address string, client byte, at binding.Time) binding.Change {
	return grant4(binding.Lease4{Address: netip.MustParseAddr(address), HardwareType: 1, HardwareAddress: []byte{client}}, at)
}

func TestEverySourceThatMayHaveALeaseMustLook(t *testing.T) {
	s := newProving()
	// In the pool of x; of y; of both; in their subnet; elsewhere.
	expect := func(when string, l looks, want string) {
		t.Helper()
		s.restart(t)
		if got := s.judged(l, "192.0.2.10", "192.0.2.200", "192.0.2.99", "192.0.2.250", "203.0.113.1"); got != want {
			t.Errorf("%s: %q, want %q", when, got, want)
		}
	}
	a := []proof.Look{fresh("a", proof.None)}
	expect("without a source", nil, "????? ?")
	s.state("x", run("a", 1), subnet4("n", "192.0.2.0/24", "192.0.2.0/25"))
	s.state("y", run("a", 2), subnet4("n", "192.0.2.0/24", "192.0.2.96/27", "192.0.2.192/27"))
	expect("both look", looks{"x": a, "y": a}, "FFFuu u")
	expect("only x looks", looks{"x": a}, "F???? ?")
	expect("y answers with an old list", looks{"x": a, "y": {{Agent: "a"}}}, "F???? ?")
	checked := []proof.Key{{Kind: proof.Address, Value: []byte{192, 0, 2, 200}}, {Kind: proof.HardwareAddress, Value: []byte{1}}}
	expect("y looks up two keys", looks{"x": a, "y": {{Agent: "a", Checked: checked}}}, "FF??? u")
	leftOut := proof.Look{Agent: "a", Fresh: true, LeftOut: []netip.Prefix{netip.MustParsePrefix("192.0.2.10/32")}}
	expect("x cannot read a lease", looks{"x": {leftOut}, "y": a}, "?FFuu ?")
	expect("a second server has the name of x's agent, and is late", looks{"x": {a[0], {Agent: "a"}}, "y": a}, "?F??? ?")

	s.apply("static", ingestv1.CommandEpoch(3), host4("203.0.113.9", 9, s.now))
	expect("a single lease is pushed", looks{"x": a, "y": a}, "FFFuu u")
	s.state("z", run("a", 4))
	expect("a source without subnets does not look", looks{"x": a, "y": a}, "FFFu? ?")
	s.Forget(s.index+1, s.now, "z", Forget{})
	expect("it is forgotten", looks{"x": a, "y": a}, "FFFuu u")

	command := Statement{Epoch: ingestv1.CommandEpoch(5 << 16), Agent: "a", All: true, Once: true}
	s.state("y", command)
	expect("a command has pushed all leases of y", looks{"x": a}, "FFFuu u")
	command.Copy = true
	s.state("y", command)
	expect("a command has imported a file of y", looks{"x": a}, "F???? ?")

	v := s.View()
	defer v.Release()
	if _, d := v.JudgeAddress(&proof.Set{Index: v.Index() + 1, Looks: looks{"x": a}}, netip.MustParseAddr("192.0.2.10"), 0, s.now); !d.Is {
		t.Error("a view that lacks what the look has found proves that an address is free")
	}
	if o := v.PoolOverlaps(); len(o) != 2 || o["x"][0] != (PoolOverlap{"y", netip.MustParsePrefix("192.0.2.96/27")}) || o["y"][0].Source != "x" {
		t.Errorf("overlaps %v", o)
	}
}

func TestAnAgentProvesOnlyWhatItsServerHas(t *testing.T) {
	s := newProving()
	// In the pool of the pair; in that of a alone; of b alone.
	expect := func(when, want string, l ...proof.Look) {
		t.Helper()
		s.restart(t)
		if got := s.judged(looks{"x": l}, "192.0.2.10", "198.51.100.1", "198.51.100.200"); got != want {
			t.Errorf("%s: %q, want %q", when, got, want)
		}
	}
	both := subnet4("pair", "192.0.2.0/24", "192.0.2.0/25")
	s.state("x", run("a", 1), both, subnet4("own", "198.51.100.0/24", "198.51.100.0/25"))
	expect("a is apart from a partner without an agent", "??? ?", fresh("a", proof.Apart))
	s.state("x", run("b", 2), both, subnet4("own", "198.51.100.0/24", "198.51.100.128/25"))
	s.looked("x", "a", proof.Shared)
	s.looked("x", "b", proof.Shared)
	expect("both look", "FFF u", fresh("a", proof.Apart), fresh("b", proof.Apart))
	expect("b looks, and has the leases of a", "F?F ?", fresh("b", proof.Shared))
	expect("b looks, and is apart", "??F ?", fresh("b", proof.Apart))
	expect("a is late, and says that it is apart", "??F ?", proof.Look{Agent: "a", Partner: proof.Apart}, fresh("b", proof.Shared))
	s.state("x", run("a", 3), both)
	expect("a has no pool of its own any more", "FuF u", fresh("b", proof.Shared))
	s.Forget(s.index+1, s.now, "x", Forget{Agent: "a"})
	expect("the operator says that a is gone", "FuF u", fresh("b", proof.Apart))
	s.looked("x", "b", proof.Shared)
	expect("b had a partner again, and has lost it", "??? ?", fresh("b", proof.Apart))
}

func TestARenamedAgentTakesThePlaceOfTheOldName(t *testing.T) {
	for pool, want := range map[string]string{"192.0.2.0/25": "F u", "192.0.2.128/25": "? ?"} {
		s := newProving()
		s.state("x", run("old", 1), subnet4("n", "192.0.2.0/24", "192.0.2.0/25"))
		s.state("x", run("new", 2), subnet4("n", "192.0.2.0/24", pool))
		s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: "new", Complete: s.now, Sole: true}})
		if got := s.judged(looks{"x": {fresh("new", proof.None)}}, "192.0.2.10"); got != want {
			t.Errorf("the new agent has the pool %s: %q, want %q", pool, got, want)
		}
	}
}

func TestAServerThatOnlySharesTheNameOfASourceIsNotReplaced(t *testing.T) {
	s := newProving()
	s.state6("x", run("a", 1), grant6(1, s.now))
	s.state6("x", run("b", 2), grant6(2, s.now))
	s.now += 30_000
	s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: "b", Complete: s.now, Sole: true}})
	s.settle()
	if _, ok := s.active(1); !ok {
		t.Error("a lease of a has ended by the proof of b")
	}
	s.state6("x", run("c", 3), grant6(1, s.now-30_000))
	s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: "c", Complete: s.now, Sole: true}})
	if c := &s.sources[0].proof; c.agent("a") != nil || c.agent("b") == nil {
		t.Errorf("c has repeated the lease of a, and the agents are %+v", c.agents)
	}
}

func TestALeaseThatLostAgainstAnotherSourceIsNotCalledFree(t *testing.T) {
	for _, redFirst := range []bool{true, false} {
		s, all := newProving(), looks{"red": {fresh("a", proof.None)}, "blue": {fresh("a", proof.None)}}
		red, blue := run("a", 1), run("a", 2)
		s.state("red", red, subnet4("n", "192.0.2.0/24", "192.0.2.0/25"))
		s.state("blue", blue, subnet4("n", "192.0.2.0/24", "192.0.2.0/25"))
		older, newer := host4("192.0.2.10", 1, s.now-100_000), host4("192.0.2.10", 2, s.now-5000)
		release := func(c binding.Change) binding.Change {
			return binding.Change{Event: binding.End, Reason: binding.Released, Binding: binding.Binding{Prefix: c.Binding.Prefix, DUID: c.Binding.DUID, LastTransaction: s.now}}
		}
		if redFirst {
			s.apply("red", red.Epoch, older)
		}
		s.apply("blue", blue.Epoch, newer, release(newer))
		if !redFirst {
			s.apply("red", red.Epoch, older)
		}
		s.restart(t)
		if got := s.judged(all, "192.0.2.10", "192.0.2.11"); got != "?F ?" {
			t.Errorf("red first %v: while red's client has the address: %q", redFirst, got)
		}
		if redFirst {
			s.apply("red", red.Epoch, release(older))
		} else {
			s.now += 900_000
		}
		if got := s.judged(all, "192.0.2.10", "192.0.2.11"); got != "FF u" {
			t.Errorf("red first %v: after red's lease has ended: %q", redFirst, got)
		}
	}
}

func TestAPairThatWasCutGivesOneAddressTwice(t *testing.T) {
	s, a, b := newProving(), run("a", 1), run("b", 2)
	s.state("x", a)
	s.state("x", b)
	older, newer := host4("192.0.2.10", 1, s.now-100_000), host4("192.0.2.10", 2, s.now-5000)
	both := looks{"x": {fresh("a", proof.Apart), fresh("b", proof.Apart)}}
	end := binding.Change{Event: binding.End, Reason: binding.Released, Binding: binding.Binding{Prefix: older.Binding.Prefix, LastTransaction: s.now}}
	s.apply("x", a.Epoch, older)
	s.apply("x", b.Epoch, newer, end)
	if s.restart(t); s.judged(both, "192.0.2.10") != "? ?" {
		t.Error("the address is called free while the client of a has it")
	}
	if s.apply("x", a.Epoch, end); s.judged(both, "192.0.2.10") != "u u" {
		t.Error("the address is in doubt after both leases have ended")
	}
}

func TestDoubtAboutLostLeases(t *testing.T) {
	t0 := newProving().now
	first, second := host4("192.0.2.1", 1, t0-20_000), host4("192.0.2.2", 2, t0-10_000)
	renewed := []binding.Change{host4("192.0.2.1", 1, t0+50_000), host4("192.0.2.2", 2, t0+50_000)}
	for name, tc := range map[string]struct {
		has     []binding.Change
		dataAge uint32
		lost    bool
	}{
		"nothing has changed":                    {[]binding.Change{first, second}, 100, false},
		"all renewed, and the file written anew": {renewed, 10, false},
		"the older lease was released":           {[]binding.Change{second}, 100, false},
		"a backup that lacks the newer lease":    {[]binding.Change{first}, 100, true},
		"a backup with an older transaction":     {[]binding.Change{first, host4("192.0.2.2", 2, t0-30_000)}, 100, true},
		"an empty file":                          {nil, 0, true},
		"a new file to which one has come back":  {renewed[:1], 10, true},
	} {
		s := newProving()
		s.state("x", run("a", 1), first, second)
		s.looked("x", "a", proof.None)
		s.now += 60_000
		resync := func(n uint64, age uint32, changes ...binding.Change) bool {
			st := run("a", n)
			s.BeginStatement(s.index+1, s.now, "x", st)
			s.apply("x", st.Epoch, changes...)
			s.EndStatementWith(s.index+1, s.now, "x", st.Epoch, StatementEnd{Dated: true, DataAge: age})
			s.restart(t)
			s.settle()
			s.looked("x", "a", proof.None)
			return s.judged(looks{"x": {fresh("a", proof.None)}}, "192.0.2.3") == "? ?"
		}
		if lost := resync(2, tc.dataAge, tc.has...); lost != tc.lost {
			t.Errorf("%s: in doubt %v, want %v", name, lost, tc.lost)
		}
	}
}

func TestDoubtEndsWhenTheDataIsBack(t *testing.T) {
	t0 := newProving().now
	first, second, third := host4("192.0.2.1", 1, t0-30_000), host4("192.0.2.2", 2, t0-20_000), host4("192.0.2.4", 4, t0-10_000)
	for name, tc := range map[string]struct {
		has  []binding.Change
		lost bool
	}{
		"all of it":                          {[]binding.Change{first, second, third}, false},
		"without an older, released lease":   {[]binding.Change{first, third}, false},
		"a backup without the newest lease":  {[]binding.Change{first, second}, true},
		"a backup with an older transaction": {[]binding.Change{first, second, host4("192.0.2.4", 4, t0-40_000)}, true},
		"none of it":                         {nil, true},
	} {
		for _, unended := range []bool{false, true} { // Kea's file comes in a resync that never ends, and its list after it
			s := newProving()
			resync := func(st Statement, end bool, changes ...binding.Change) string {
				s.BeginStatement(s.index+1, s.now, "x", st)
				if s.apply("x", st.Epoch, changes...); end {
					s.EndStatement(s.index+1, s.now, "x", st.Epoch, 0)
				}
				s.restart(t)
				s.settle()
				s.looked("x", "a", proof.None)
				s.now += 1000
				return s.judged(looks{"x": {fresh("a", proof.None)}}, "192.0.2.3")
			}
			resync(run("a", 1), true, first, second, third)
			st := run("a", 2)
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
	s := newProving()
	stays := host4("192.0.2.1", 1, s.now-20_000)
	s.state("x", run("a", 1), stays, host4("192.0.2.2", 2, s.now-10_000))
	for n, want := range []string{"? ?", "u u"} {
		s.looked("x", "a", proof.None)
		s.now += 1000
		s.state("x", run("a", uint64(n+2)), stays)
		s.settle()
		if got := s.judged(looks{"x": {fresh("a", proof.None)}}, "192.0.2.3"); got != want {
			t.Errorf("resync %d: got %s, want %s", n, got, want)
		}
		s.byName["x"].trust.lostUntil = 0
	}
}

func TestAFrozenAgentHasNotWatchedItsServer(t *testing.T) {
	s, st := newProving(), run("a", 1)
	first := host4("192.0.2.1", 1, s.now)
	s.state("x", st, first)
	s.looked("x", "a", proof.None)
	s.now += 60_000
	st.Memory = 2
	s.state("x", st)
	s.settle()
	if got := s.judged(looks{"x": {fresh("a", proof.None)}}, "192.0.2.3"); got != "? ?" {
		t.Errorf("after the loss: got %s", got)
	}
	s.apply("x", st.Epoch, first)
	s.looked("x", "a", proof.None)
	s.settle()
	if got := s.judged(looks{"x": {fresh("a", proof.None)}}, "192.0.2.3"); got != "u u" {
		t.Errorf("after the file was copied back: got %s", got)
	}
}

// A list has no date, so nothing shows that a restarted server has kept what it gave while its agent was away.
func TestAnEmptyListAfterARestartIsInDoubt(t *testing.T) {
	s := newProving()
	s.state("x", run("a", 1), host4("192.0.2.1", 1, s.now))
	s.now += 30 * 24 * 3600_000
	s.looked("x", "a", proof.None)
	s.settle()
	s.now += 60_000
	s.state("x", run("a", 2))
	if got := s.judged(looks{"x": {fresh("a", proof.None)}}, "192.0.2.3"); got != "? ?" {
		t.Errorf("got %s", got)
	}
}

func TestEpochsAreReadAsTheFeedersMakeThem(t *testing.T) {
	for _, epoch := range []uint64{1, ingestv1.AgentEpoch(77 << 20), ingestv1.CommandEpoch(77 << 20)} {
		if ofAgent(epoch) != ingestv1.OfAgent(epoch) || ofCommand(epoch) != ingestv1.OfCommand(epoch) {
			t.Errorf("epoch %x", epoch)
		}
	}
}

func TestAnUndatedListWithAnOlderTransactionIsInDoubt(t *testing.T) {
	s := newProving()
	backup := host4("192.0.2.1", 1, s.now-60_000)
	s.state("x", run("a", 1), host4("192.0.2.1", 1, s.now))
	s.looked("x", "a", proof.None)
	s.now += 10_000
	s.BeginStatement(s.index+1, s.now, "x", run("a", 2)) // Kea's agent reads the file in a resync that it never ends
	s.apply("x", run("a", 2).Epoch, backup)
	s.restart(t)
	s.state6("x", run("a", 2), backup, host4("192.0.2.2", 2, s.now))
	if got := s.judged(looks{"x": {fresh("a", proof.None)}}, "192.0.2.3"); got != "? ?" {
		t.Errorf("%q, want doubt", got)
	}
}

func TestALossThatOnlyTheAgentHasSeen(t *testing.T) {
	s, st := newProving(), run("a", 1)
	s.state("x", st)
	s.looked("x", "a", proof.None)
	s.BeginStatement(s.index+1, s.now, "x", st)
	s.EndStatementWith(s.index+1, s.now, "x", st.Epoch, StatementEnd{Lost: true, LongestLease: 10})
	for _, want := range []string{"? ?", "u u"} {
		s.looked("x", "a", proof.None)
		if got := s.judged(looks{"x": {fresh("a", proof.None)}}, "192.0.2.3"); got != want {
			t.Errorf("%q, want %q", got, want)
		}
		s.now += 10_000
	}
}

func TestTheLeasesOfADeadPartnerStay(t *testing.T) {
	s, pool := newProving(), subnet4("n", "192.0.2.0/24", "192.0.2.0/25")
	s.state("x", run("a", 1), pool, host4("192.0.2.3", 3, s.now))
	s.state("x", run("b", 2), pool, host4("192.0.2.1", 1, s.now))
	s.looked("x", "a", proof.Apart)
	s.looked("x", "b", proof.Apart)
	s.Forget(s.index+1, s.now, "x", Forget{Agent: "b", Keep: true})
	s.settle()
	v := s.View()
	defer v.Release()
	if got := s.judged(looks{"x": {fresh("a", proof.Apart)}}, "192.0.2.2"); got != "F u" || v.Len() != 2 {
		t.Errorf("%q and %d leases, want no doubt and both leases", got, v.Len())
	}
}

func TestALateUpdateOfAPartnerShortensNoLease(t *testing.T) {
	s, b := newProving(), run("b", 2)
	s.state("x", run("a", 1))
	s.state("x", b, host4("192.0.2.1", 1, s.now))
	late := host4("192.0.2.1", 1, s.now-7000)
	s.apply("x", b.Epoch, late)
	late.Event, late.Reason, late.Binding.LastTransaction = binding.End, binding.Expired, s.now+1000
	s.apply("x", b.Epoch, late)
	v := s.View()
	defer v.Release()
	var c binding.Client
	if !v.Select(binding.Query{By: binding.ByAddress, Key: late.Binding.Key(), Family: binding.IPv4}).Next(&c) || c.Entries[0].LastTransaction != s.now {
		t.Errorf("the newer lease is gone: %+v", c)
	}
}

// The agent of one server reports a release and freezes. The next lease is of the same second, so it seems older than the release.
func TestPartnerReportsALeaseOfTheSecondOfARelease(t *testing.T) {
	s, a, b := newProving(), run("a", 1), run("b", 2)
	release, next := host4("192.0.2.1", 1, s.now-3000), host4("192.0.2.1", 2, s.now-900)
	s.state("x", b)
	s.state("x", a, release)
	release.Event, release.Reason, release.Binding.LastTransaction = binding.End, binding.Released, s.now-400
	s.apply("x", a.Epoch, release)
	s.apply("x", b.Epoch, next)
	v := s.View()
	defer v.Release()
	if v.Len() != 1 {
		t.Errorf("%d leases, want that of the next client", v.Len())
	}
}

func TestNoPartnerCoversAServerThatWasLastSeenApart(t *testing.T) {
	s, pool := newProving(), subnet4("n", "192.0.2.0/24", "192.0.2.0/25")
	s.state("x", run("a", 1), pool)
	s.state("x", run("b", 2), pool)
	for last, want := range map[proof.Partner]string{proof.Apart: "? ?", proof.Shared: "F u"} {
		s.looked("x", "b", last)
		if got := s.judged(looks{"x": {fresh("a", proof.Shared)}}, "192.0.2.2"); got != want {
			t.Errorf("b's last look had the partner %v: %q, want %q", last, got, want)
		}
	}
}
