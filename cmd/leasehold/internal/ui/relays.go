package ui

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

type relayList struct {
	report *adminv1.RelayReport
	relays []*adminv1.Relay
}

// stepState returns the state to show for one check (step) of a relay. A failed step is critical if its finding is critical, and otherwise a warning.
func stepState(o *adminv1.Overview, r *adminv1.Relay, s diagnose.Step) string {
	switch {
	case s.State == diagnose.Passed:
		return good
	case s.State == diagnose.Unknown:
		return unknown
	}
	if findingOf(o, r, s).GetSeverity() == critical {
		return critical
	}
	return warning
}

// findingOf returns the cluster's finding that explains a relay's failed step; nil if there is none.
func findingOf(o *adminv1.Overview, r *adminv1.Relay, s diagnose.Step) *diagnose.Finding {
	for _, f := range o.GetFindings() {
		if f.GetId() == s.Finding && (f.GetAbout() != diagnose.Relay || f.GetSubject() == r.GetName()) {
			return f
		}
	}
	return nil
}

func firstFailed(steps []diagnose.Step) int {
	return slices.IndexFunc(steps, func(s diagnose.Step) bool { return s.State == diagnose.Failed })
}

// isRehearsed reports whether the step s has failed in the rehearsal. The rehearsal is a node's prediction of which leases the relay would get. The relay
// itself may never have sent a query, so the page must say what the relay "would get", not what it "gets".
func isRehearsed(r *adminv1.Relay, s diagnose.Step) bool {
	return s.Finding == diagnose.RelayIncomplete && diagnose.ProblemOf(r, adminv1.RelayProblem_HIDDEN) != nil
}

// describeFailure describes a failed step in a few words.
func describeFailure(r *adminv1.Relay, s diagnose.Step) string {
	if isRehearsed(r, s) {
		return "would not get all of its leases"
	}
	byFinding := map[string]string{
		diagnose.RelayEmpty: "gets no leases", diagnose.RelayGone: "is no longer subscribed", diagnose.RelayLimit: "is refused at a limit",
		diagnose.RenewalsStopped: "has customers who do not renew",
		"pool-full":              "has a link whose pools are full", diagnose.NoQuorum: "gets no complete answer", diagnose.RelayUnanswered: "gets no answer for some IPv4 addresses",
	}
	byStep := map[string]string{
		diagnose.StepLeases: "may miss leases", diagnose.StepRelayData: "lacks relay data", diagnose.StepReaches: "may have a new address",
		diagnose.StepAllowed: "is refused", diagnose.StepAnswer: "gets no whole answer",
	}
	return cmp.Or(byFinding[s.Finding], byStep[s.ID])
}

const waitsForSource = "waits for its source"

// relayState returns the state of a relay according to its steps, and a description of a few words.
func relayState(o *adminv1.Overview, r *adminv1.Relay, steps []diagnose.Step) (string, string) {
	own := worstAbout(o, diagnose.Relay, r.GetName())
	switch i := firstFailed(steps); {
	case r.GetStranger():
		return note, "is not in the policy"
	case r.GetTrial() && !r.GetConfigured():
		return note, "has sent only trials"
	case i >= 0:
		return stepState(o, r, steps[i]), describeFailure(r, steps[i])
	case own != nil:
		return own.GetSeverity(), "has trouble: " + summarizeFinding(own)
	case len(r.GetQueries()) == 0, r.GetQuiet():
		return unknown, "has not asked lately"
	case steps[0].Finding == diagnose.SourceUnproven:
		return unknown, waitsForSource
	case steps[len(steps)-1].State != diagnose.Passed:
		return unknown, "is not seen to be served"
	}
	return good, "is served"
}

func fetchRelays(ctx context.Context, call *cli.AdminCall) (l relayList, err error) {
	if l.report, l.relays, err = nodeclient.ListRelays(ctx, call, &adminv1.ListRelaysRequest{Brief: true, RecentCounts: true}); err != nil {
		return relayList{}, err
	}
	l.relays = slices.DeleteFunc(l.relays, func(x *adminv1.Relay) bool { return x.GetTrial() && !x.GetConfigured() && !x.GetStranger() })
	return l, nil
}

// relaysPage lists all relays, those with problems first.
func (s *Server) relaysPage(r *request) *page {
	list, err := s.cluster.relays.get(r.ctx, s.cluster, fetchRelays)
	if err != nil {
		return failedPage(r, err)
	}
	p, t, n := &page{}, relaysTable(r.view.overview, list), countRelays(r.view.overview, list)
	p.Verdict = newVerdict(good, cmp.Or(strings.TrimSuffix(n.servedSentence(), "."), "No relay is seen to be served"), cmp.Or(n.silentSentence(), routesUnknownNote))
	switch {
	case n.known == 0:
		p.Verdict = newVerdict(unknown, "No relay is known", "Relays appear here when they are in the policy, or have asked.")
	case n.silent == n.known:
		p.Verdict.Headline = "No relay has asked lately"
	}
	if n.served < n.known {
		p.Verdict.State = t.Rows[0][0].State
	}
	if n.waiting > 0 {
		p.Verdict.Lead = joinSentences(terminal.Text(unknownSourcesSentence(r.view.overview)), p.Verdict.Lead)
	}
	if strangers := countFunc(list.relays, (*adminv1.Relay).GetStranger); strangers > 0 {
		p.Verdict.Headline += ". " + formatCount(strangers, "unknown address is", "unknown addresses are") + " refused"
		if p.Verdict.State == good {
			p.Verdict.State = note
		}
	}
	p.addList(r, t)
	return p
}

const routesUnknownNote = "Nodes know what a relay has received, not whether it made routes from it."

// newestResults returns the result of a relay's newest query. A relay that asks for both IPv4 and IPv6 has one result for each.
func newestResults(x *adminv1.Relay) cell {
	if len(x.GetAnswers()) > 1 {
		return stacked(strings.Split(diagnose.Results(x), "; ")...)
	}
	for _, q := range x.GetQueries() {
		if q.GetEnd() != adminv1.RelayQuery_RUNNING {
			return text(diagnose.Got(q))
		}
	}
	return cell{}
}

func relaysTable(o *adminv1.Overview, list relayList) *table {
	t := &table{Title: "Relays", Head: []string{"Relay", "State", "Addresses", "Leases", "Last query", "Result", "Subscription"}, Below: unreachableNodesNote(list.report),
		Empty: "The policy names no relay, and none has asked. To add one, see leasehold relays add --help"}
	for _, x := range list.relays {
		is, how := relayState(o, x, diagnose.Steps(list.report, x, o.GetFindings()))
		when, subscription := cell{Text: "not known", Class: "dim", value: "never"}, ""
		for _, q := range slices.Backward(x.GetQueries()) {
			if q.GetEnd() == adminv1.RelayQuery_RUNNING {
				subscription = "at " + q.GetNode() + ", delay " + diagnose.Span(time.Duration(q.GetDelayMs())*time.Millisecond)
			}
			when = dim(formatAge(list.report.GetNowMs() - q.GetLastMs()))
		}
		leases := count(x.GetLeases())
		leases.Text, leases.Stacked = strings.ReplaceAll(diagnose.RelayLeases(x), ", ", partSeparator), true
		t.add(link(x.GetName(), relayHref(x)).withState(is), stateCell(is, strings.TrimPrefix(how, "is ")), ident(strings.Join(x.GetAddresses(), " ")), leases, when, newestResults(x), dim(subscription))
	}
	sortWorstFirst(t.Rows)
	return t
}

// unreachableNodesNote returns a sentence that names the nodes whose query records are missing, or "" if all have answered.
func unreachableNodesNote(report *adminv1.RelayReport) string {
	var names []string
	for _, n := range report.GetNodes() {
		if n.GetError() != "" {
			names = append(names, terminal.Text(n.GetName()))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "No answer from " + strings.Join(names, ", ") + ": what was asked there is missing here."
}

// relayHandle returns a text that identifies only this relay: its name if the policy lists the relay, and otherwise its address. Relays outside the policy may
// share a name, because they may use the same certificate.
func relayHandle(x *adminv1.Relay) string {
	if x.GetConfigured() {
		return x.GetName()
	}
	return cmp.Or(x.GetAddresses()...)
}

func relayHref(x *adminv1.Relay) string { return subjectCell(diagnose.Relay, relayHandle(x)).Href }

func matchingRelaysPage(r *request, list relayList, lead string) *page {
	p := &page{Verdict: newVerdict(note, formatNumber(len(list.relays))+" relays match", lead)}
	p.addList(r, relaysTable(r.view.overview, list))
	return p
}

func noSuchRelayPage(name string) *page {
	return &page{Verdict: newVerdict(unknown, "No relay is called "+name, "The policy has none, and no node remembers a query of one."),
		Actions: []cell{link("All relays", "relays")}, status: http.StatusNotFound}
}

// relayPage shows one relay, and why its customers may be offline.
func (s *Server) relayPage(r *request) *page {
	name := r.query.Get("name")
	report, found, err := s.findRelay(r.ctx, name)
	if err != nil {
		return failedPage(r, err)
	}
	if len(found) == 0 {
		return noSuchRelayPage(name)
	}
	if len(found) > 1 && relayHandle(found[0]) != name {
		p := matchingRelaysPage(r, relayList{report, found}, "Each address that asks is a relay of its own.")
		for _, row := range p.Tables[0].Rows {
			// One row may be the policy's entry itself, with further leases. That row's link would lead back to this page, so link to the leases instead.
			if row[0].Href == subjectCell(diagnose.Relay, name).Href {
				row[0].Href = relayLeasesHref(name)
			}
		}
		p.Actions = append(p.Actions, link("Show their leases", relayLeasesHref(name)))
		return p
	}
	return buildRelayPage(r, report, found[0])
}

func (s *Server) findRelay(ctx context.Context, name string) (*adminv1.RelayReport, []*adminv1.Relay, error) {
	call, err := s.cluster.newCall()
	if err != nil || name == "" {
		return nil, nil, err
	}
	return nodeclient.ListRelays(ctx, call, &adminv1.ListRelaysRequest{Name: name, RecentCounts: true})
}

func buildRelayPage(r *request, report *adminv1.RelayReport, x *adminv1.Relay) *page {
	o, p := r.view.overview, &page{}
	for _, q := range x.GetQueries() {
		diagnose.HideCustomer(q) // only a search may show a customer, because searches are in the audit log
	}
	steps := diagnose.Steps(report, x, o.GetFindings())
	is, how := relayState(o, x, steps)
	lead := routesUnknownNote
	if len(x.GetQueries()) == 0 {
		lead = "Some relays ask only when they start. If this one has asked since " + formatClockTime(time.UnixMilli(report.GetSinceMs())) + ", look for a firewall on port " + diagnose.Port(x) + "."
	}
	rehearsal := diagnose.Rehearse(report, x, o.GetFindings())
	p.Rehearsal = &step{stepState(o, x, rehearsal), rehearsal.Title, safeLines(rehearsal.Evidence)}
	for _, s := range steps {
		shown := step{stepState(o, x, s), s.Title, safeLines(cmp.Or(s.Short, s.Evidence))}
		if s.State == diagnose.Failed {
			f := &diagnose.Finding{Severity: shown.State, About: diagnose.Cluster, Title: x.GetName() + " " + describeFailure(x, s), Evidence: s.Evidence, Cure: s.Cure, Commands: s.Commands}
			if isRehearsed(x, s) { // use a short title: the page's headline and the rehearsal's card already give the details
				shown.Title = map[string]string{diagnose.StepAllowed: "It would be refused", diagnose.StepAnswer: "It would get no whole answer"}[s.ID]
				f.Title = shown.Title
			}
			if f.Evidence == rehearsal.Evidence {
				f.Evidence = ""
			}
			if s.Finding != "" {
				f = diagnose.New(s.Finding, f)
			}
			if len(p.Findings) == 0 {
				lead = "The first step that fails is the cause."
				if own := findingOf(o, x, s); own.GetAbout() == diagnose.Relay {
					lead = joinSentences(own.GetSize(), lead)
				}
			}
			// Do not add the same finding twice. One cause can make two steps fail.
			if !slices.ContainsFunc(p.Findings, func(o finding) bool { return o.ID == s.Finding && o.Cure == terminal.Text(f.GetCure()) }) {
				p.Findings = append(p.Findings, newFinding(f))
			}
		}
		p.Steps = append(p.Steps, shown)
	}
	p.addFindings(r, func(f *diagnose.Finding) bool {
		own := problemsAbout(diagnose.Relay)(f) && f.GetSubject() == x.GetName() ||
			problemsAbout(diagnose.Pool)(f) && slices.ContainsFunc(x.GetLinks(), func(l *adminv1.LinkCount) bool { return l.GetPrefix() == f.GetSubject() })
		return own && !slices.ContainsFunc(steps, func(s diagnose.Step) bool { return s.Finding == f.GetId() })
	})
	p.Verdict = newVerdict(is, x.GetName()+" "+how, lead)
	id := binding.FormatDUID(x.GetRelayId())
	if x.GetLeases() > 0 {
		p.Actions = append(p.Actions, link("Show its leases", relayLeasesHref(relayHandle(x))))
	}
	p.Actions = append(p.Actions, link("Export its queries as CSV", r.href("format", "csv")))
	links := linksTable(x.GetLinks())
	links.Title, links.Empty = "Links behind it", "No lease is known to have come through it."
	links.labels["Prefix pools"] = "" // there is no room for them
	if isMatchedByLink(x) {
		links.Below = joinSentences(links.Below, byLinkNote)
	}
	known := &table{Title: "Known as", Head: []string{"What", "Value"}, Plain: true}
	known.add(dim("Addresses"), ident(strings.Join(x.GetAddresses(), " ")))
	known.add(dim("Relay-id"), ident(cmp.Or(id, "not known")))
	known.add(dim("In the policy"), text(map[bool]string{true: "by this name", false: map[bool]string{true: "no", false: "by a stanza"}[x.GetStranger()]}[x.GetConfigured()]))
	known.add(dim("Leases found by"), text(cmp.Or(x.GetMatchedBy(), "nothing")))
	known.add(dim("Sources"), text(cmp.Or(strings.Join(x.GetSources(), ", "), "none")))
	p.Charts = renewalCharts(x.GetRenewals())
	p.export = queriesTable(report, x)
	p.Tables, p.Split = []*table{p.export}, []*table{links, known}
	return p
}

func queriesTable(report *adminv1.RelayReport, x *adminv1.Relay) *table {
	t := &table{Title: "What it asked, and what it got", Remark: dim("repeats are folded"), Head: []string{"When", "Query", "For", "From", "Node", "Result", "Took"}, Below: unreachableNodesNote(report),
		Empty: "No query has arrived since " + formatClockTime(time.UnixMilli(report.GetSinceMs())) + "."}
	for _, q := range x.GetQueries() {
		value := ident(q.GetValue())
		q.Value = "" // it has its own column
		when, is, took := formatClockTime(time.UnixMilli(q.GetLastMs())), warning, fmt.Sprintf("%d ms", q.GetTookUs()/1000)
		if q.GetCount() > 1 {
			when = formatClockTime(time.UnixMilli(q.GetFirstMs())) + " – " + when
		}
		switch end := q.GetEnd(); {
		case end == adminv1.RelayQuery_RUNNING:
			is, took = good, ""
		case end == adminv1.RelayQuery_COMPLETE && q.GetLeases() > 0:
			is = good
		case end == adminv1.RelayQuery_COMPLETE, q.GetKind() == adminv1.RelayQuery_SUBSCRIPTION && end == adminv1.RelayQuery_CUT_OFF:
			is = unknown
		}
		t.add(dim(when), text(diagnose.Asked(q)), value, ident(q.GetFrom()), text(q.GetNode()), text(strings.TrimSuffix(diagnose.Got(q)+": "+q.GetReason(), ": ")).withState(is), cell{Text: took, Class: "number"})
	}
	return t
}
