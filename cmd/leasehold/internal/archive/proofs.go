package archive

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// source is a row of the table sources.
type source struct {
	id                  int64
	name, reason        string
	ipVersion           uint32
	from, proven, until int64 // when the source was added, last proved complete, and forgotten (or never), in milliseconds
	seenFrom, seen      int64 // in this time each of its leases is proven, except when that lease was unseen; 0: there is no such time
}

func (d *database) loadSources() (all []source) {
	var s source
	for range d.scanEach([]any{&s.id, &s.name, &s.reason, &s.ipVersion, &s.from, &s.proven, &s.until, &s.seenFrom, &s.seen},
		"SELECT id, name, reason, ip_version, from_ms, proven_ms, ifnull(until_ms, 1<<60), seen_from_ms, seen_ms FROM sources ORDER BY from_ms") {
		all = append(all, s)
	}
	return all
}

func (s *source) whyUnproven() string {
	return "source " + s.name + ": " + cmp.Or(s.reason, leaseevent.Away)
}

// lastSeen returns up to when the leases of a source are proven one by one. s may be nil.
func (s *source) lastSeen() int64 {
	if s == nil {
		return 0
	}
	return s.seen
}

// recordProof stores the time up to which the cluster had all leases of a source. It adds gaps for the times that the proof does not cover.
func (w *writer) recordProof(e *adminv1.LeaseEvent) {
	p, now := e.GetProof(), e.GetTimeMs()
	s := w.sources[p.GetSource()]
	if s != nil && (s.ipVersion != p.GetIpVersion() || s.seen != 0 && p.GetSeenMs() == 0) { // the latter: a cluster that has not seen it takes over
		w.exec("UPDATE sources SET until_ms = ? WHERE id = ?", now, s.id)
		delete(w.sources, s.name)
		s = nil
	}
	if p.GetIpVersion() == 0 {
		return
	}
	if s == nil {
		s = &source{name: p.GetSource(), ipVersion: p.GetIpVersion(), from: now, proven: now}
		s.id, _ = w.exec("INSERT INTO sources VALUES (NULL, ?1, ?2, ?3, ?3, NULL, '', 0, 0)", s.name, s.ipVersion, s.from)
		w.sources[s.name] = s
	}
	if from, until := max(s.proven, s.seen), max(p.GetCompleteMs(), p.GetSeenMs()); until > from {
		for _, prefix := range p.GetLeftOut() {
			w.addGap("", prefix, from, until, "source "+s.name+": its agent could not send a lease")
		}
	}
	c := leaseevent.Coverage{Proven: binding.Time(s.proven), Interrupted: s.proven == s.from || s.proven <= w.lastGapStart}
	switch reason, long := e.GetReason(), c.InGap(binding.Time(now)); {
	case reason == leaseevent.Interrupted && !long:
		s.reason = reason
		w.addGap(s.name, "", s.proven, now, s.whyUnproven())
	case reason != "" && reason != leaseevent.Interrupted && reason != leaseevent.Unfinished:
		s.reason = reason
	}
	if since, endsGap := c.Advance(binding.Time(p.GetCompleteMs()), binding.Time(now)); endsGap {
		w.addGap(s.name, "", int64(since), now, s.whyUnproven())
	}
	if int64(c.Proven) > s.proven {
		s.proven, s.reason = int64(c.Proven), ""
	}
	if p.GetSeenMs() > s.seen {
		s.seenFrom, s.seen = cmp.Or(s.seenFrom, max(p.GetSeenMs(), s.from)), p.GetSeenMs()
	}
	w.exec("UPDATE sources SET proven_ms = ?, reason = ?, seen_from_ms = ?, seen_ms = ? WHERE id = ?", s.proven, s.reason, s.seenFrom, s.seen, s.id)
}

// These are the starts of statements that make rows unseen from ?1: until ?2, or not at all if that is NULL; and at least until ?2.
const (
	setUnseen = "UPDATE leases SET unseen = nullif(json_patch(unseen, json_object(CAST(?1 AS TEXT), ?2)), '{}')"
	addUnseen = `UPDATE leases SET unseen = json_patch(ifnull(unseen, '{}'), json_object(CAST(?1 AS TEXT), max(?2, ifnull(unseen ->> ('$."' || ?1 || '"'), 0))))`
)

// markUnseen records that the client of a row may have been without its lease for a time; from is 0 if there is no such time. What a proof of
// the row's source s has covered stays so: a restored cluster knows less than the archive. s may be nil.
func (w *writer) markUnseen(id int64, s *source, from, until int64) {
	if s != nil && 0 < from && from < s.proven {
		if from = s.proven; until <= from+exactMS {
			return
		}
	}
	if from != 0 && until > from-1000 { // servers round down
		w.exec(addUnseen+" WHERE id = ?3", from, max(from, until), id)
	}
}

// markOpenRow is markUnseen for the lease of an event.
func (w *writer) markOpenRow(e *adminv1.LeaseEvent, until int64) {
	if r := w.newestRow(e.GetLease().GetAddress()); r.until == never {
		w.markUnseen(r.id, w.sources[e.GetLease().GetSource()], e.GetSeenMs(), until)
	}
}

// settleUnseen records that the client of a row was seen again, in a transaction at the given time.
func (w *writer) settleUnseen(r row, at int64) {
	for from, until := range r.unseen {
		switch {
		case until <= at+exactMS:
		case at > from+halfSecond: // in a later second, so the client may have been without its lease
			w.exec(setUnseen+" WHERE id = ?3", from, at, r.id)
		default:
			w.exec(setUnseen+" WHERE id = ?3", from, nil, r.id)
		}
	}
}

// recordUnseen handles an UNSEEN event. recordProof has the gaps of whole sources, and dateLease those of old leases: they also know what the
// cluster has forgotten, or has reported in an older format.
func (w *writer) recordUnseen(e *adminv1.LeaseEvent) {
	if e.GetLease() != nil && e.GetReason() != leaseevent.Old {
		w.markOpenRow(e, cmp.Or(e.GetUntilMs(), never))
	}
}

// recordDoubt handles a DOUBT event: it adds a gap for the period in which the user of an address is unknown. If the doubt is settled, it ends the gap.
func (w *writer) recordDoubt(e *adminv1.LeaseEvent) {
	const missing = "its lease was missing at the server, and nobody had seen the end"
	address, from, until := e.GetLease().GetAddress(), e.GetLastTransactionMs(), latestEnd(e)
	switch e.GetReason() {
	case leaseevent.Missing:
		if s := w.sources[e.GetLease().GetSource()]; s != nil {
			from = min(max(from, s.proven), until)
		}
		w.addGap("", address, from, until, missing)
	case leaseevent.Settled:
		w.exec("UPDATE gaps SET until_ms = ?1 WHERE prefix = ?2 AND source = '' AND until_ms > ?1 AND reason = ?3", e.GetTimeMs(), address, missing)
		if e.GetUntilMs() != 0 {
			w.settleUnseen(w.loadRow(w.newestRow(address).id), e.GetUntilMs())
		}
	case leaseevent.Overdue:
		w.addGap("", address, from, until, "its lease had run out, but may have been renewed")
	default:
		if !w.wasGivenBack(e) {
			w.addGap("", address, from, until, "two servers gave this address to different clients")
		}
	}
}

// wasGivenBack reports whether the lease of an event was seen to be released or deleted. Then only a server that was away still has it.
func (w *writer) wasGivenBack(e *adminv1.LeaseEvent) bool {
	at := e.GetLastTransactionMs()
	for r := range w.selectRows(whereBeganBefore, e.GetLease().GetAddress(), at+exactMS) {
		if !sameClient(r.lease, e.GetLease()) {
			continue
		}
		deleted := false // at one server, before it gave the address to the next client: only that time ends with the lease
		for from, until := range r.unseen {
			deleted = deleted || at <= from && r.until < until && until != never
		}
		return at <= r.until && r.until != never && (r.reason == "released" || r.reason == "deleted" || deleted)
	}
	return false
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
