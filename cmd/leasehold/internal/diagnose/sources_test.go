package diagnose

import (
	"strings"
	"testing"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestOverdueLeasesAreKeptUntilNoPresentTime(t *testing.T) {
	const now = 3_600_000
	for until, want := range map[int64]string{
		now + 20: "kea has 2 overdue leases", // after a loss of data; the status was taken a moment before
		2 * now:  "kea has 2 overdue leases, kept at least until 1970-01-01T02:00:00Z",
	} {
		source := &adminv1.Source{Name: "kea", Overdue: 2, OverdueUntilMs: until, Incomplete: "why"}
		found := leasesOverdue(&adminv1.Overview{
			Status:  &adminv1.StatusResponse{ClockMs: now},
			Sources: &adminv1.SourcesResponse{GraceMs: new(uint64(24 * now)), Sources: []*adminv1.Source{source}},
		})
		if len(found) != 1 || found[0].GetTitle() != want {
			t.Errorf("found %v, want %q", found, want)
		}
	}
}

func TestEachWrongClockIsFoundOnce(t *testing.T) {
	const hour = 3_600_000
	for name, tc := range map[string]struct {
		agents []*adminv1.Agent // each of another source
		want   int
	}{
		"one agent":   {[]*adminv1.Agent{{Instance: "a", AgentSkewMs: hour}, {Instance: "a", AgentSkewMs: hour + 700}}, 1},
		"one server":  {[]*adminv1.Agent{{Instance: "a", ServerSkewMs: new(int64(hour))}, {Instance: "a", ServerSkewMs: new(int64(hour))}}, 1},
		"two servers": {[]*adminv1.Agent{{Instance: "a", ServerSkewMs: new(int64(hour))}, {Instance: "a", ServerSkewMs: new(int64(-hour))}}, 2},
		"two agents":  {[]*adminv1.Agent{{Instance: "a", AgentSkewMs: hour}, {Instance: "b", AgentSkewMs: hour}}, 2},
		"two hosts":   {[]*adminv1.Agent{{Instance: "a", Host: "x", AgentSkewMs: hour}, {Instance: "a", Host: "y", AgentSkewMs: hour}}, 2},
	} {
		sources := &adminv1.SourcesResponse{}
		for _, a := range tc.agents {
			a.Connected = true
			sources.Sources = append(sources.Sources, &adminv1.Source{Agents: []*adminv1.Agent{a}})
		}
		if found := clockSkew(&adminv1.Overview{Sources: sources}); len(found) != tc.want {
			t.Errorf("%s: found %v, want %d", name, found, tc.want)
		}
	}
}

// TestClockOfAServerConcernsItsCustomers: a real dhcpd gave addresses twice after its clock was corrected in one step.
func TestClockOfAServerConcernsItsCustomers(t *testing.T) {
	const behind = -600_000
	agents := []*adminv1.Agent{{Instance: "a", Connected: true, AgentSkewMs: behind}}
	got := map[string]*Finding{}
	for _, f := range Find(&adminv1.Overview{
		Status:  &adminv1.StatusResponse{Nodes: []*adminv1.NodeStatus{{Name: "n1", WallOffsetMs: behind}}},
		Sources: &adminv1.SourcesResponse{Sources: []*adminv1.Source{{Name: "v4", Bindings: 4, Agents: agents}, {Name: "v6", Bindings: 6, Agents: agents}}},
	}) {
		if f.GetId() == "clock" {
			got[f.GetSubject()] = f
		}
	}
	source, node := got["v4"], got["n1"]
	if source.GetSize() != "Up to 10 customers may be affected." || !strings.Contains(source.GetEffect(), "drop leases in use") || !strings.HasPrefix(source.GetCure(), warnClockStep) {
		t.Errorf("the server's clock: %v", source)
	}
	if node.GetSize() != sizeNoCustomer || strings.Contains(node.GetEffect()+node.GetCure(), "DHCP server") || len(node.GetCommands()) == 0 {
		t.Errorf("the node's clock: %v", node)
	}
	if cure := (&relationship{own: server{state: terminated}}).cure(verdict{}); !strings.Contains(cure, warnClockStep) {
		t.Errorf("the cure of a terminated pair: %s", cure)
	}
}
