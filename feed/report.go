package feed

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// conditionInterval is how often the agent polls the source's condition.
const conditionInterval = time.Second

// An IPv4 source is polled more often, and a report is sent after every pollsPerReport4 polls. The cluster doubts the source after a few
// seconds without a report.
const (
	conditionInterval4 = conditionInterval / pollsPerReport4
	pollsPerReport4    = 5
)

// maxTrouble limits each text in a report, in octets.
const maxTrouble = 1024

// Status returns the agent's current state. It is safe for concurrent use.
func (a *Agent) Status() Status { return a.status.read(a.now()) }

// Reasons returns why the agent is not ready, as texts for the operator. There are three reasons: the agent has no session with a node; the
// cluster has not acknowledged a complete resync in this epoch; the source cannot read its DHCP server. The agent is ready if the list is
// empty.
func (a *Agent) Reasons() []string { return a.status.reasons() }

// ReadinessChanged returns a channel that is closed when the result of Reasons next changes. A change of the source's Condition.Trouble is
// noticed within a second.
func (a *Agent) ReadinessChanged() <-chan struct{} { return a.status.watch() }

// condition returns the source's condition, or the zero value if the source does not implement Reporter.
func (a *Agent) condition() Condition {
	if r, ok := a.source.(Reporter); ok {
		return r.Condition()
	}
	return Condition{}
}

// observe polls the source's condition and requests reports, until ctx ends. It has its own goroutine, so that a slow Condition method blocks
// nothing else.
func (a *Agent) observe(ctx context.Context) {
	ticker := time.NewTicker(min(conditionInterval, a.config.ReportEvery))
	defer ticker.Stop()
	lastReport, change := a.now(), time.Time{} // when the last report was requested, and the time of the newest change then
	for polls4 := 0; ; {
		if node := a.status.connectingTo(); node != "" {
			a.outage.logWaiting(a.log(), node, a.now())
		}
		condition := a.condition()
		a.status.setCondition(condition)
		if a.clock.poll(); condition.Measured {
			a.clock.noteSkew(condition.Skew)
		}
		// Report the first change after a quiet time immediately: until the next report, the cluster shows the time of the change before.
		if now, newest := a.now(), a.Status().LastChange; now.Sub(lastReport) >= a.config.ReportEvery || newest.Sub(change) >= a.config.ReportEvery {
			lastReport, change = now, newest
			signal(a.status.due)
		}
		if a.family.ipv4() {
			if polls4%pollsPerReport4 == 0 {
				ticker.Reset(min(conditionInterval4, a.config.ReportEvery))
				signal(a.status.due)
			}
			polls4++
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// report builds the agent's report for the cluster.
func (a *Agent) report() *ingestv1.Report {
	now, s := a.now(), a.Status()
	away := s.Condition.Away || a.family.ipv4() && a.status.isBehind()
	out := &ingestv1.Report{Instance: a.config.Instance, ClockMs: now.Add(a.config.Host.Offset()).UnixMilli(), LagMs: milliseconds(s.Lag),
		ChangeAgeMs: ageOf(s.LastChange, now), ResyncAgeMs: ageOf(s.LastResync, now), UnchangedMs: ageOf(a.status.unchangedSince(), now),
		RefusedChanges: a.Totals().Refused, RefusedRecords: s.Condition.Refused, Trouble: clip(s.Condition.joinTexts(), maxTrouble),
		Away: &away, Version: &a.config.Version,
		PairState: clip(s.Condition.PairState, maxTrouble)}
	out.Problems, out.ReadsChanges = s.Condition.problems(), s.Condition.ReadsChanges
	if service := s.Condition.Service; service != nil {
		out.Declined, out.Relationships = service.Declined, service.Relationships
	}
	if a.config.Certificate != nil {
		end, lifetime := a.config.Certificate()
		out.CertificateNotAfter, out.CertificateLifetime = end.Unix(), uint32(lifetime/time.Second)
	}
	if s.Condition.Measured {
		skew := s.Condition.Skew.Milliseconds()
		out.SkewMs = &skew
	}
	return out
}

// joinTexts returns all texts for the operator, the most serious first.
func (c Condition) joinTexts() string {
	texts := []string{c.Trouble}
	for _, p := range c.serviceProblems() {
		texts = append(texts, strings.TrimPrefix(p.GetLink()+": "+p.GetText(), ": "))
	}
	return strings.Join(slices.DeleteFunc(append(texts, c.Unstored, c.Notice), func(s string) bool { return s == "" }), "; ")
}

func (c Condition) serviceProblems() []*ingestv1.Problem {
	if c.Service == nil {
		return nil
	}
	return c.Service.Problems
}

// problems returns Trouble, Unstored, Notice and the problems of Service with their codes for the report.
func (c Condition) problems() (out []*ingestv1.Problem) {
	add := func(is bool, code, text string) {
		if is {
			out = append(out, &ingestv1.Problem{Code: code, Text: clip(text, maxTrouble)})
		}
	}
	add(c.Trouble != "", ingestv1.ProblemUnreadable, c.Trouble)
	add(c.Stopped, ingestv1.ProblemUnreadable, c.Notice)
	add(c.Unstored != "", ingestv1.ProblemUnstored, c.Unstored)
	add(c.NoRelayData, ingestv1.ProblemNoRelayData, cmp.Or(c.RelayNotice, c.Notice))
	other := c.Notice
	if c.Stopped || c.NoRelayData {
		other = c.OtherNotice
	}
	add(other != "", ingestv1.ProblemNotice, other)
	for _, p := range c.serviceProblems() {
		out = append(out, &ingestv1.Problem{Code: p.GetCode(), Text: clip(p.GetText(), maxTrouble), Link: p.GetLink()})
	}
	return out[:min(len(out), ingestv1.MaxProblems)]
}

// ageOf returns the age of t in milliseconds, or nil if t is zero.
func ageOf(t, now time.Time) *uint64 {
	if t.IsZero() {
		return nil
	}
	age := milliseconds(now.Sub(t))
	return &age
}

func milliseconds(d time.Duration) uint64 { return uint64(max(0, d.Milliseconds())) }

// clip cuts s to a number of octets, and removes invalid UTF-8, which protobuf strings must not have.
func clip(s string, octets int) string {
	if len(s) > octets {
		s = s[:octets]
	}
	return strings.ToValidUTF8(s, "")
}
