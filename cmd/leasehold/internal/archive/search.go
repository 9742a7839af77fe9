package archive

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gaissmai/bart"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/internal/typed"
)

// search holds the state of one question to the archive. Its times are in milliseconds since 1970.
type search struct {
	*database
	Answer
	from, until    int64 // the time range of the question
	early, late    int64 // that range, widened by Exactness
	since, written int64 // the time range that the file covers
	known          []source
	found          []row
}

// runSearch runs work in one transaction, and returns the answer. A zero from is the beginning of the file, and a zero until is now.
func (f *File) runSearch(ctx context.Context, from, until time.Time, work func(*search)) (Answer, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := &search{database: f.d, from: from.UnixMilli(), until: until.UnixMilli(), Answer: Answer{Holders: []Holder{}, ExactSeconds: int(Exactness.Seconds())}}
	if err := s.transaction(func() {
		s.scanOne([]any{&s.since, &s.written}, "SELECT since_ms, until_ms FROM archive")
		s.early, s.late = s.from-exactMS, s.until+exactMS
		if from.IsZero() {
			if s.from, s.early = 0, s.since; !until.IsZero() {
				s.early = min(s.since, s.until)
			}
		}
		if until.IsZero() { // the last proofs are always a moment old
			s.until, s.late = never, max(s.written-exactMS, s.early)
			if now := f.now().UnixMilli(); now > s.written+exactMS { // the archive is behind or has stopped
				s.late = max(s.late, now)
			}
		}
		s.addGap(0, s.since, "the archive had not begun, or this is past its retention")
		s.addGap(s.written, never, "the archive has nothing of this time yet")
		s.addStoredGaps("", "")
		s.known = s.loadSources()
		work(s)
	}); err != nil {
		return Answer{}, err
	}
	slices.SortStableFunc(s.Gaps, func(a, b Gap) int { return cmp.Compare(a.From, b.From) })
	s.Gaps = slices.Compact(s.Gaps)
	return s.Answer, ctx.Err()
}

// addGap adds a gap to the answer, if it overlaps the time range of the question.
func (s *search) addGap(from, until int64, reason string) {
	if from <= until && from < s.late && until > s.early && len(s.Gaps) < MaxHolders {
		if from == 0 {
			from = s.early
		}
		if until == never {
			until = s.late
		}
		s.Gaps = append(s.Gaps, Gap{from / 1000, (until + 999) / 1000, reason})
	}
}

// addStoredGaps adds the rows of the table gaps that match a source and one of the prefixes.
func (s *search) addStoredGaps(source string, prefixes ...string) {
	var from, until int64
	var reason string
	for range s.scanEach([]any{&from, &until, &reason}, "SELECT from_ms, until_ms, reason FROM gaps WHERE prefix IN (SELECT value FROM json_each(?)) AND source = ? AND until_ms > ? AND from_ms < ?",
		jsonList(prefixes), source, s.early, s.late) {
		s.addGap(from, until, reason)
	}
}

// jsonList formats addresses as a JSON array, for SQLite's function json_each.
func jsonList(addresses []string) string { return `["` + strings.Join(addresses, `","`) + `"]` }

// addUnprovenGaps adds a gap for each period in which no proof shows that the cluster had all leases of a source. If always is set, it also
// adds gaps for the periods before the source was added and after it was forgotten.
func (s *search) addUnprovenGaps(name string, always bool) {
	s.addStoredGaps(name, "")
	unwatched, since := "source "+name+": no agent looked at its server", s.since
	for _, x := range s.known {
		if x.name != name {
			continue
		}
		if always {
			s.addGap(since, x.from, unwatched)
		}
		if since = x.until; x.until == never && x.reason == "" && x.proven > s.written-exactMS {
			s.addGap(x.proven, s.written, "the proof for this time is still to come")
		} else {
			s.addGap(x.proven, min(x.until, s.written), x.whyUnproven())
		}
	}
	if always {
		s.addGap(since, s.written, unwatched)
	}
}

// Address returns who had an address or a prefix, or a prefix that contains it, at one time or in a span.
func (f *File) Address(ctx context.Context, asked netip.Prefix, from, until time.Time) (Answer, error) {
	a := asked.Addr()
	names := []string{a.String()}
	for bits := a.BitLen(); bits >= 0; bits-- {
		p, _ := a.Prefix(bits) // the length is valid
		names = append(names, p.String())
	}
	return f.runSearch(ctx, from, until, func(s *search) {
		s.addStoredGaps("", names...)
		// The sources that need proofs. The value is true for the sources of the holders, and false for others that may have leased the address.
		sources, around := map[string]bool{}, s.findRows(names)
		s.crossCheckRows(a)
		for _, r := range around {
			sources[r.lease.GetSource()] = false
		}
		smaller := func(r row) bool { return prefixOf(r.lease.GetAddress()).Bits() > asked.Bits() }
		if all := slices.Concat(s.found, around); !asked.IsSingleIP() && (len(all) == 0 || slices.ContainsFunc(all, smaller)) {
			s.addGap(0, never, "this prefix was not leased as a whole, so ask for an address in it")
			s.found = slices.DeleteFunc(s.found, smaller)
		}
		if i := slices.IndexFunc(s.found, func(r row) bool { return r.from <= s.from && s.until < r.until }); i < 0 {
			s.checkNobodyHeld(a, around, sources)
		} else {
			var name string
			for range s.scanEach([]any{&name}, "SELECT source FROM places WHERE link = ?", s.found[i].lease.GetLink()) {
				sources[name] = false
			}
		}
		s.setVerdict(sources)
	})
}

// prefixOf parses an address or a prefix that is stored in the archive.
func prefixOf(name string) netip.Prefix {
	p, _ := typed.AddressOrPrefix(name) // a node wrote it
	return p
}

// checkNobodyHeld runs when no single lease covers the whole time asked for. It adds to the map sources each source that may have leased the
// address a. It also records as gaps the times when a lease could have been missed.
func (s *search) checkNobodyHeld(a netip.Addr, around []row, sources map[string]bool) {
	watched := false
	for _, x := range s.known {
		if x.ipVersion == clientinfo.IPVersion(a) {
			sources[x.name], watched = false, watched || x.from <= s.late && x.until > s.early
		}
	}
	if !s.addPoolGaps(a, len(around)+len(s.found) > 0) {
		for _, r := range around {
			sources[r.lease.GetSource()] = true
		}
	} else if !watched {
		s.addGap(s.since, s.written, "no agent looked at a DHCP server")
	}
}

// findRows adds to s.found the rows of the named addresses and prefixes in the time range of the question. It returns the nearest rows
// before and after that range.
func (s *search) findRows(names []string) (around []row) {
	var name string
	var leased []string
	for range s.scanEach([]any{&name}, "SELECT value FROM json_each(?) WHERE EXISTS (SELECT 1 FROM leases WHERE address = value)", jsonList(names)) {
		leased = append(leased, name)
	}
	for _, name := range leased {
		for r := range s.selectRows(whereBeganBefore, name, s.until+exactMS) {
			if r.until <= s.early || !s.addRow(r) {
				around = append(around, r)
				break
			}
		}
		around = slices.AppendSeq(around, s.selectRows("WHERE address = ? AND from_ms >= ? ORDER BY from_ms LIMIT 1", name, s.until+exactMS))
	}
	return around
}

// crossCheckRows searches for the rows of an address again, through the table keys. A damaged index can hide a row without an error.
func (s *search) crossCheckRows(a netip.Addr) {
	names, bits, count := []string{a.String()}, 0, 0
	for range s.scanEach([]any{&bits}, "SELECT bits FROM lengths WHERE bits <= ?", a.BitLen()) {
		names = append(names, netip.PrefixFrom(a, bits).Masked().String())
	}
	for _, name := range names {
		for r := range s.selectRows(whereSearchTerm, keyOf([]byte(name), 0), s.until+exactMS, s.early) {
			if r.lease.GetAddress() == name {
				count++
			}
		}
	}
	if count > len(s.found) && !s.More {
		s.err = cmp.Or(s.err, errDamaged)
	}
}

// addRow adds a row to s.found. It returns false, and sets s.More, if there are already MaxHolders rows.
func (s *search) addRow(r row) bool {
	if s.More = len(s.found) == MaxHolders; !s.More {
		s.found = append(s.found, r)
	}
	return !s.More
}

// addPoolGaps adds a gap for each period in which an address was in no pool, and reports whether the address was ever in a pool. Outside of
// pools, a server without an agent may have leased the address, or a host may use it without DHCP. If the address was leased but was never in
// a pool, no gap is added, because this means that the pools of its server are not known.
func (s *search) addPoolGaps(a netip.Addr, leased bool) (pooled bool) {
	const reason = "the address was in no known pool"
	var from, until int64
	since := s.since
	for range s.scanEach([]any{&from, &until}, "SELECT from_ms, ifnull(until_ms, 1<<60) FROM pools WHERE length(first) = length(?1) AND ?1 BETWEEN first AND last ORDER BY from_ms", a.AsSlice()) {
		s.addGap(since, from, reason)
		since, pooled = max(since, until), true
	}
	if pooled || !leased {
		s.addGap(since, s.written, reason)
	}
	return pooled
}

// Client returns the leases of a MAC address, a DUID, or the port, remote-id or subscriber-id of a line. The text is tried as it is, and as
// hex.
func (f *File) Client(ctx context.Context, text string, from, until time.Time) (Answer, error) {
	text, onlyText := strings.CutPrefix(typed.Trim(text), typed.TextMark)
	terms := [][]byte{[]byte(text)}
	if !onlyText {
		terms = append(terms, bytes.TrimSuffix(typed.MaybeHex(text), []byte{0}))
	}
	return f.runSearch(ctx, from, until, func(s *search) {
		seen, sources := map[int64]bool{}, map[string]bool{}
		for _, term := range terms {
			for r := range s.selectRows(whereSearchTerm, keyOf(term, 0), s.until+exactMS, s.early) {
				if has := searchTermsOf(r.lease); len(term) == 0 || seen[r.id] || !slices.ContainsFunc(has[:], func(t []byte) bool { return bytes.Equal(t, term) }) {
					continue
				}
				if seen[r.id] = true; !s.addRow(r) {
					break
				}
			}
		}
		s.addGapsOfClient()
		if len(s.known) == 0 {
			s.addGap(s.since, s.written, "no agent looked at a DHCP server")
		}
		for _, x := range s.known {
			sources[x.name] = false
		}
		s.OfClient = true
		s.setVerdict(sources)
	})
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
			s.addGap(from, until, name+": "+reason)
		}
	}
}

// setVerdict sets the verdict and the holders of the answer. First it calls addUnprovenGaps for each source in the map, and for the source of
// each found row. A value in the map says whether the periods before the source was added and after it was forgotten are gaps too.
func (s *search) setVerdict(sources map[string]bool) {
	slices.SortFunc(s.found, func(a, b row) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.id, b.id)) })
	instant, inside := s.from == s.until, false
	var holders []Holder
	continues := map[string]bool{} // for each address: whether its next row continues the same lease
	for _, r := range s.found {
		sources[r.lease.GetSource()] = true
		holders = append(holders, Holder{clientinfo.EventLeaseOf(r.lease), r.from / 1000, max(min(r.until, s.written), r.from) / 1000, r.until == never, r.reason})
		// Reports and servers have whole seconds, so a lease counts in all of its first and its last second.
		inside = inside || r.from/1000 <= s.until/1000 && s.from/1000 <= r.until/1000
		address := r.lease.GetAddress()
		began := !continues[address] && r.from > s.until-exactMS
		continues[address] = r.reason == newLine || r.reason == newSource
		s.Uncertain = s.Uncertain || began || !continues[address] && r.until < s.from+exactMS
	}
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		s.addUnprovenGaps(name, sources[name])
	}
	switch {
	case len(s.Gaps) > 0 && (instant || !inside):
		s.Verdict, s.Uncertain = NotRecorded, false
	case len(s.Gaps) > 0:
		s.Verdict, s.Holders = NotRecorded, holders
	case inside:
		s.Verdict, s.Holders = Held, holders
	default:
		s.Verdict, s.Near = Nobody, holders
	}
}
