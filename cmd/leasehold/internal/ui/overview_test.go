package ui

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestAllIsWellOnlyIfEveryRelayIsServed(t *testing.T) {
	o := &adminv1.Overview{Node: "n1", Status: &adminv1.StatusResponse{Leader: "n1"}, Relays: &adminv1.RelayReport{Relays: 2, Counts: &adminv1.LeaseCounts{Leases: 1}}}
	for _, c := range []struct {
		seen relayCounts
		want string
	}{{relayCounts{known: 2, served: 2}, good}, {relayCounts{known: 2, served: 1, silent: 1}, unknown}, {relayCounts{known: 2, served: 1, unproven: 1}, unknown}, {relayCounts{}, unknown}} {
		if got := verdictOf(o, c.seen); got.State != c.want {
			t.Errorf("%+v: %+v, want %s", c.seen, got, c.want)
		}
	}
}

// servedRequest returns a page request for a cluster that has the given source and findings, and one relay in the state "served".
func servedRequest(source *adminv1.Source, findings ...*diagnose.Finding) *request {
	source.Name, source.LastBatchMs = "kea", 1
	return &request{query: url.Values{}, view: &view{counts: relayCounts{known: 1, served: 1}, overview: &adminv1.Overview{
		Status: &adminv1.StatusResponse{Leader: "n1"}, Sources: &adminv1.SourcesResponse{Sources: []*adminv1.Source{source}}, Findings: findings,
		Relays: &adminv1.RelayReport{Relays: 1, Counts: &adminv1.LeaseCounts{Leases: 1}, Renewals: &adminv1.RenewalReport{Clients: 1395}}}}}
}

func TestOverviewAndSourcesAgreeOnAgents(t *testing.T) {
	here, gone := &adminv1.Agent{Connected: true, Version: "v1.2.3"}, &adminv1.Agent{LagMs: 9000}
	for _, c := range []struct {
		source                    *adminv1.Source
		state, lead, lag, version string
	}{
		{&adminv1.Source{Agents: []*adminv1.Agent{here}}, good, "Not checked: whether clients renew", "0 s", "v1.2.3"},
		{&adminv1.Source{Agents: []*adminv1.Agent{gone}}, unknown, "Source kea: no agent", "", "-"},
		{&adminv1.Source{Agents: []*adminv1.Agent{here, gone}, Incomplete: "x"}, unknown, "Source kea: an agent is gone", "0 s", "v1.2.3, -"},
	} {
		r := servedRequest(c.source)
		if got := new(Server).overviewPage(r).Verdict; got.State != c.state || !strings.Contains(got.Lead, c.lead) {
			t.Errorf("%+v, want %s and %q", got, c.state, c.lead)
		}
		if row := new(Server).sourcesPage(r).Tables[0].Rows[0]; row[0].State != c.state || row[4].Text != c.lag || row[7].value != c.version {
			t.Errorf("%+v, want %s, the lag %q and the version %q", row, c.state, c.lag, c.version)
		}
	}
}

func TestOverviewShowsTheNotesThatItNames(t *testing.T) {
	r := servedRequest(&adminv1.Source{Agents: []*adminv1.Agent{{Connected: true}}}, diagnose.New(diagnose.RelayUnknown, &diagnose.Finding{Severity: note, Customers: 1}))
	if p := new(Server).overviewPage(r); !strings.Contains(p.Verdict.Lead, "notes below") || len(p.Findings) != 1 {
		t.Errorf("%+v, with %d findings", p.Verdict, len(p.Findings))
	}
}

func TestPagesNameTheMissingLeader(t *testing.T) {
	r := servedRequest(&adminv1.Source{}, diagnose.New(diagnose.NoQuorum, &diagnose.Finding{}))
	r.view.overview.Status.Leader = ""
	link := &page{Verdict: verdict{State: good}}
	link.doubtWithoutLeader(r)
	for _, p := range []*page{link, failedPage(r, errors.New("not counted"))} {
		if p.Verdict.State != unknown || len(p.Findings) != 1 || p.Findings[0].ID != diagnose.NoQuorum {
			t.Errorf("%+v, with %+v", p.Verdict, p.Findings)
		}
	}
}

func TestFindingsLeadToPages(t *testing.T) {
	for _, rule := range diagnose.Rules() {
		r := servedRequest(&adminv1.Source{})
		if r.query.Set("id", rule.ID); new(Server).rulePage(r).status != 0 {
			t.Errorf("%s has no page", rule.ID)
		}
	}
	for subject, want := range map[string]string{"192.0.2.0/24": "link?prefix=192.0.2.0%2F24", "no link": "links"} {
		if got := subjectCell(diagnose.Link, subject).Href; got != want {
			t.Errorf("%s leads to %s, want %s", subject, got, want)
		}
	}
}
