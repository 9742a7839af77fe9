package ui

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/relays"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

type relayList struct {
	report *adminv1.RelayReport
	relays []*adminv1.Relay
}

// stepState is the state in which a step is shown. One that fails has the severity of its finding; a rule that only makes notes leaves it open.
func stepState(o *adminv1.Overview, r *adminv1.Relay, s diagnose.Step) string {
	switch {
	case s.State == diagnose.Passed:
		return good
	case s.State == diagnose.Unknown:
		return unknown
	}
	i := slices.IndexFunc(o.GetFindings(), func(f *diagnose.Finding) bool {
		return f.GetId() == s.Finding && (f.GetAbout() != diagnose.Relay || f.GetSubject() == r.GetName())
	})
	if i >= 0 && o.GetFindings()[i].GetSeverity() == critical {
		return critical
	}
	return warning
}

func firstFailed(steps []diagnose.Step) int {
	return slices.IndexFunc(steps, func(s diagnose.Step) bool { return s.State == diagnose.Failed })
}

// failure describes a failed step in a few words.
func failure(s diagnose.Step) string {
	byFinding := map[string]string{
		diagnose.RelayEmpty: "gets no leases", diagnose.RelayGone: "is no longer subscribed", diagnose.RelayLimit: "is refused at a limit",
		diagnose.NoQuorum: "gets no answer", diagnose.RelayUnanswered: "gets no answer for some IPv4 addresses",
	}
	byStep := map[string]string{
		diagnose.StepLeases: "may miss leases", diagnose.StepRelayData: "lacks relay data", diagnose.StepReaches: "has never asked",
		diagnose.StepAllowed: "is refused", diagnose.StepAnswer: "gets no whole answer",
	}
	return cmp.Or(byFinding[s.Finding], byStep[s.ID])
}

// relayState returns the state of a relay according to its steps, and a description of a few words.
func relayState(o *adminv1.Overview, r *adminv1.Relay, steps []diagnose.Step) (string, string) {
	switch i := firstFailed(steps); {
	case r.GetStranger():
		return note, "is not in the policy"
	case i >= 0 && steps[i].Finding == diagnose.RelayNeverAsked:
		return unknown, failure(steps[i])
	case i >= 0:
		return stepState(o, r, steps[i]), failure(steps[i])
	case steps[0].State != diagnose.Passed, steps[len(steps)-1].State != diagnose.Passed:
		return unknown, "may be served"
	}
	return good, "is served"
}

// relays lists all relays, those in trouble first.
func (s *Server) relays(r *request) *page {
	list, err := s.cluster.relays.get(r.ctx, s.cluster, func(ctx context.Context, call *cli.AdminCall) (l relayList, err error) {
		l.report, l.relays, err = relays.Ask(ctx, call, &adminv1.ListRelaysRequest{Brief: true, RecentCounts: true})
		return l, err
	})
	if err != nil {
		return unanswered(err)
	}
	o, p, states := r.view.overview, &page{}, map[string]int{}
	t := &table{Title: "Relays", Head: []string{"Relay", "State", "Addresses", "Leases", "Last query", "Result", "Subscription"}, Below: silentNodes(list.report),
		Empty: "The policy names no relay, and none has asked. To add one: leasehold relays add NAME ADDRESS"}
	for _, x := range list.relays {
		is, how := relayState(o, x, diagnose.Steps(list.report, x, o.GetFindings()))
		when, got, subscription := "never", "", ""
		for _, q := range slices.Backward(x.GetQueries()) {
			if q.GetEnd() == adminv1.RelayQuery_RUNNING {
				subscription = "at " + q.GetNode() + ", delay " + diagnose.Span(time.Duration(q.GetDelayMs())*time.Millisecond)
			} else {
				got = diagnose.Got(q)
			}
			when = ago(list.report.GetNowMs() - q.GetLastMs())
		}
		states[is]++
		t.add(subjectOf(diagnose.Relay, x.GetName()).is(is), state(is, strings.TrimPrefix(how, "is ")), ident(strings.Join(x.GetAddresses(), " ")), count(x.GetLeases()), dim(when), text(got), dim(subscription))
	}
	troubleFirst(t.Rows)
	known := len(list.relays) - states[note]
	p.Verdict = newVerdict(good, soMany(states[good], known, "relay", "relays")+" served", "Nodes know what they sent, not whether a relay made routes from it.")
	if len(t.Rows) == 0 {
		p.Verdict = newVerdict(unknown, "No relay is known", "Relays appear here when they are in the policy, or have asked.")
	} else if worst := t.Rows[0][0].State; worst != note || known == 0 {
		p.Verdict.State = worst
	}
	p.addList(r, t)
	return p
}

// silentNodes says whose records are missing.
func silentNodes(report *adminv1.RelayReport) string {
	var names []string
	for _, n := range report.GetNodes() {
		if n.GetError() != "" {
			names = append(names, cli.Text(n.GetName()))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "No answer from " + strings.Join(names, ", ") + ": what was asked there is missing here."
}

// relay answers: why are the customers behind this relay offline?
func (s *Server) relay(r *request) *page {
	name := r.query.Get("name")
	report, found, err := s.findRelay(r.ctx, name)
	if err != nil {
		return unanswered(err)
	}
	if len(found) == 0 {
		return &page{Verdict: newVerdict(unknown, "No relay is called "+name, "The policy has none, and no node remembers a query of one. "+diagnose.NeverAsked),
			Actions: []cell{link("All relays", "relays")}, status: http.StatusNotFound}
	}
	return relayPage(r, report, found[0])
}

func (s *Server) findRelay(ctx context.Context, name string) (*adminv1.RelayReport, []*adminv1.Relay, error) {
	call, err := s.cluster.call()
	if err != nil || name == "" {
		return nil, nil, err
	}
	return relays.Ask(ctx, call, &adminv1.ListRelaysRequest{Name: name, RecentCounts: true})
}

func relayPage(r *request, report *adminv1.RelayReport, x *adminv1.Relay) *page {
	o, p := r.view.overview, &page{}
	for _, q := range x.GetQueries() {
		relays.HideCustomer(q) // only a search shows one, because that is in the audit log
	}
	steps := diagnose.Steps(report, x, o.GetFindings())
	is, how := relayState(o, x, steps)
	lead := "Relay of " + some(x.GetLeases(), "lease", "leases") + "."
	for _, s := range steps {
		shown := step{stepState(o, x, s), s.Title, lines(cmp.Or(s.Short, s.Evidence))}
		if s.State == diagnose.Failed { // its evidence stands below
			f := &diagnose.Finding{Severity: shown.State, About: diagnose.Cluster, Title: x.GetName() + " " + failure(s), Evidence: s.Evidence, Cure: s.Cure, Commands: s.Commands}
			if s.Finding != "" {
				f = diagnose.New(s.Finding, f)
			}
			p.Findings, shown.Evidence = append(p.Findings, showFinding(f)), []string{"This step is in doubt. The finding below says why."}
		}
		p.Steps = append(p.Steps, shown)
	}
	if firstFailed(steps) < 0 {
		lead += " Nodes know what they sent, not whether it made routes from it. If it has asked since its last query below, look for a firewall on port " + diagnose.Port(x) + "."
	}
	p.Verdict = newVerdict(is, x.GetName()+" "+how, lead)
	id := binding.FormatDUID(x.GetRelayId())
	if x.GetLeases() > 0 {
		by, _, _ := strings.Cut(cmp.Or(id, strings.Join(x.GetAddresses(), "/")), "/")
		p.Actions = append(p.Actions, link("Show its leases", "search?q="+url.QueryEscape(by)))
	}
	p.Actions = append(p.Actions, link("Export CSV", r.href("format", "csv")))
	links := linksTable(x.GetLinks())
	links.Title, links.Empty = "Links behind it", "No lease is known to have come through it."
	known := &table{Title: "Known as", Head: []string{"What", "Value"}, Plain: true}
	known.add(dim("Addresses"), ident(strings.Join(x.GetAddresses(), " ")))
	known.add(dim("Relay-id"), ident(cmp.Or(id, "not known")))
	known.add(dim("In the policy"), text(map[bool]string{true: "by this name", false: map[bool]string{true: "no", false: "by a stanza"}[x.GetStranger()]}[x.GetConfigured()]))
	known.add(dim("Leases found by"), text(cmp.Or(x.GetMatchedBy(), "nothing")))
	known.add(dim("Sources"), text(cmp.Or(strings.Join(x.GetSources(), ", "), "none")))
	p.Tables, p.Split = []*table{queriesTable(report, x)}, []*table{links, known}
	return p
}

func queriesTable(report *adminv1.RelayReport, x *adminv1.Relay) *table {
	t := &table{Title: "What it asked, and what it got", Remark: dim("repeats are folded"), Head: []string{"When", "Query", "For", "From", "Node", "Result", "Took"}, Below: silentNodes(report),
		Empty: "No query has arrived since " + clockTime(time.UnixMilli(report.GetSinceMs())) + "."}
	t.export = t
	for _, q := range x.GetQueries() {
		value := ident(q.GetValue())
		q.Value = "" // it has its own column
		when, is, took := clockTime(time.UnixMilli(q.GetLastMs())), warning, fmt.Sprintf("%d ms", q.GetTookUs()/1000)
		if q.GetCount() > 1 {
			when = clockTime(time.UnixMilli(q.GetFirstMs())) + " – " + when
		}
		switch end := q.GetEnd(); {
		case end == adminv1.RelayQuery_RUNNING:
			is, took = good, ""
		case end == adminv1.RelayQuery_COMPLETE && q.GetLeases() > 0:
			is = good
		case end == adminv1.RelayQuery_COMPLETE, q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION && end == adminv1.RelayQuery_CUT_OFF:
			is = unknown
		}
		t.add(dim(when), text(diagnose.Asked(q)), value, ident(q.GetFrom()), text(q.GetNode()), text(strings.TrimSuffix(diagnose.Got(q)+": "+q.GetReason(), ": ")).is(is), cell{Text: took, Class: "number"})
	}
	return t
}
