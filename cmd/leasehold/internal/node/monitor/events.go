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
	maxEvents   = 200
	maxAnswers  = 20     // of the events: relays that ask every minute must not push out the rest
	maxFollowed = 10_000 // relays whose node is remembered
)

// events finds what has happened from one overview to the next.
type events struct {
	kept    []*adminv1.Event               // the newest first
	answers []*adminv1.Event               // the same; one for each relay
	open    []*diagnose.Finding            // whose beginning was an event, and whose end was not seen
	relays  map[string]*adminv1.RelayQuery // the newest answer, by the relay's name
}

// follow adds what has happened between two overviews, and returns all events, the newest first.
func (e *events) follow(before, now *adminv1.Overview) []*adminv1.Event {
	e.kept = newest(maxEvents, e.ofRelays(now), e.ofFindings(now), ofCluster(before, now), e.kept)
	return newest(maxEvents, e.kept, e.answers)
}

func newest(n int, lists ...[]*adminv1.Event) []*adminv1.Event {
	all := slices.Concat(lists...)
	slices.SortStableFunc(all, func(a, b *adminv1.Event) int { return cmp.Compare(b.GetTimeMs(), a.GetTimeMs()) })
	return all[:min(len(all), n)]
}

// ofFindings returns the findings that have begun or ended.
func (e *events) ofFindings(o *adminv1.Overview) (out []*adminv1.Event) {
	add := func(f *diagnose.Finding, severity, text string) {
		out = append(out, &adminv1.Event{TimeMs: o.GetTimeMs(), Severity: severity, About: f.GetAbout(), Subject: f.GetSubject(), Text: text})
	}
	open := exported(o.GetFindings())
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
		case !lasts(o, f) && !hidden(rules, found, f) && !outOfSight(o, f):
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

// lasts reports whether f is still more than a note, although too many others of its rule come before it.
func lasts(o *adminv1.Overview, f *diagnose.Finding) bool {
	return slices.ContainsFunc(o.GetFindings(), func(x *diagnose.Finding) bool { return x.GetSeverity() != diagnose.Note && keyOf(x) == keyOf(f) })
}

// hidden reports whether another finding stands in the place of f.
func hidden(rules []diagnose.Rule, found map[findingKey]bool, f *diagnose.Finding) bool {
	return slices.ContainsFunc(rules, func(r diagnose.Rule) bool {
		return r.ID == f.GetId() && slices.ContainsFunc(r.HiddenBy, func(id string) bool {
			return found[findingKey{id, keyOf(f).subject}] || found[findingKey{id, diagnose.Cluster}]
		})
	})
}

// outOfSight reports whether the overview lacks the facts that would show f.
func outOfSight(o *adminv1.Overview, f *diagnose.Finding) bool {
	return o.GetStatus().GetLeader() == "" || f.GetAbout() == diagnose.Source && o.GetSources().GetAgentsMissing() != "" ||
		f.GetAbout() == diagnose.Node && away(o, f.GetSubject()) ||
		f.GetAbout() == diagnose.Relay && slices.ContainsFunc(o.GetRelays().GetNodes(), func(n *adminv1.RelayWitness) bool { return n.GetError() != "" })
}

// away reports whether a member is not ready.
func away(o *adminv1.Overview, node string) bool {
	return slices.ContainsFunc(o.GetStatus().GetNodes(), func(n *adminv1.NodeStatus) bool { return n.GetName() == node && !n.GetReady() })
}

// ofRelays notes the new answers, and returns which relays have left a node that is away.
func (e *events) ofRelays(o *adminv1.Overview) (moves []*adminv1.Event) {
	if e.relays == nil || len(e.relays) > maxFollowed {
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
			if e.relays[name] = q; q.GetNode() != last.GetNode() && away(o, last.GetNode()) {
				moves = append(moves, event(o.GetTimeMs(), " has moved from "+last.GetNode()+" to "+q.GetNode()))
				continue
			}
			others := slices.DeleteFunc(e.answers, func(x *adminv1.Event) bool { return x.GetSubject() == name })
			e.answers = newest(maxAnswers, append(others, event(q.GetLastMs(), answered(q))))
		}
	}
	return moves
}

// answered says what a relay has got, to stand behind its name.
func answered(q *adminv1.RelayQuery) string {
	if q.GetEnd() == adminv1.RelayQuery_RUNNING {
		return " has subscribed at " + q.GetNode()
	}
	lease := "IPv6 lease"
	if q.GetIpv4() {
		lease = "IPv4 lease"
	}
	return fmt.Sprintf(" asked %s and got %s in %d ms", q.GetNode(), binding.FormatCount(q.GetLeases(), lease, lease+"s"), max(q.GetTookUs()/1000, 1))
}

// ofCluster returns what has happened to nodes and sources.
func ofCluster(before, now *adminv1.Overview) (out []*adminv1.Event) {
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
		if s.GetLastResyncMs() != 0 && (!known || before.GetSources().GetSources()[i].GetLastResyncMs() == 0) { // later ones can come every minute
			add(diagnose.Source, s.GetName(), fmt.Sprintf("%s has sent all its leases (%d)", s.GetName(), s.GetBindings()))
		}
	}
	return out
}
