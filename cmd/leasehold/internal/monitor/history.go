package monitor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	historySpan = 6 * time.Hour
	fineSpan    = 10 * time.Minute // the newest samples are as close as sampleEvery; older ones are joined to one a minute
	sampleEvery = 5 * time.Second
	maxEvents   = 200
)

// history is what a monitor remembers of the last hours, for charts and a list of events. Its elements never change, so overviews share them.
type history struct {
	samples []*adminv1.Sample // the oldest first
	events  []*adminv1.Event  // the newest first

	last    *adminv1.Overview // of the gathering before
	sampled *adminv1.Overview // from which the newest sample was made
}

// follow adds what an overview shows, and returns all.
func (h *history) follow(o *adminv1.Overview) *adminv1.History {
	if h.last == nil { // of the first overview, only the findings are news
		h.last = &adminv1.Overview{TimeMs: o.GetTimeMs(), Status: o.GetStatus(), Sources: o.GetSources()}
	}
	h.events = append(events(h.last, o), h.events...)
	h.events, h.last = h.events[:min(len(h.events), maxEvents)], o
	i := slices.IndexFunc(o.GetStatus().GetNodes(), func(n *adminv1.NodeStatus) bool { return n.GetName() == o.GetNode() && n.GetReady() })
	switch span := o.GetTimeMs() - h.sampled.GetTimeMs(); {
	case i < 0: // what it replays is long past
		h.sampled = nil
	case h.sampled == nil || span < 0:
		h.sampled = o
	case span >= sampleEvery.Milliseconds():
		s := &adminv1.Sample{TimeMs: o.GetTimeMs(), SpanMs: uint64(span), Leases: o.GetStatus().GetNodes()[i].GetBindings()}
		for _, now := range o.GetFacts() {
			for _, before := range h.sampled.GetFacts() { // a node that has restarted counts from 0
				if before.GetName() == now.GetName() {
					if now.GetName() == o.GetNode() {
						s.Changes = now.GetChanges() - before.GetChanges()
					}
					s.Answers += now.GetAnswers() - min(before.GetAnswers(), now.GetAnswers())
					s.Failures += now.GetFailures() - min(before.GetFailures(), now.GetFailures())
				}
			}
		}
		h.samples, h.sampled = thinned(append(slices.Clip(h.samples), s), o.GetTimeMs()), o
	}
	return &adminv1.History{Samples: h.samples, Events: h.events}
}

// thinned drops the samples that are too old, and joins those of one minute that are no longer new.
func thinned(samples []*adminv1.Sample, now int64) (out []*adminv1.Sample) {
	minute := time.Minute.Milliseconds()
	for _, s := range samples {
		switch age, n := now-s.GetTimeMs(), len(out); {
		case age > historySpan.Milliseconds() || age < 0:
		case age > fineSpan.Milliseconds() && n > 0 && out[n-1].GetTimeMs()/minute == s.GetTimeMs()/minute:
			e := out[n-1]
			out[n-1] = &adminv1.Sample{TimeMs: s.GetTimeMs(), SpanMs: e.GetSpanMs() + s.GetSpanMs(), Leases: s.GetLeases(),
				Changes: e.GetChanges() + s.GetChanges(), Answers: e.GetAnswers() + s.GetAnswers(), Failures: e.GetFailures() + s.GetFailures()}
		default:
			out = append(out, s)
		}
	}
	return out
}

// events returns what has happened between two overviews.
func events(before, now *adminv1.Overview) (out []*adminv1.Event) {
	add := func(severity, about, subject, text string) {
		out = append(out, &adminv1.Event{TimeMs: now.GetTimeMs(), Severity: severity, About: about, Subject: subject, Text: text})
	}
	newIn := func(a, b *adminv1.Overview) []*diagnose.Finding {
		had := map[findingKey]bool{}
		for _, f := range b.GetFindings() {
			had[keyOf(f)] = f.GetSeverity() != diagnose.Note
		}
		return slices.DeleteFunc(exported(a.GetFindings()), func(f *diagnose.Finding) bool { return had[keyOf(f)] })
	}
	for _, f := range newIn(now, before) {
		add(f.GetSeverity(), f.GetAbout(), f.GetSubject(), f.GetTitle())
	}
	for _, f := range newIn(before, now) {
		add(diagnose.Note, f.GetAbout(), f.GetSubject(), "No longer reported: "+f.GetTitle()) // it may only be hidden, as after a change of leaders
	}
	if leader := now.GetStatus().GetLeader(); leader != "" && leader != before.GetStatus().GetLeader() {
		add(diagnose.Note, diagnose.Node, leader, leader+" leads the cluster")
	}
	for _, n := range now.GetFacts() {
		if int64(n.GetUptimeMs()) < now.GetTimeMs()-before.GetTimeMs() {
			add(diagnose.Note, diagnose.Node, n.GetName(), n.GetName()+" has started")
		}
	}
	for _, s := range now.GetSources().GetSources() {
		i, known := slices.BinarySearchFunc(before.GetSources().GetSources(), s.GetName(), func(x *adminv1.Source, name string) int { return strings.Compare(x.GetName(), name) })
		if s.GetLastResyncMs() != 0 && (!known || before.GetSources().GetSources()[i].GetLastResyncMs() == 0) { // later ones can come every minute
			add(diagnose.Note, diagnose.Source, s.GetName(), fmt.Sprintf("%s has sent all its leases (%d)", s.GetName(), s.GetBindings()))
		}
	}
	return out
}
