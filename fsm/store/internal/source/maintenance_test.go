package source_test

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestAServerInMaintenanceCountsAgainAtAnySignOfLife(t *testing.T) {
	for name, sign := range map[string]func(s *storetest.Driver, b store.Statement){
		"resync": func(s *storetest.Driver, _ store.Statement) {
			s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", storetest.Run("b", 3))
		},
		"lease": func(s *storetest.Driver, b store.Statement) {
			s.Send("x", b.Epoch, storetest.Host4("192.0.2.11", 2, s.Now))
		},
		"contact": func(s *storetest.Driver, _ store.Statement) { s.LookAfter(0, "a") },
	} {
		t.Run(name, func(t *testing.T) {
			lease := storetest.Host4(storetest.PairAddress, 1, storetest.NewDriver().Now-60_000)
			s, a, b := storetest.NewPair(storetest.PairPool(), lease)
			s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: "b", Maintenance: true})
			stopped := s.Now
			s.HeardPartnerAt("a", stopped) // a has not noticed yet
			s.HeardPartnerAt("b", stopped) // and the agent of b still reads its file
			s.Looked("x", "a", proof.Apart)
			s.Send("x", a.Epoch, s.EndOf(lease, binding.Deleted))
			s.WantLeases(t, "b is down", 0)
			s.WantFree(t, "b is down", true, proof.Apart, "a")
			s.WantFree(t, "a has contact at the moment of a query", false, proof.Updated, "a")
			s.Now += 1000
			sign(s, b)
			s.WantFree(t, "b is back", false, proof.Apart, "a", "b")
			s.Now += 1000
			s.State("x", b, storetest.PairPool(), lease)
			s.WantLeases(t, "b has missed the release, or an operator has deleted the lease only at a", 1)
			s.Send("x", b.Epoch, s.EndOf(lease, binding.Deleted))
			s.WantFree(t, "b has deleted it", true, proof.Apart, "a", "b")
		})
	}
}

// Just after its start, an agent's first look at a working pair may arrive after the operator's command.
func TestAnEarlierContactEndsNoMaintenance(t *testing.T) {
	s, _, _ := storetest.NewPair(storetest.PairPool())
	s.SetLevel(level.Max)
	s.Looked("x", "a", proof.Apart)
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: "b", Maintenance: true})
	s.HeardPartnerAt("a", s.Now-500)
	if s.Status("x").Agents[1].Maintenance == 0 {
		t.Error("b counts, although nobody has heard it since")
	}
}

func TestAReturnJustAfterTheCommandEndsTheMaintenance(t *testing.T) {
	s, _, _ := storetest.NewPair(storetest.PairPool())
	s.SetLevel(level.Max)
	began := s.Now
	s.Forget(storetest.Context(s.Store).Index+1, began, "x", store.Forget{Agent: "b", Maintenance: true})
	s.HeardPartnerAt("a", began+50)
	if s.Status("x").Agents[1].Maintenance != 0 {
		t.Error("b does not count, although a has heard it")
	}
}

func TestMaintenanceEndsIfNobodyHasNoticedTheStop(t *testing.T) {
	for _, hub := range []bool{false, true} {
		s, _, _ := storetest.NewPair(storetest.PairPool())
		if hub { // a is the hub, and c another branch
			s.State("x", storetest.Run("c", 3), storetest.PairPool())
			s.HeardPartnerAt("c", s.Now)
		}
		stopped := s.Now
		s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: "b", Maintenance: true})
		s.HeardPartnerAt("a", stopped)
		if hub {
			s.HeardPartnerAt("c", s.Now)
		}
		if s.Restart(t); s.Status("x").Agents[1].Maintenance == 0 {
			t.Errorf("hub %v: b counts, although nobody has heard it", hub)
		}
		if s.HeardPartnerAt("a", s.Now); s.Status("x").Agents[1].Maintenance != 0 {
			t.Errorf("hub %v: b does not count, although a has heard it", hub)
		}
	}
	s := storetest.NewDriver()
	s.State("x", storetest.Run("a", 1), storetest.PairPool())
	s.HeardPartnerAt("a", s.Now)
	stopped := s.Now
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Maintenance: true})
	s.Restart(t)
	s.HeardPartnerAt("a", stopped)
	s.WantFree(t, "the partner without an agent is down", true, proof.Apart, "a")
	s.HeardPartnerAt("a", s.Now)
	s.WantFree(t, "it is back, and then the line is cut", false, proof.Apart, "a")
}

func TestABackupServerStaysInMaintenanceWhileThePairWorks(t *testing.T) {
	s, _, _ := storetest.NewPair(storetest.PairPool())
	s.State("x", storetest.Run("c", 3), storetest.PairPool())
	s.Looked("x", "c", proof.Apart)
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: "c", Maintenance: true})
	s.Restart(t)
	if s.LookAfter(3000, "a", "b"); s.Status("x").Agents[2].Maintenance == 0 {
		t.Error("c counts, although nobody has heard it")
	}
}

func TestAServerThatIsDeclaredDownAtItsPartnerDoesNotCount(t *testing.T) {
	lease := storetest.Host4(storetest.PairAddress, 1, storetest.NewDriver().Now)
	s, a, _ := storetest.NewPair(storetest.PairPool(), lease)
	s.Looked("x", "b", proof.Apart) // its agent has seen it stop
	s.Send("x", a.Epoch, s.EndOf(lease, binding.Released))
	s.WantFree(t, "before the operator's word", false, proof.Apart, "a")
	s.Looked("x", "a", proof.Down)
	s.WantFree(t, "after it", true, proof.Down, "a")
	s.Looked("x", "b", proof.Apart)
	s.Looked("x", "a", proof.Down)
	s.WantFree(t, "b may be back behind a cut line", false, proof.Down, "a")
	s.WantFree(t, "b is back with the lease", false, proof.Apart, "a", "b")
}

func TestARetiredSourceKeepsItsLeasesAndLeavesNoDoubt(t *testing.T) {
	for _, agent := range []string{"", "old"} {
		s, _, _ := storetest.NewPair(storetest.PairPool())
		s.State("y", storetest.Run("old", 3), storetest.PairPool(), storetest.Host4("192.0.2.11", 2, s.Now))
		s.WantFree(t, "y does not look", false, proof.Updated, "a", "b")
		s.Forget(storetest.Context(s.Store).Index+1, s.Now, "y", store.Forget{Agent: agent, Keep: true})
		s.Settle()
		s.WantLeases(t, "y is retired", 1)
		if got := s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.Updated), storetest.Fresh("b", proof.Updated)}}, storetest.PairAddress); got != "F u" {
			t.Errorf("y is retired: %q", got)
		}
		s.LookAfter(1000_000)
		s.WantLeases(t, "its lease has run out", 0)
	}
}

func TestAgentsGetTheNamesOfTheirServers(t *testing.T) {
	lease := storetest.Host4(storetest.PairAddress, 1, storetest.NewDriver().Now)
	s, _, _ := storetest.NewPair(storetest.PairPool(), lease)
	for i, step := range []struct{ agent, host, replaces, want string }{
		{"one", "a", "", "b one "},      // on the same host
		{"two", "pod", "b", "one two "}, // on a new host
		{"two", "pod2", "", "one two "},
		{"a", "", "", "a two "}, // the pair is dissolved
	} {
		st := storetest.Run(step.agent, uint64(10+i))
		st.Host = step.host
		s.Now += 1000
		s.State("x", st, storetest.PairPool(), s.EndOf(lease, binding.Deleted))
		s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: step.agent, Complete: s.Now, Partner: proof.Apart, Replaces: step.replaces}})
		s.Settle()
		s.WantLeases(t, step.agent, uint64(max(1-i, 0)))
		got := ""
		for _, a := range s.Status("x").Agents {
			got += a.Agent + " "
		}
		if got != step.want {
			t.Errorf("%+v: agents %q", step, got)
		}
	}
	s.WantFree(t, "at the end", true, proof.Apart, "a", "two")
}

func TestAServerThatReturnsEmptyBesideItsPartnerLeavesNoDoubt(t *testing.T) {
	s, _, _ := storetest.NewPair(storetest.PairPool(), storetest.Host4("192.0.2.11", 1, storetest.NewDriver().Now))
	s.Now += 60_000
	s.Looked("x", "a", proof.Apart)
	s.State("x", storetest.Run("b", 3), storetest.PairPool())
	s.WantLeases(t, "b has not synchronized yet", 1)
	s.WantFree(t, "b has not synchronized yet", true, proof.Apart, "a", "b")
}

func TestAPrefixThatOnlyAServerInMaintenanceHasIsNotLost(t *testing.T) {
	now := storetest.NewDriver().Now
	early, late := storetest.Grant6(1, now), storetest.Grant6(2, now)
	s, a, _ := storetest.NewPair(early, late)
	s.LookAfter(6000, "a", "b")
	s.Send("x", a.Epoch, s.EndOf(early, binding.Deleted))
	s.Now += 1000
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: "b", Maintenance: true})
	s.State6("x", a, s.EndOf(early, binding.Deleted), s.EndOf(late, binding.Deleted))
	s.WantLeases(t, "a has deleted one before b went down, and one after", 1)
	s.Now += 1000
	s.State6("x", storetest.Run("b", 3), early, late)
	s.WantLeases(t, "b is back with both", 2)
}

func TestOnlyASignOfItsOwnEndsAMaintenance(t *testing.T) {
	for name, c := range map[string]struct {
		pool    binding.Change
		partner proof.Partner
		down    string
		ends    bool
	}{
		"backup":                  {storetest.PairPool(), proof.Apart, "c", false},
		"standby beside a backup": {storetest.PairPool(), proof.Apart, "b", true},
		"another branch":          {storetest.Subnet4("m", "10.0.0.0/16", "10.0.0.0/17"), proof.Updated, "c", false},
		"hub":                     {storetest.Subnet4("m", "10.0.0.0/16", "10.0.0.0/17"), proof.Updated, "b", true},
	} {
		s, _, _ := storetest.NewPair(storetest.PairPool())
		s.State("x", storetest.Run("c", 3), c.pool)
		s.Looked("x", "c", c.partner)
		s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Agent: c.down, Maintenance: true})
		s.Looked("x", "a", proof.Apart)
		s.Looked("x", "b", proof.Apart)
		s.LookAfter(1000, "a")
		if ends := s.Status("x").Agents[c.down[0]-'a'].Maintenance == 0; ends != c.ends {
			t.Errorf("%s: its maintenance ends: %v", name, ends)
		}
	}
}
