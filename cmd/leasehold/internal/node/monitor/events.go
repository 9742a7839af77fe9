package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	maxEvents        = 200
	maxAnswers       = 20     // how many events about answers are kept, so that relays that ask every minute cannot push out other events
	maxTrackedRelays = 10_000 // for how many relays the tracker remembers the node that answered last
)

// eventTracker compares each overview of the cluster with the previous one, and records the differences as events.
type eventTracker struct {
	kept    []*adminv1.Event               // the newest first
	answers []*adminv1.Event               // the newest answer to each relay, the newest first
	open    []*diagnose.Finding            // findings that were reported in an event, and have not ended yet
	relays  map[string]*adminv1.RelayQuery // the newest answer, by the relay's name
}

// update adds the events between two overviews, and returns all events, the newest first.
func (e *eventTracker) update(before, now *adminv1.Overview) []*adminv1.Event {
	e.kept = newestEvents(maxEvents, e.relayEvents(now), e.findingEvents(now), clusterEvents(before, now), e.kept)
	return newestEvents(maxEvents, e.kept, e.answers)
}

func newestEvents(n int, lists ...[]*adminv1.Event) []*adminv1.Event {
	all := slices.Concat(lists...)
	slices.SortStableFunc(all, func(a, b *adminv1.Event) int { return cmp.Compare(b.GetTimeMs(), a.GetTimeMs()) })
	return all[:min(len(all), n)]
}

// findingEvents returns an event for each finding that has begun or ended.
func (e *eventTracker) findingEvents(o *adminv1.Overview) (out []*adminv1.Event) {
	add := func(f *diagnose.Finding, severity, text string) {
		out = append(out, &adminv1.Event{TimeMs: o.GetTimeMs(), Severity: severity, About: f.GetAbout(), Subject: f.GetSubject(), Text: text})
	}
	open := findingsToExport(o.GetFindings())
	had, has := keysOf(e.open), keysOf(open)
	for _, f := range open {
		if !had[keyOf(f)] {
			add(f, f.GetSeverity(), f.GetTitle())
		}
	}
	found, rules := keysOf(o.GetFindings()), diagnose.Rules()
	for _, f := range e.open {
		switch {
		case has[keyOf(f)]:
		case !stillReported(o, f) && !isHidden(rules, found, f) && !factsMissing(o, f):
			add(f, diagnose.Note, "No longer reported: "+f.GetTitle())
		case len(open) < maxEvents:
			open = append(open, f)
		}
	}
	e.open = open
	return out
}

func keysOf(all []*diagnose.Finding) map[findingKey]bool {
	keys := map[findingKey]bool{}
	for _, f := range all {
		keys[keyOf(f)] = true
	}
	return keys
}

// stillReported reports whether the overview still has f as a warning or worse. This can be true although findingsToExport leaves f out,
// because that function returns at most maxSubjects findings of one rule.
func stillReported(o *adminv1.Overview, f *diagnose.Finding) bool {
	return slices.ContainsFunc(o.GetFindings(), func(x *diagnose.Finding) bool { return x.GetSeverity() != diagnose.Note && keyOf(x) == keyOf(f) })
}

// isHidden reports whether f is hidden because another finding explains it (see Rule.HiddenBy). found has the keys of the current findings.
func isHidden(rules []diagnose.Rule, found map[findingKey]bool, f *diagnose.Finding) bool {
	return slices.ContainsFunc(rules, func(r diagnose.Rule) bool {
		return r.ID == f.GetId() && slices.ContainsFunc(r.HiddenBy, func(id string) bool {
			return found[findingKey{id, keyOf(f).subject}] || found[findingKey{id, diagnose.Cluster}]
		})
	})
}

// factsMissing reports whether the overview lacks the facts that are needed to detect f.
func factsMissing(o *adminv1.Overview, f *diagnose.Finding) bool {
	agentsUnknown := f.GetAbout() == diagnose.Source && o.GetSources().GetAgentsMissing() != ""
	nodeUnknown := f.GetAbout() == diagnose.Node && isNotReady(o, f.GetSubject())
	queriesUnknown := f.GetAbout() == diagnose.Relay && slices.ContainsFunc(o.GetRelays().GetNodes(), func(n *adminv1.RelayWitness) bool { return n.GetError() != "" })
	return o.GetStatus().GetLeader() == "" || agentsUnknown || nodeUnknown || queriesUnknown
}

// isNotReady reports whether node is a member that is not ready.
func isNotReady(o *adminv1.Overview, node string) bool {
	return slices.ContainsFunc(o.GetStatus().GetNodes(), func(n *adminv1.NodeStatus) bool { return n.GetName() == node && !n.GetReady() })
}

// relayEvents records the new answers to relays. It returns an event for each relay that has moved away from a node that is not ready.
func (e *eventTracker) relayEvents(o *adminv1.Overview) (moves []*adminv1.Event) {
	if e.relays == nil || len(e.relays) > maxTrackedRelays {
		e.relays = map[string]*adminv1.RelayQuery{}
	}
	for _, r := range o.GetRelays().GetAnswers() {
		name := r.GetName()
		event := func(ms int64, text string) *adminv1.Event {
			return &adminv1.Event{TimeMs: min(ms, o.GetTimeMs()), Severity: diagnose.Note, About: diagnose.Relay, Subject: name, Text: name + text}
		}
		for _, q := range slices.Backward(r.GetQueries()) {
			last := e.relays[name]
			if q.GetLastMs() <= last.GetLastMs() {
				continue
			}
			if e.relays[name] = q; q.GetNode() != last.GetNode() && isNotReady(o, last.GetNode()) {
				moves = append(moves, event(o.GetTimeMs(), " has moved from "+last.GetNode()+" to "+q.GetNode()))
				continue
			}
			others := slices.DeleteFunc(e.answers, func(x *adminv1.Event) bool { return x.GetSubject() == name })
			e.answers = newestEvents(maxAnswers, append(others, event(q.GetLastMs(), describeAnswer(q))))
		}
	}
	return moves
}

// describeAnswer describes what a relay got. The text is meant to follow the relay's name.
func describeAnswer(q *adminv1.RelayQuery) string {
	if q.GetEnd() == adminv1.RelayQuery_RUNNING {
		return " has subscribed at " + q.GetNode()
	}
	lease := "IPv6 lease"
	if q.GetIpv4() {
		lease = "IPv4 lease"
	}
	return fmt.Sprintf(" asked %s and got %s in %d ms", q.GetNode(), binding.FormatCount(q.GetLeases(), lease, lease+"s"), max(q.GetTookUs()/1000, 1))
}

// clusterEvents returns the events of nodes and sources.
func clusterEvents(before, now *adminv1.Overview) (out []*adminv1.Event) {
	add := func(about, subject, text string) {
		out = append(out, &adminv1.Event{TimeMs: now.GetTimeMs(), Severity: diagnose.Note, About: about, Subject: subject, Text: text})
	}
	if leader := now.GetStatus().GetLeader(); leader != "" && leader != before.GetStatus().GetLeader() {
		add(diagnose.Node, leader, leader+" leads the cluster")
	}
	for _, n := range now.GetFacts() {
		if int64(n.GetUptimeMs()) < now.GetTimeMs()-before.GetTimeMs() {
			add(diagnose.Node, n.GetName(), n.GetName()+" has started")
		}
	}
	for _, s := range now.GetSources().GetSources() {
		i, known := slices.BinarySearchFunc(before.GetSources().GetSources(), s.GetName(), func(x *adminv1.Source, name string) int { return strings.Compare(x.GetName(), name) })
		// Only the first resync of a source is an event, because later resyncs can come every minute.
		isFirst := !known || before.GetSources().GetSources()[i].GetLastResyncMs() == 0
		// The resync must have happened since the previous overview. A starting node replays old resyncs from its log, and these are not events.
		isNew := s.GetLastResyncMs() > 0 && now.GetStatus().GetClockMs()-s.GetLastResyncMs() <= now.GetTimeMs()-before.GetTimeMs()+askTimeout.Milliseconds()
		if isFirst && isNew {
			add(diagnose.Source, s.GetName(), fmt.Sprintf("%s has sent all its leases (%d)", s.GetName(), s.GetBindings()))
		}
	}
	return out
}
