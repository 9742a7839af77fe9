package store

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

func TestAServerInMaintenanceCountsAgainAtAnySignOfLife(t *testing.T) {
	for name, sign := range map[string]func(s *store4, b Statement){
		"resync":  func(s *store4, _ Statement) { s.BeginStatement(s.index+1, s.now, "x", run("b", 3)) },
		"lease":   func(s *store4, b Statement) { s.apply("x", b.Epoch, host4("192.0.2.11", 2, s.now)) },
		"contact": func(s *store4, _ Statement) { s.lookAfter(0, "a") },
	} {
		t.Run(name, func(t *testing.T) {
			lease := host4(pairAddress, 1, newProving().now-60_000)
			s, a, b := newPair(pairPool(), lease)
			s.Forget(s.index+1, s.now, "x", Forget{Agent: "b", Maintenance: true})
			stopped := s.now
			s.heardPartnerAt("a", stopped) // a has not noticed yet
			s.heardPartnerAt("b", stopped) // and the agent of b still reads its file
			s.looked("x", "a", proof.Apart)
			s.apply("x", a.Epoch, s.endOf(lease, binding.Deleted))
			s.wantLeases(t, "b is down", 0)
			s.wantFree(t, "b is down", true, proof.Apart, "a")
			s.wantFree(t, "a has contact at the moment of a query", false, proof.Updated, "a")
			s.now += 1000
			sign(s, b)
			s.wantFree(t, "b is back", false, proof.Apart, "a", "b")
			s.now += 1000
			s.state("x", b, pairPool(), lease)
			s.wantLeases(t, "b has missed the release", 0)
			s.wantFree(t, "b has missed the release", false, proof.Apart, "a", "b")
			s.apply("x", b.Epoch, s.endOf(lease, binding.Deleted))
			s.wantFree(t, "b has deleted it", true, proof.Apart, "a", "b")
		})
	}
}

func (s *store4) heardPartnerAt(agent string, at binding.Time) {
	s.now += 1000
	s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: agent, Complete: s.now, Partner: proof.Updated, Contact: at}})
}

func TestMaintenanceEndsIfNobodyHasNoticedTheStop(t *testing.T) {
	for _, hub := range []bool{false, true} {
		s, _, _ := newPair(pairPool())
		if hub { // a is the hub, and c another branch
			s.state("x", run("c", 3), pairPool())
			s.heardPartnerAt("c", s.now)
		}
		stopped := s.now
		s.Forget(s.index+1, s.now, "x", Forget{Agent: "b", Maintenance: true})
		s.heardPartnerAt("a", stopped)
		if hub {
			s.heardPartnerAt("c", s.now)
		}
		if s.restart(t); s.status("x").Agents[1].Maintenance == 0 {
			t.Errorf("hub %v: b counts, although nobody has heard it", hub)
		}
		if s.heardPartnerAt("a", s.now); s.status("x").Agents[1].Maintenance != 0 {
			t.Errorf("hub %v: b does not count, although a has heard it", hub)
		}
	}
	s := newProving()
	s.SetLevel(pairLevel)
	s.state("x", run("a", 1), pairPool())
	s.heardPartnerAt("a", s.now)
	stopped := s.now
	s.Forget(s.index+1, s.now, "x", Forget{Maintenance: true})
	s.restart(t)
	s.heardPartnerAt("a", stopped)
	s.wantFree(t, "the partner without an agent is down", true, proof.Apart, "a")
	s.heardPartnerAt("a", s.now)
	s.wantFree(t, "it is back, and then the line is cut", false, proof.Apart, "a")
}

func TestABackupServerStaysInMaintenanceWhileThePairWorks(t *testing.T) {
	s, _, _ := newPair(pairPool())
	s.state("x", run("c", 3), pairPool())
	s.looked("x", "c", proof.Apart)
	s.Forget(s.index+1, s.now, "x", Forget{Agent: "c", Maintenance: true})
	s.restart(t)
	if s.lookAfter(3000, "a", "b"); s.status("x").Agents[2].Maintenance == 0 {
		t.Error("c counts, although nobody has heard it")
	}
}

func TestAServerThatIsDeclaredDownAtItsPartnerDoesNotCount(t *testing.T) {
	lease := host4(pairAddress, 1, newProving().now)
	s, a, _ := newPair(pairPool(), lease)
	s.looked("x", "b", proof.Apart) // its agent has seen it stop
	s.apply("x", a.Epoch, s.endOf(lease, binding.Released))
	s.wantFree(t, "before the operator's word", false, proof.Apart, "a")
	s.looked("x", "a", proof.Down)
	s.wantFree(t, "after it", true, proof.Down, "a")
	s.looked("x", "b", proof.Apart)
	s.looked("x", "a", proof.Down)
	s.wantFree(t, "b may be back behind a cut line", false, proof.Down, "a")
	s.wantFree(t, "b is back with the lease", false, proof.Apart, "a", "b")
}

func TestARetiredSourceKeepsItsLeasesAndLeavesNoDoubt(t *testing.T) {
	for _, agent := range []string{"", "old"} {
		s, _, _ := newPair(pairPool())
		s.state("y", run("old", 3), pairPool(), host4("192.0.2.11", 2, s.now))
		s.wantFree(t, "y does not look", false, proof.Updated, "a", "b")
		s.Forget(s.index+1, s.now, "y", Forget{Agent: agent, Keep: true})
		s.settle()
		s.wantLeases(t, "y is retired", 1)
		if got := s.judged(looks{"x": {fresh("a", proof.Updated), fresh("b", proof.Updated)}}, pairAddress); got != "F u" {
			t.Errorf("y is retired: %q", got)
		}
		s.lookAfter(1000_000)
		s.wantLeases(t, "its lease has run out", 0)
	}
}

func TestAgentsGetTheNamesOfTheirServers(t *testing.T) {
	lease := host4(pairAddress, 1, newProving().now)
	s, _, _ := newPair(pairPool(), lease)
	for i, step := range []struct{ agent, host, replaces, want string }{
		{"one", "a", "", "b one "},      // on the same host
		{"two", "pod", "b", "one two "}, // on a new host
		{"two", "pod2", "", "one two "},
		{"a", "", "", "a two "}, // the pair is dissolved
	} {
		st := run(step.agent, uint64(10+i))
		st.Host = step.host
		s.now += 1000
		s.state("x", st, pairPool(), s.endOf(lease, binding.Deleted))
		s.Complete(s.index+1, s.now, []proof.Record{{Source: 1, Agent: step.agent, Complete: s.now, Partner: proof.Apart, Replaces: step.replaces}})
		s.settle()
		s.wantLeases(t, step.agent, uint64(max(1-i, 0)))
		got := ""
		for _, a := range s.status("x").Agents {
			got += a.Agent + " "
		}
		if got != step.want {
			t.Errorf("%+v: agents %q", step, got)
		}
	}
	s.wantFree(t, "at the end", true, proof.Apart, "a", "two")
}

func TestAServerThatReturnsEmptyBesideItsPartnerLeavesNoDoubt(t *testing.T) {
	s, _, _ := newPair(pairPool(), host4("192.0.2.11", 1, newProving().now))
	s.now += 60_000
	s.looked("x", "a", proof.Apart)
	s.state("x", run("b", 3), pairPool())
	s.wantLeases(t, "b has not synchronized yet", 1)
	s.wantFree(t, "b has not synchronized yet", true, proof.Apart, "a", "b")
}

func TestAPrefixThatOnlyAServerInMaintenanceHasIsNotLost(t *testing.T) {
	now := newProving().now
	early, late := grant6(1, now), grant6(2, now)
	s, a, _ := newPair(early, late)
	s.lookAfter(6000, "a", "b")
	s.apply("x", a.Epoch, s.endOf(early, binding.Deleted))
	s.Forget(s.index+1, s.now, "x", Forget{Agent: "b", Maintenance: true})
	s.state6("x", a, s.endOf(early, binding.Deleted), s.endOf(late, binding.Deleted))
	s.wantLeases(t, "a has deleted one before b went down, and one after", 1)
	s.now += 1000
	s.state6("x", run("b", 3), early, late)
	s.wantLeases(t, "b is back with both", 2)
}
