package archive

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/gaissmai/bart"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
)

// gap is a time, in milliseconds, of which the archive lacks something.
type gap struct {
	from, until int64
	reason      string
	source      string // whose leases may have come and gone unseen, or anySource; empty: not even the leases of this time are proven
}

// anySource is in a gap of all sources. No source can have this name.
const anySource = "\x00"

// addGap adds a gap to the search, if it overlaps the time range of the question.
func (s *search) addGap(source string, from, until int64, reason string) {
	switch {
	case from > until || from >= s.late || until <= s.early:
	case len(s.gaps) < MaxHolders:
		s.gaps = append(s.gaps, gap{from, until, reason, source})
	default:
		s.gaps[MaxHolders-1] = gap{s.early, s.late, "there are too many gaps to check, so ask for a shorter time", ""}
	}
}

// addStoredGaps adds the rows of the table gaps that match a source and one of the prefixes, as gaps of the source as.
func (s *search) addStoredGaps(as, source string, prefixes ...string) {
	var from, until int64
	var reason string
	for range s.scanEach([]any{&from, &until, &reason}, "SELECT from_ms, until_ms, reason FROM gaps WHERE prefix IN (SELECT value FROM json_each(?)) AND source = ? AND until_ms > ? AND from_ms < ?",
		jsonList(prefixes), source, s.early, s.late) {
		s.addGap(as, from, until, reason)
	}
}

// jsonList formats addresses as a JSON array, for SQLite's function json_each.
func jsonList(addresses []string) string { return `["` + strings.Join(addresses, `","`) + `"]` }

// addUnprovenGaps adds a gap for each period in which no proof shows that the cluster had all leases of a source. If always is set, it also
// adds gaps for the periods before the source was added and after it was forgotten.
func (s *search) addUnprovenGaps(name string, always bool) {
	s.addStoredGaps(name, name, "")
	unwatched, since := "source "+name+": no agent looked at its server", s.since
	for _, x := range s.known {
		if x.name != name {
			continue
		}
		if always {
			s.addGap(name, since, x.from, unwatched)
		}
		if since = x.until; x.until == never && x.reason == "" && x.proven > s.written-exactMS {
			s.addGap(name, x.proven, s.written, proofToCome)
		} else {
			s.addGap(name, x.proven, min(x.until, s.written), x.whyUnproven())
		}
	}
	if always {
		s.addGap(name, since, s.written, unwatched)
	}
}

const (
	proofToCome = "the proof for this time is still to come"
	noAgent     = "no agent looked at a DHCP server"
)

// addUnseenGaps adds the times in which the client of a row may have been without its lease. Its lease was seen just before and just after, so
// unlike other gaps they have no margin, unless they cover the whole row. A moment before its end does not count.
func (s *search) addUnseenGaps(r row) {
	for from, until := range r.unseen {
		mayNotExist := from <= r.from
		from, until = max(from, r.from), min(until+halfSecond, r.until)
		wholly, endsAtOnce := mayNotExist && until == r.until, until == r.until && until <= from+exactMS
		if wholly || !endsAtOnce && from/1000 <= s.until/1000 && s.from/1000 <= until/1000 {
			s.addGap("", from, until, "no server was seen to have the lease of "+r.lease.GetAddress())
		}
	}
}

// wasLongGone reports whether a row has ended just before the time range of the question, but was last seen well before it. Its client is no
// candidate then.
func (s *search) wasLongGone(r row) bool {
	for from, until := range r.unseen {
		if from < s.early && until+halfSecond >= r.until && r.until/1000 < s.from/1000 {
			return true
		}
	}
	return false
}

// requireVacancy runs when no single lease covers the whole time asked for. It adds to sources each source that may have leased the address a,
// and adds as gaps the times when a server without an agent may have.
func (s *search) requireVacancy(a netip.Addr, around []row, sources map[string]bool) {
	for _, r := range around {
		sources[r.lease.GetSource()] = false
	}
	var name string
	for range s.scanEach([]any{&name}, `SELECT DISTINCT source FROM scopes WHERE (source = '' OR length(first) = length(?1) AND ?1 BETWEEN first AND last)
		AND from_ms < ?2 AND ifnull(until_ms, 1<<60) > ?3`, a.AsSlice(), s.late, s.early) {
		sources[name] = false
	}
	_, all := sources[""]
	delete(sources, "")
	watched := false
	for _, x := range s.known {
		if _, inScope := sources[x.name]; inScope || all && x.ipVersion == clientinfo.IPVersion(a) {
			sources[x.name], watched = false, watched || x.from <= s.late && x.until > s.early
		}
	}
	if !s.addPoolGaps(a, len(around)+len(s.found) > 0) {
		for _, r := range around {
			sources[r.lease.GetSource()] = true
		}
	} else if !watched {
		s.addGap(anySource, s.since, s.written, noAgent)
	}
}

// addPoolGaps adds a gap for each period in which an address was in no pool, and reports whether the address was ever in a pool. Outside of
// pools, a server without an agent may have leased the address, or a host may use it without DHCP. If the address was leased but was never in
// a pool, no gap is added, because this means that the pools of its server are not known.
func (s *search) addPoolGaps(a netip.Addr, leased bool) (pooled bool) {
	const reason = "the address was in no known pool"
	var from, until int64
	since := s.since
	for range s.scanEach([]any{&from, &until}, "SELECT from_ms, ifnull(until_ms, 1<<60) FROM pools WHERE length(first) = length(?1) AND ?1 BETWEEN first AND last ORDER BY from_ms", a.AsSlice()) {
		s.addGap(anySource, since, from, reason)
		since, pooled = max(since, until), true
	}
	if pooled || !leased {
		s.addGap(anySource, since, s.written, reason)
	}
	return pooled
}

// addGapsOfClient adds the stored gaps of the addresses that the client had. If the search found no lease of the client, it adds the gaps of
// all addresses, because the client may have had any of them.
func (s *search) addGapsOfClient() {
	var from, until int64
	var name, reason string
	var found bart.Lite
	for _, r := range s.found {
		found.Insert(prefixOf(r.lease.GetAddress()))
	}
	for range s.scanEach([]any{&name, &from, &until, &reason}, "SELECT prefix, from_ms, until_ms, reason FROM gaps WHERE prefix != '' AND until_ms > ? AND from_ms < ?", s.early, s.late) {
		if len(s.found) == 0 || found.OverlapsPrefix(prefixOf(name)) {
			s.addGap("", from, until, name+": "+reason)
		}
	}
}

// isBridged reports whether leases that are proven one by one cover all of the gap g that the question is about. s.found must be sorted by time.
func (s *search) isBridged(g gap) bool {
	last := min(s.until, s.late)
	next, until := min(max(g.from, s.from), last), max(min(g.until, last), s.from) // a gap in the margin counts at the nearest time
	for _, r := range s.found {
		if g.source == "" || r.from/1000 > next/1000 {
			break
		}
		end, name := r.until, r.lease.GetSource()
		if g.source == name || g.source == anySource { // else the gaps of its own source decide
			end = min(end, s.seenUntil(name, next))
		}
		if end/1000 >= until/1000 && end > 0 {
			return true
		}
		next = max(next, end)
	}
	return false
}

// seenUntil returns up to when the leases of a source are proven one by one, from the time t on; 0 if they are not at that time.
func (s *search) seenUntil(name string, t int64) (until int64) {
	for _, x := range s.known {
		if x.name == name && x.seenFrom != 0 && x.seenFrom <= t {
			until = max(until, x.seen-1000) // a question is about a whole second
		}
	}
	return until
}

// listGaps returns gaps as an answer has them.
func (s *search) listGaps(gaps []gap) (out []Gap) {
	for _, g := range gaps {
		if g.from == 0 {
			g.from = s.early
		}
		if g.until == never {
			g.until = s.late
		}
		out = append(out, Gap{g.from / 1000, (g.until + 999) / 1000, g.reason, strings.TrimPrefix(g.source, anySource)})
	}
	slices.SortStableFunc(out, func(a, b Gap) int { return cmp.Compare(a.From, b.From) })
	for i := len(out) - 1; i > 0; i-- {
		if a, b := &out[i-1], out[i]; a.From == b.From && a.Until == b.Until && a.Reason == b.Reason {
			if a.Source != b.Source {
				a.Source = ""
			}
			out = slices.Delete(out, i, i+1)
		}
	}
	return out
}
