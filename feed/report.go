package feed

import (
	"context"
	"strings"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// lookEvery is how often a source is asked for its condition.
const lookEvery = time.Second

// An IPv4 source is asked more often, and reports once in reportLooks4 looks. The cluster doubts it after a few seconds without a report.
const (
	lookEvery4   = lookEvery / reportLooks4
	reportLooks4 = 5
)

// maxTrouble bounds the trouble in a report, in octets.
const maxTrouble = 1024

// Status is where the agent stands now. It may be called at any time from any goroutine.
func (a *Agent) Status() Status { return a.status.read(a.now()) }

// Reasons is why the agent is not ready, for people: it has no session, or the cluster has not acknowledged a whole resync of this
// epoch, or the source is kept from its server. None: it is ready.
func (a *Agent) Reasons() []string { return a.status.reasons() }

// ReadinessChanged is closed at the next change of what Reasons says. A source's trouble is noticed within a second.
func (a *Agent) ReadinessChanged() <-chan struct{} { return a.status.watch() }

// condition is what the source says of itself.
func (a *Agent) condition() Condition {
	if r, ok := a.source.(Reporter); ok {
		return r.Condition()
	}
	return Condition{}
}

// observe looks at the source's condition, and asks for a report now and then, until ctx ends. Only it asks the source: one that
// takes its time to tell holds nobody up.
func (a *Agent) observe(ctx context.Context) {
	look := time.NewTicker(min(lookEvery, a.config.ReportEvery))
	defer look.Stop()
	told, change := a.now(), time.Time{} // when the last report was requested, and the time of the newest change then
	for looks4 := 0; ; {
		if node := a.status.awaited(); node != "" {
			a.outage.silent(a.log(), node, a.now())
		}
		a.status.look(a.condition())
		a.clock.look()
		// Report the first change after a quiet time immediately: until the next report, the cluster shows the time of the change before.
		if now, newest := a.now(), a.Status().LastChange; now.Sub(told) >= a.config.ReportEvery || newest.Sub(change) >= a.config.ReportEvery {
			told, change = now, newest
			signal(a.status.due)
		}
		if a.family.ipv4() {
			if looks4%reportLooks4 == 0 {
				look.Reset(min(lookEvery4, a.config.ReportEvery))
				signal(a.status.due)
			}
			looks4++
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}

// report is what the agent says of itself to the cluster now.
func (a *Agent) report() *ingestv1.Report {
	now, s := a.now(), a.Status()
	away := s.Condition.Away || a.family.ipv4() && a.status.isBehind()
	out := &ingestv1.Report{Instance: a.config.Instance, ClockMs: now.UnixMilli(), LagMs: milliseconds(s.Lag),
		ChangeAgeMs: ageOf(s.LastChange, now), ResyncAgeMs: ageOf(s.LastResync, now),
		RefusedChanges: a.Totals().Refused, RefusedRecords: s.Condition.Refused, Trouble: clip(strings.Trim(s.Condition.Trouble+"; "+s.Condition.Notice, "; "), maxTrouble),
		Away:      &away,
		PairState: clip(s.Condition.PairState, maxTrouble)}
	out.Problems = s.Condition.problems()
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

// problems is the trouble and the notice, each with its code.
func (c Condition) problems() (out []*ingestv1.Problem) {
	add := func(is bool, code, text string) {
		if is {
			out = append(out, &ingestv1.Problem{Code: code, Text: clip(text, maxTrouble)})
		}
	}
	add(c.Trouble != "", ingestv1.ProblemUnreadable, c.Trouble)
	add(c.Stopped, ingestv1.ProblemUnreadable, c.Notice)
	add(c.NoRelayData, ingestv1.ProblemNoRelayData, c.Notice)
	add(c.Notice != "" && !c.Stopped && !c.NoRelayData, ingestv1.ProblemNotice, c.Notice)
	return out
}

// ageOf is how long ago an instant was, in milliseconds, for the agent's report to the cluster; nil for one that never was.
func ageOf(t, now time.Time) *uint64 {
	if t.IsZero() {
		return nil
	}
	age := milliseconds(now.Sub(t))
	return &age
}

func milliseconds(d time.Duration) uint64 { return uint64(max(0, d.Milliseconds())) }

// clip is text for the agent's report, of at most so many octets that may be sent: a string on the wire is UTF-8.
func clip(s string, octets int) string {
	if len(s) > octets {
		s = s[:octets]
	}
	return strings.ToValidUTF8(s, "")
}
