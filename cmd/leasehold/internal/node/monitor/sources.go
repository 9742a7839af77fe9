package monitor

import (
	"math"
	"time"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	minPauses       = 5                // how many pauses between lease changes must be seen before a source's usual pause is used
	averagedPauses  = 100              // the usual pause is the average of about this many recent pauses
	changeTolerance = time.Second      // two reported times closer than this count as the same change, because the delay of reports varies
	refusalWindow   = 10 * time.Minute // how long a source is marked as Refusing after one of its changes or records was refused
)

// activity records how often the leases of a source change. The monitor sees only the newest change at each gathering. So it may measure the
// pauses between changes as too long, but never as too short.
type activity struct {
	changed time.Time // the time of the newest change
	pauses  int
	usual   time.Duration
	alive   bool // whether the source was seen to send real changes, and not only resyncs of the same leases

	refused   uint64
	refusedAt time.Time
}

// trackSources records what has changed at the sources since the last gathering, and returns the activity of each.
func (m *Monitor) trackSources(r *adminv1.SourcesResponse, now time.Time) (out []*adminv1.SourceActivity) {
	known := make(map[string]*activity, len(r.GetSources()))
	for _, s := range r.GetSources() {
		a := m.sources[s.GetName()]
		if a == nil {
			a = &activity{}
		}
		known[s.GetName()] = a
		if !a.update(s, now) {
			continue
		}
		x := &adminv1.SourceActivity{Source: s.GetName(), Refusing: now.Sub(a.refusedAt) < refusalWindow}
		least := m.deps.Config().Findings.SourceSilence
		if a.pauses >= minPauses && least > 0 {
			x.QuietMs, x.UsualPauseMs = uint64(max(now.Sub(a.changed), 0).Milliseconds()), uint64(a.usual.Milliseconds())
			x.PatienceMs = uint64(max(10*a.usual, least).Milliseconds())
		}
		// The resyncs of a dead lease file look like changes. A source that was seen to change keeps its usual pause when its agent restarts.
		unchanged, never := neverChanged(s)
		a.alive = a.alive || !never && a.pauses >= minPauses
		if never && !a.alive && s.GetBindings() > 0 {
			x.QuietMs, x.UsualPauseMs, x.PatienceMs = unchanged, 0, uint64(least.Milliseconds())
		} else if never && x.PatienceMs > 0 {
			x.QuietMs = max(x.QuietMs, unchanged)
		}
		out = append(out, x)
	}
	m.sources = known
	return out
}

// update reads the reports of a source's connected agents. It returns false if no agent is connected.
func (a *activity) update(s *adminv1.Source, now time.Time) (fed bool) {
	quiet, refused := uint64(math.MaxUint32), uint64(0) // quiet is in milliseconds; MaxUint32 (49 days) means that no change was seen
	for _, agent := range s.GetAgents() {
		if !agent.GetConnected() {
			continue
		}
		fed, refused = true, refused+agent.GetRefusedChanges()+agent.GetRefusedRecords()
		if agent.ChangeAgeMs != nil {
			quiet = min(quiet, min(quiet, agent.GetChangeAgeMs())+agent.GetReportAgeMs())
		}
	}
	if !fed {
		return false
	}
	if refused != a.refused && refused > 0 {
		a.refusedAt = now
	}
	if a.refused = refused; isMadeUpFor(s, now.Sub(a.refusedAt)) {
		a.refusedAt = time.Time{}
	}
	if changed := now.Add(-time.Duration(quiet) * time.Millisecond); quiet < math.MaxUint32 && changed.Sub(a.changed) > changeTolerance {
		if !a.changed.IsZero() {
			a.pauses = min(a.pauses+1, averagedPauses)
			a.usual += (changed.Sub(a.changed) - a.usual) / time.Duration(a.pauses)
		}
		a.changed = changed
	}
	return true
}

// isMadeUpFor reports whether the records that agents could not read, the last of them some time ago, have left no lease missing: these agents
// have made a resync since, and the source has a proof that leaves nothing out. No proof covers changes that the cluster has refused.
func isMadeUpFor(s *adminv1.Source, ago time.Duration) bool {
	for _, a := range s.GetAgents() {
		resynced := a.ResyncAgeMs != nil && a.GetResyncAgeMs()+a.GetReportAgeMs() < uint64(max(ago, 0).Milliseconds())
		if a.GetRefusedChanges() > 0 || a.GetRefusedRecords() > 0 && !resynced {
			return false
		}
	}
	return s.GetCompleteMs() > 0 && s.GetIncomplete() == ""
}

// neverChanged reports whether all connected agents of a source have sent nothing new since their first resync. If so, ms is how long that has
// lasted, in milliseconds.
func neverChanged(s *adminv1.Source) (ms uint64, never bool) {
	for _, agent := range s.GetAgents() {
		if !agent.GetConnected() {
			continue
		}
		if agent.UnchangedMs == nil {
			return 0, false
		}
		ms = max(ms, min(agent.GetUnchangedMs(), math.MaxUint32)+agent.GetReportAgeMs())
	}
	return ms, true
}
