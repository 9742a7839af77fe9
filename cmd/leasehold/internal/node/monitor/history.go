package monitor

import (
	"slices"
	"time"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	historySpan    = 6 * time.Hour
	fineSpan       = 10 * time.Minute // samples younger than this are sampleInterval apart; older samples are merged to one a minute
	sampleInterval = 5 * time.Second
)

// history is what a monitor remembers of the last hours, for charts and a list of events. Its elements never change, so overviews share them.
type history struct {
	samples []*adminv1.Sample // the oldest first
	events  eventTracker

	last    *adminv1.Overview // the previous overview
	sampled *adminv1.Overview // the overview from which the newest sample was made
}

// update adds the sample and the events of an overview, and returns the whole history.
func (h *history) update(o *adminv1.Overview) *adminv1.History {
	if h.last == nil { // in the first overview, only the findings become events
		h.last = &adminv1.Overview{TimeMs: o.GetTimeMs(), Status: o.GetStatus(), Sources: o.GetSources()}
	}
	happened := h.events.update(h.last, o)
	h.last = o
	i := slices.IndexFunc(o.GetStatus().GetNodes(), func(n *adminv1.NodeStatus) bool { return n.GetName() == o.GetNode() && n.GetReady() })
	switch span := o.GetTimeMs() - h.sampled.GetTimeMs(); {
	case i < 0: // this node is not ready, and may be replaying old entries
		h.sampled = nil
	case h.sampled == nil || span < 0:
		h.sampled = o
	case span >= sampleInterval.Milliseconds():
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
		h.samples, h.sampled = downsample(append(slices.Clip(h.samples), s), o.GetTimeMs()), o
	}
	return &adminv1.History{Samples: h.samples, Events: happened}
}

// downsample drops the samples that are older than historySpan. It merges those older than fineSpan to one a minute.
func downsample(samples []*adminv1.Sample, now int64) (out []*adminv1.Sample) {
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
