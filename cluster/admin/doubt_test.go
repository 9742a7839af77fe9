package admin

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/proof"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestListsOfADatabaseGetAdvice(t *testing.T) {
	for name, tc := range map[string]struct {
		record       proof.Record
		ipv4, advice bool
	}{
		"lists of a database":         {proof.Record{Polls: true, Database: 1, Partner: proof.Shared}, false, true},
		"lists of a DHCPv4 pair":      {proof.Record{Polls: true, Partner: proof.Updated}, true, true},
		"the log of a database":       {proof.Record{Database: 1, Partner: proof.Shared}, true, false},
		"lists of a DHCPv6 with file": {proof.Record{Polls: true, Partner: proof.None}, false, false},
	} {
		tc.record.Agent = "a"
		got := proofLimit(&proof.Status{Agents: []proof.Agent{{Record: tc.record}}},
			&adminv1.Source{Ipv4: tc.ipv4, Agents: []*adminv1.Agent{{Instance: "a", Connected: true}}})
		if strings.Contains(got, "--database") != tc.advice || got != "" && !tc.advice {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestAnAwaitedAgentIsListedWithoutAReport(t *testing.T) {
	var p adminv1.Source
	addServers(&p, &proof.Status{Waits: []string{"away", "reconnects"}, Agents: []proof.Agent{
		{Agent: "away", Runs: true, Complete: 1000},
		{Agent: "covered", Runs: true, Complete: 1000},
		{Agent: "reconnects", Runs: true, Complete: 60_000},
	}}, 61_000)
	if got := p.GetAgents(); len(got) != 1 || got[0].GetInstance() != "away" || got[0].GetReportAgeMs() != 60_000 {
		t.Errorf("listed %v, want only the agent that has been away for a minute", got)
	}
}

func TestAnAgentThatReadsTheFileIsNotToldToReadIt(t *testing.T) {
	if got := proofLimit(&proof.Status{Agents: []proof.Agent{{Agent: "a", Polls: true, Partner: proof.Updated}}},
		&adminv1.Source{Ipv4: true, Agents: []*adminv1.Agent{{Instance: "a", Connected: true, ReadsChanges: true}}}); got != "" {
		t.Error(got)
	}
}

func TestDisplacedLeasesAreNamedWithTheirCure(t *testing.T) {
	got := partlyIncomplete("pair", &proof.Status{Contested: 1, Displaced: []netip.Addr{netip.MustParseAddr("192.0.2.7")}})
	if !strings.Contains(got, "192.0.2.7") || !strings.HasSuffix(got, "leasehold sources forget pair --missing") {
		t.Errorf("got %q, want the address and the cure", got)
	}
}
