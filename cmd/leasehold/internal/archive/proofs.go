package archive

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/leasehold/leasehold/internal/leaseevent"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// source is a row of the table sources.
type source struct {
	id                  int64
	name, reason        string
	ipVersion           uint32
	from, proven, until int64 // when the source was added, last proved complete, and forgotten (or never), in milliseconds
}

func (d *database) loadSources() (all []source) {
	var s source
	for range d.scanEach([]any{&s.id, &s.name, &s.reason, &s.ipVersion, &s.from, &s.proven, &s.until},
		"SELECT rowid, name, reason, ip_version, from_ms, proven_ms, ifnull(until_ms, 1<<60) FROM sources ORDER BY from_ms") {
		all = append(all, s)
	}
	return all
}

func (s *source) whyUnproven() string {
	return "source " + s.name + ": " + cmp.Or(s.reason, "an agent was away or gave no proof, or the cluster had no leader")
}

// recordProof stores the time up to which the cluster had all leases of a source. It adds gaps for the times that the proof does not cover.
func (w *writer) recordProof(e *adminv1.LeaseEvent) {
	p := e.GetProof()
	s := w.sources[p.GetSource()]
	if s != nil && s.ipVersion != p.GetIpVersion() {
		w.exec("UPDATE sources SET until_ms = ? WHERE rowid = ?", e.GetTimeMs(), s.id)
		delete(w.sources, s.name)
		s = nil
	}
	if p.GetIpVersion() == 0 {
		return
	}
	if s == nil {
		s = &source{name: p.GetSource(), ipVersion: p.GetIpVersion(), from: e.GetTimeMs(), proven: e.GetTimeMs()}
		s.id, _ = w.exec("INSERT INTO sources VALUES (NULL, ?1, ?2, ?3, ?3, NULL, '')", s.name, s.ipVersion, s.from)
		w.sources[s.name] = s
	}
	if s.reason = cmp.Or(e.GetReason(), s.reason); p.GetCompleteMs() > s.proven {
		if e.GetTimeMs()-s.proven > exactMS || s.proven == s.from || s.proven <= w.lastGapStart {
			w.addGap(s.name, "", s.proven, e.GetTimeMs(), s.whyUnproven())
		}
		for _, prefix := range p.GetLeftOut() {
			w.addGap("", prefix, s.proven, p.GetCompleteMs(), "source "+s.name+": its agent could not send a lease")
		}
		s.proven, s.reason = p.GetCompleteMs(), ""
	} else if e.GetReason() == leaseevent.Interrupted {
		w.addGap(s.name, "", s.proven, e.GetTimeMs(), s.whyUnproven())
	}
	w.exec("UPDATE sources SET proven_ms = ?, reason = ? WHERE rowid = ?", s.proven, s.reason, s.id)
}

// recordDoubt handles a DOUBT event: it adds a gap for the period in which the user of an address is unknown. If the doubt is settled, it ends the gap.
func (w *writer) recordDoubt(e *adminv1.LeaseEvent) {
	const missing = "its lease was missing at the server, and nobody had seen the end"
	address, from, until := e.GetLease().GetAddress(), e.GetLastTransactionMs(), cmp.Or(e.GetExpiresMs(), never)
	switch e.GetReason() {
	case leaseevent.Missing:
		if s := w.sources[e.GetLease().GetSource()]; s != nil {
			from = min(max(from, s.proven), until)
		}
		w.addGap("", address, from, until, missing)
	case leaseevent.Settled:
		w.exec("UPDATE gaps SET until_ms = ?1 WHERE prefix = ?2 AND source = '' AND until_ms > ?1 AND reason = ?3", e.GetTimeMs(), address, missing)
	case leaseevent.Overdue:
		w.addGap("", address, from, until, "its lease had run out, but may have been renewed")
	default:
		w.addGap("", address, from, until, "two servers gave this address to different clients")
	}
}

// addGap stores a gap. If a stored gap with the same source, prefix and reason overlaps or touches the new one, addGap extends the stored gap instead.
func (w *writer) addGap(source, prefix string, from, until int64, reason string) {
	if _, n := w.exec(`UPDATE gaps SET from_ms = min(from_ms, ?3), until_ms = max(until_ms, ?4)
		WHERE source = ?1 AND prefix = ?2 AND until_ms >= ?3 AND from_ms <= ?4 AND reason = ?5`, source, prefix, from, until, reason); n == 0 {
		w.exec("INSERT INTO gaps VALUES (?, ?, ?, ?, ?)", source, prefix, from, until, reason)
	}
}

// describeUnprovenSource describes the first source for which nothing was recorded in the last minute. It returns "" if all are recorded.
func (w *writer) describeUnprovenSource() string {
	since := w.until - time.Minute.Milliseconds()
	for _, name := range slices.Sorted(maps.Keys(w.sources)) {
		s := w.sources[name]
		if s.proven < since || w.scanOne([]any{new(int)}, "SELECT 1 FROM gaps WHERE prefix = '' AND source = ? AND until_ms >= ? AND from_ms < ?", name, s.proven, since) {
			return s.whyUnproven()
		}
	}
	if len(w.sources) == 0 {
		return "no source has an agent that looks at its server"
	}
	return ""
}
