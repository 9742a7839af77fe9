package monitor

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// applySilences lowers the severity of a finding to Note if the configuration (findings.silence) lists it.
func applySilences(all []*diagnose.Finding, silences []config.Silence) {
	for _, f := range all {
		for _, s := range silences {
			if s.ID == f.GetId() && (s.Subject == "" || s.Subject == f.GetSubject()) {
				f.Severity, f.Silenced = diagnose.Note, s.Reason
			}
		}
	}
	diagnose.Sort(all)
}

// maxSubjects is how many findings of one rule are logged and exported.
const maxSubjects = 20

// findingsToExport returns the findings that go into the log and the metric. It leaves out findings of the severity Note, because anybody can
// cause one by sending a packet.
func findingsToExport(all []*diagnose.Finding) (out []*diagnose.Finding) {
	count, seen := map[string]int{}, map[findingKey]bool{}
	for _, f := range all {
		if f.GetSeverity() != diagnose.Note && count[f.GetId()] < maxSubjects && !seen[keyOf(f)] {
			count[f.GetId()]++
			seen[keyOf(f)] = true
			out = append(out, f)
		}
	}
	return out
}

type findingKey struct{ id, subject string }

func keyOf(f *diagnose.Finding) findingKey {
	return findingKey{f.GetId(), strings.ToValidUTF8(f.GetSubject(), "\ufffd")}
}

// findingTracker remembers since when each current finding exists, and whether it was logged.
type findingTracker struct {
	since  map[findingKey]int64 // milliseconds since 1970
	logged map[findingKey]bool
}

// logAfter is how long a finding must last before it is logged. Shorter events, such as an election, have their own log lines.
const logAfter = 15 * time.Second

// update sets the start time of each finding in an overview, and logs the findings that have begun or ended.
func (all *findingTracker) update(o *adminv1.Overview, log *slog.Logger) {
	since, logged := map[findingKey]int64{}, map[findingKey]bool{}
	for _, f := range o.GetFindings() {
		if f.SinceMs = all.since[keyOf(f)]; f.GetSinceMs() == 0 {
			f.SinceMs = o.GetTimeMs()
		}
		since[keyOf(f)] = f.GetSinceMs()
	}
	for _, f := range findingsToExport(o.GetFindings()) {
		if o.GetTimeMs()-f.GetSinceMs() < logAfter.Milliseconds() {
			continue
		}
		if logged[keyOf(f)] = true; !all.logged[keyOf(f)] {
			level := slog.LevelWarn
			if f.GetSeverity() == diagnose.Critical {
				level = slog.LevelError
			}
			log.Log(context.Background(), level, "finding", "id", f.GetId(), "subject", f.GetSubject(), "title", f.GetTitle(), "evidence", f.GetEvidence(),
				"cure", strings.Join(append([]string{f.GetCure()}, f.GetCommands()...), " "))
		}
	}
	for k := range all.logged {
		if _, lasts := since[k]; lasts {
			logged[k] = true
		} else {
			log.Info("finding has ended", "id", k.id, "subject", k.subject)
		}
	}
	all.since, all.logged = since, logged
}

func findingDesc() *prometheus.Desc {
	return prometheus.NewDesc(diagnose.Metric, "1 for each warning or critical finding about the cluster, as this node sees it; at most 20 subjects for an id.",
		[]string{"id", "subject", "severity"}, nil)
}

func redundancyDesc() *prometheus.Desc {
	return prometheus.NewDesc("leasehold_survives_node_loss", "1 if the cluster keeps its quorum when any one node fails or stops, as this node saw it in the last 10 s.", nil, nil)
}

func unreadyDesc() *prometheus.Desc {
	return prometheus.NewDesc("leasehold_members_not_ready", "Members that are not ready or do not answer, as this node saw it in the last 10 s.", nil, nil)
}

// Describe implements prometheus.Collector.
func (*Monitor) Describe(out chan<- *prometheus.Desc) {
	out <- findingDesc()
	out <- redundancyDesc()
	out <- unreadyDesc()
	for _, desc := range poolDescs() {
		out <- desc
	}
	for _, desc := range renewalDescs() {
		out <- desc
	}
}

// Collect implements prometheus.Collector.
func (m *Monitor) Collect(out chan<- prometheus.Metric) {
	collectPools(out, m.newest.Load().overview.GetRelays().GetCounts().GetLinkPools())
	collectRenewals(out, m.newest.Load().overview.GetRelays().GetRenewals())
	status, survives, unready := m.newest.Load().overview.GetStatus(), 0.0, 0.0
	if diagnose.CheckRedundancy(status) == nil {
		survives = 1
	}
	for _, n := range status.GetNodes() {
		if !n.GetReady() {
			unready++
		}
	}
	out <- prometheus.MustNewConstMetric(redundancyDesc(), prometheus.GaugeValue, survives)
	out <- prometheus.MustNewConstMetric(unreadyDesc(), prometheus.GaugeValue, unready)
	desc := findingDesc()
	for _, f := range findingsToExport(m.newest.Load().overview.GetFindings()) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, 1, f.GetId(), keyOf(f).subject, f.GetSeverity())
	}
}
