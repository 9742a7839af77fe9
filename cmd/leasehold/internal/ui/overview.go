package ui

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// overviewPage shows whether the whole cluster is healthy.
func (s *Server) overviewPage(r *request) *page {
	o, p := r.view.overview, &page{}
	if p.addFindings(r, problemsAbout()) == good {
		p.addFindings(r, diagnose.MayConcernCustomers)
	}
	p.Verdict = verdictOf(o, r.view.counts)
	if notes := countFunc(o.GetFindings(), func(f *diagnose.Finding) bool { return f.GetSeverity() == note }); notes > 0 && len(p.Actions) == 0 {
		p.Actions = append(p.Actions, link(formatCount(notes, "note", "notes"), "findings"))
	}
	p.Cards = []card{sourcesCard(o), nodesCard(o, r.view.counts), relaysCard(o, r.view.counts)}
	p.Charts = overviewCharts(o)
	recent := eventsTable(o)
	recent.Title, recent.Remark, recent.Rows = "Recently", link("All events", "events"), recent.Rows[:min(len(recent.Rows), 5)]
	p.Split = []*table{recent, fullestPools(o.GetRelays().GetCounts())}
	return p
}

// verdictOf returns the summary for the overview page. The summary names the worst finding. If there is no finding, it says what is still
// unknown. It is "All is well" only if there is no finding and nothing is unknown.
func verdictOf(o *adminv1.Overview, t relayCounts) verdict {
	found, report := slices.DeleteFunc(slices.Clone(o.GetFindings()), func(f *diagnose.Finding) bool { return !problemsAbout()(f) }), o.GetRelays()
	nodes, sources := o.GetStatus().GetNodes(), unknownSourcesSentence(o)
	switch {
	case len(found) > 0:
		lead := joinSentences(found[0].GetSize(), t.servedSentence())
		if lead = cmp.Or(lead, found[0].GetEffect()); len(found) > 1 {
			lead += " " + formatCount(len(found)-1, "more finding needs", "more findings need") + " your attention."
		}
		return newVerdict(found[0].GetSeverity(), found[0].GetTitle(), lead)
	case o.GetStatus().GetLeader() == "":
		return newVerdict(unknown, "The nodes are electing a leader", "Answers wait for a few seconds.")
	case slices.ContainsFunc(nodes, func(n *adminv1.NodeStatus) bool { return !n.GetReady() }):
		return newVerdict(unknown, "A node is restarting", "The others answer its relays. If it does not come back within a minute, that becomes a warning.")
	case o.GetSources().GetAgentsMissing() != "" || report.GetCounts() == nil:
		return newVerdict(unknown, "Not everything is known yet", "The leases are being counted, or the leader has not said how the agents are.")
	case report.GetCounts().GetLeases()+report.GetCounts().GetIpv4().GetLeases() == 0:
		return newVerdict(unknown, "The cluster has no leases yet", "The nodes are ready. Start an agent beside your DHCP server: leasehold feed.")
	case report.GetRelays() == 0:
		return newVerdict(unknown, "No relay has asked yet", "No check has found trouble. Whether relays reach the nodes is not known.")
	case t.failing > 0:
		return newVerdict(unknown, "Not every relay is seen to be served", joinSentences(t.servedSentence(), "The page Relays has what is known of each."))
	case sources != "" || t.unknownSentence(report) != "":
		return newVerdict(unknown, "No trouble is known", joinSentences(sources, t.servedSentence(), t.unknownSentence(report)))
	case slices.ContainsFunc(o.GetFindings(), diagnose.MayConcernCustomers):
		return newVerdict(unknown, "No trouble is proven", joinSentences(t.servedSentence(), "The notes below may concern customers."))
	}
	checked := "and the answers to relays. Not checked: whether clients renew, and"
	if renewals := report.GetRenewals(); renewals.GetWatched() > 0 {
		checked = "the answers to relays, and " + diagnose.WatchedRenewals(renewals) + ". Not checked:"
	}
	return newVerdict(good, "All is well", t.servedSentence()+" Checked: the nodes, the agents, "+checked+" whether routers deliver packets.")
}

// unknownSourcesSentence returns a text that names the first source whose state is unknown, and says how many more such sources there are. It returns ""
// if there is no such source.
func unknownSourcesSentence(o *adminv1.Overview) string {
	var all []string
	for _, s := range o.GetSources().GetSources() {
		if is, how := sourceState(o, s); is == unknown {
			all = append(all, "Source "+s.GetName()+": "+how+".")
		}
	}
	if len(all) > 1 {
		return all[0] + " " + formatCount(len(all)-1, "more source is", "more sources are") + " not known to be well."
	}
	return cmp.Or(all...)
}

// cardRows is how many rows a card of the overview has at most.
const cardRows = 5

// newCard returns a card with at most cardRows rows, the worst first. If rows are left out, the last row is a link to the full list. That link does not
// say how many rows are left out, because one row may summarize many relays.
func newCard(title, href, remark string, rows [][]cell) card {
	if sortWorstFirst(rows); len(rows) > cardRows {
		rows = append(rows[:cardRows-1], []cell{link("Show all", href), {}, {}})
	}
	return card{link(title, href), remark, rows}
}

// stateCell returns a cell that describes a state. The argument how is the text. The cell is coloured only if the state s is warning or critical.
func stateCell(s, how string) cell {
	if s == warning || s == critical {
		return cell{Text: text(how).Text, Class: s}
	}
	return dim(how)
}

// summarizeFinding returns a finding in one or two words, to be shown beside its subject.
func summarizeFinding(f *diagnose.Finding) string {
	words := map[string]string{
		diagnose.SourceUnfed: "no agent", diagnose.RelayEmpty: "gets no leases", diagnose.RelayLimit: "refused at a limit",
		diagnose.RelayGone: "not subscribed", diagnose.RenewalsStopped: "customers do not renew", diagnose.RelayIncomplete: "may miss leases",
	}
	return cmp.Or(words[f.GetId()], strings.ReplaceAll(strings.TrimPrefix(f.GetId(), f.GetAbout()+"-"), "-", " "))
}

// sourceState returns the state of a source, and a description of a few words.
func sourceState(o *adminv1.Overview, s *adminv1.Source) (string, string) {
	if f := worstAbout(o, diagnose.Source, s.GetName()); f != nil {
		return f.GetSeverity(), summarizeFinding(f)
	}
	if o.GetStatus().GetLeader() == "" {
		return unknown, "waits for a leader"
	}
	if !slices.ContainsFunc(s.GetAgents(), (*adminv1.Agent).GetConnected) {
		return unknown, "no agent is known"
	}
	if s.GetLastBatchMs() == 0 {
		return unknown, "nothing sent yet"
	}
	if s.GetIncomplete() != "" {
		if slices.ContainsFunc(s.GetAgents(), func(a *adminv1.Agent) bool { return !a.GetConnected() && a.GetMaintenanceMs() == 0 }) {
			return unknown, "an agent is gone"
		}
		return unknown, "new leases may be missing"
	}
	return good, formatAge(o.GetStatus().GetClockMs() - s.GetLastBatchMs())
}

func sourcesCard(o *adminv1.Overview) card {
	var rows [][]cell
	well := 0
	for _, s := range o.GetSources().GetSources() {
		is, how := sourceState(o, s)
		rows = append(rows, []cell{subjectCell(diagnose.Source, s.GetName()).withState(is), dim(formatCount(s.GetBindings(), "lease", "leases")), stateCell(is, how)})
		if is == good {
			well++
		}
	}
	if len(rows) == 0 && o.GetSources().GetAgentsMissing() != "" {
		return newCard("Sources", "sources", "not known", [][]cell{{text("This node cannot ask a leader").withState(unknown), {}, {}}})
	}
	if len(rows) == 0 {
		return newCard("Sources", "sources", "none", [][]cell{{text("No DHCP server feeds the cluster").withState(unknown), {}, {}}})
	}
	return newCard("Sources", "sources", fmt.Sprintf("%d of %d well", well, len(rows)), rows)
}

// nodeState returns the state of a node, and a description of a few words.
func nodeState(o *adminv1.Overview, n *adminv1.NodeStatus) (string, string) {
	how := "ready"
	if !isReachable(n) {
		how = "does not answer"
	} else if notready.Has(n.GetReasons(), notready.Partial) {
		how = "gives partial answers"
	} else if len(n.GetReasons()) > 0 {
		how = string(notready.KindOf(n.GetReasons()[0]))
	}
	f := worstAbout(o, diagnose.Node, n.GetName())
	if f == nil && (!n.GetReady() || o.GetStatus().GetLeader() == "") {
		f = worstAbout(o, diagnose.Cluster, diagnose.Cluster)
	}
	switch {
	case f != nil && n.GetReady():
		return f.GetSeverity(), summarizeFinding(f)
	case f != nil:
		return f.GetSeverity(), how
	case !n.GetReady():
		return unknown, how
	}
	return good, how
}

// describeRedundancy returns a few words about how many more voters may fail.
func describeRedundancy(o *adminv1.Overview) string {
	nodes := o.GetStatus().GetNodes()
	voters := countFunc(nodes, (*adminv1.NodeStatus).GetVoter)
	switch n := countFunc(nodes, func(n *adminv1.NodeStatus) bool { return n.GetVoter() && n.GetReady() }) - voters/2 - 1; {
	case n < 0 || o.GetStatus().GetLeader() == "":
		return "no leader"
	case n == 0:
		return "no spare is left"
	case n == 1:
		return "the loss of one does no harm"
	default:
		return fmt.Sprintf("the loss of %d does no harm", n)
	}
}

func nodesCard(o *adminv1.Overview, t relayCounts) card {
	var rows [][]cell
	for _, n := range slices.Concat(o.GetStatus().GetNodes(), o.GetStatus().GetFounding().GetNodes()) {
		is, how := nodeState(o, n)
		if is == good && len(t.byNode) > 0 {
			how = formatCount(t.byNode[n.GetName()], "relay", "relays")
		}
		rows = append(rows, []cell{subjectCell(diagnose.Node, n.GetName()).withState(is), dim(strings.TrimSuffix(n.GetState(), "unreachable")), stateCell(is, how)})
	}
	return newCard("Nodes", "nodes", describeRedundancy(o), rows)
}

// relaysCard lists the relays that have findings, and counts the others.
func relaysCard(o *adminv1.Overview, t relayCounts) card {
	report, seen := o.GetRelays(), map[string]bool{}
	var rows [][]cell
	for _, f := range o.GetFindings() {
		if problemsAbout(diagnose.Relay)(f) && !seen[f.GetSubject()] {
			seen[f.GetSubject()] = true
			rows = append(rows, []cell{subjectCell(diagnose.Relay, f.GetSubject()).withState(f.GetSeverity()), {}, stateCell(f.GetSeverity(), summarizeFinding(f))})
		}
	}
	group := func(n int, is, href, what, how string) {
		if n > 0 {
			rows = append(rows, []cell{link(formatCount(n, "relay", "relays"), href).withState(is), dim(what), dim(how)})
		}
	}
	unproven := "not seen to be served"
	if slices.ContainsFunc(o.GetFindings(), diagnose.ConcernsRelays) {
		unproven = "may be affected"
	}
	group(t.subscribed, good, "relays", "subscribed", "served")
	group(t.served-t.subscribed, good, "relays", "asking when needed", "served")
	group(t.unproven, unknown, "relays", "", unproven)
	group(t.waiting, unknown, "relays", "", "waiting for a source")
	group(t.silent, unknown, "relays?filter=not+asked", "", "no query since "+formatClockTime(t.since))
	if n := report.GetStrangers(); n > 0 {
		rows = append(rows, []cell{link(formatCount(n, "address", "addresses"), "relays?filter=not+in+the+policy").withState(note), dim("not in the policy"), dim("refused")})
	} else if report != nil && unreachableNodesNote(report) == "" {
		rows = append(rows, []cell{text("No unknown relay has asked").withState(good), {}, dim("in " + diagnose.Span(time.Duration(report.GetNowMs()-report.GetSinceMs())*time.Millisecond))})
	}
	return newCard("Relays", "relays", formatCount(report.GetRelays(), "is known", "are known"), rows)
}

func eventsTable(o *adminv1.Overview) *table {
	t := &table{Title: "Events", Head: []string{"Time", "Event"}, Plain: true, Empty: "Nothing has happened since " + cmp.Or(text(o.GetNode()).Text, "the node") + " started."}
	for _, e := range o.GetHistory().GetEvents() {
		what := text(e.GetText()).withLink(subjectCell(e.GetAbout(), e.GetSubject()).Href)
		if what.Class = "sentence"; e.GetSeverity() != note {
			what.State = e.GetSeverity()
		}
		t.add(dim(formatClockTime(time.UnixMilli(e.GetTimeMs()))), what)
	}
	return t
}

func (s *Server) eventsPage(r *request) *page {
	t := eventsTable(r.view.overview)
	p := &page{Verdict: newVerdict(note, formatCount(len(t.Rows), "event", "events"), "As "+r.view.overview.GetNode()+" has seen them since it started. It keeps the newest 200. Times are UTC.")}
	p.addList(r, t)
	return p
}

// findingsPage lists all findings, including notes.
func (s *Server) findingsPage(r *request) *page {
	p := &page{Verdict: verdictOf(r.view.overview, r.view.counts)}
	for _, f := range r.view.overview.GetFindings() {
		p.Findings = append(p.Findings, newFinding(f))
	}
	return p
}
