package router

import (
	"context"
	"log/slog"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
)

// findingLog puts findings into the log and the metric, in the form that nodes use. It leaves out notes.
type findingLog struct {
	open map[findingKey]bool // the findings of the last check, and whether each was logged
}

// findingKey has the cure, because the findings of one rule differ by their reason.
type findingKey struct {
	series
	cure string
}

type series struct{ id, subject, severity string }

// update takes the findings of a check. It logs one only when a second check has it too, because a relay may just be restarting.
func (l *findingLog) update(found []*diagnose.Finding, log *slog.Logger, metric *prometheus.GaugeVec) {
	open, exported := map[findingKey]bool{}, map[series]bool{}
	for _, f := range found {
		if f.GetSeverity() == diagnose.Note {
			continue
		}
		// The name of an interface may be any octets, and a label may not.
		key := findingKey{series{f.GetId(), strings.ToValidUTF8(f.GetSubject(), "\ufffd"), f.GetSeverity()}, f.GetCure()}
		logged, lasts := l.open[key]
		open[key], exported[key.series] = lasts, true
		metric.WithLabelValues(key.id, key.subject, key.severity).Set(1)
		if lasts && !logged {
			level := slog.LevelWarn
			if f.GetSeverity() == diagnose.Critical {
				level = slog.LevelError
			}
			log.Log(context.Background(), level, "finding", "id", key.id, "subject", key.subject, "title", f.GetTitle(), "evidence", f.GetEvidence(),
				"cure", strings.Join(append([]string{f.GetCure()}, f.GetCommands()...), " "))
		}
	}
	for key, logged := range l.open {
		if !exported[key.series] { // not Reset: a scrape in between would start the alert's wait again
			metric.DeleteLabelValues(key.id, key.subject, key.severity)
		}
		if _, lasts := open[key]; logged && !lasts {
			log.Info("finding has ended", "id", key.id, "subject", key.subject)
		}
	}
	l.open = open
}
