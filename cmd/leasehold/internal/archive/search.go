package archive

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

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
	gaps           []gap
}

// runSearch runs work in one transaction, and returns the answer. A zero from is the beginning of the file, and a zero until is now.
func (f *File) runSearch(ctx context.Context, from, until time.Time, work func(*search)) (Answer, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := &search{database: f.d, from: from.UnixMilli(), until: until.UnixMilli(), Holders: []Holder{}, ExactSeconds: int(Exactness.Seconds())}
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
		s.addGap("", 0, s.since, "the archive had not begun, or this is past its retention")
		s.addGap("", s.written, never, "the archive has nothing of this time yet")
		s.addStoredGaps(anySource, "", "")
		s.known = s.loadSources()
		work(s)
	}); err != nil {
		return Answer{}, err
	}
	return s.Answer, ctx.Err()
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
		s.addStoredGaps("", "", names...)
		// The sources that need proofs. The value is true for the sources of the holders, and false for others that may have leased the address.
		sources, around := map[string]bool{}, s.findRows(names)
		s.crossCheckRows(a)
		smaller := func(r row) bool { return prefixOf(r.lease.GetAddress()).Bits() > asked.Bits() }
		if all := slices.Concat(s.found, around); !asked.IsSingleIP() && (len(all) == 0 || slices.ContainsFunc(all, smaller)) {
			s.addGap("", 0, never, "this prefix was not leased as a whole, so ask for an address in it")
			s.found = slices.DeleteFunc(s.found, smaller)
		}
		if i := slices.IndexFunc(s.found, func(r row) bool { return r.from <= s.from && s.until < r.until }); i < 0 {
			s.requireVacancy(a, around, sources)
		} else { // their gaps are worth a remark
			var name string
			for range s.scanEach([]any{&name}, "SELECT source FROM places WHERE link = ?", s.found[i].lease.GetLink()) {
				sources[name] = false
			}
		}
		s.setVerdict(sources)
		s.addLeads(around)
	})
}

// prefixOf parses an address or a prefix that is stored in the archive.
func prefixOf(name string) netip.Prefix {
	p, _ := typed.AddressOrPrefix(name) // a node wrote it
	return p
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

// Client returns the leases of a MAC address, a DUID, or the port, remote-id or subscriber-id of a line. The text is tried as it is, and as
// hex.
func (f *File) Client(ctx context.Context, text string, from, until time.Time) (Answer, error) {
	text, onlyText := strings.CutPrefix(typed.Trim(text), typed.TextMark)
	terms := [][]byte{[]byte(text)}
	if !onlyText {
		terms = append(terms, bytes.TrimSuffix(typed.MaybeHex(text), []byte{0}))
	}
	return f.runSearch(ctx, from, until, func(s *search) {
		for r := range s.selectByTerms(terms, s.early, s.until+exactMS) {
			if !s.addRow(r) {
				break
			}
		}
		s.addGapsOfClient()
		if len(s.known) == 0 {
			s.addGap(anySource, s.since, s.written, noAgent)
		}
		sources := map[string]bool{}
		for _, x := range s.known {
			sources[x.name] = false
		}
		s.OfClient = true
		if s.setVerdict(sources); s.Verdict == NotRecorded && len(s.found) == 0 {
			s.addLeads(s.findAround(terms))
		} else {
			s.addLeads(nil)
		}
	})
}

// selectByTerms iterates over the rows that have one of the search terms, in a time range.
func (s *search) selectByTerms(terms [][]byte, from, until int64) iter.Seq[row] {
	return func(yield func(row) bool) {
		seen := map[int64]bool{}
		for _, term := range terms {
			for r := range s.selectRows(whereSearchTerm, keyOf(term, 0), until, from) {
				if has := searchTermsOf(r.lease); len(term) == 0 || seen[r.id] || !slices.ContainsFunc(has[:], func(t []byte) bool { return bytes.Equal(t, term) }) {
					continue
				}
				if seen[r.id] = true; !yield(r) {
					return
				}
			}
		}
	}
}

// findAround returns the rows with one of the search terms that are nearest before and after the time range of the question.
func (s *search) findAround(terms [][]byte) []row {
	before, after := row{}, row{from: never}
	for r := range s.selectByTerms(terms, 0, never) {
		if r.until <= s.from && r.until > before.until {
			before = r
		} else if r.from >= s.until && r.from < after.from {
			after = r
		}
	}
	return slices.DeleteFunc([]row{before, after}, func(r row) bool { return r.lease == nil })
}

func compareRows(a, b row) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.id, b.id)) }

func (s *search) holderOf(r row) Holder {
	return Holder{clientinfo.EventLeaseOf(r.lease), r.from / 1000, max(min(r.until, s.written), r.from) / 1000, r.until == never, r.reason}
}

// setVerdict sets the verdict, the holders and the gaps of the answer. First it calls addUnprovenGaps for each source in the map, and for the
// source of each found row. A value in the map says whether the periods before the source was added and after it was forgotten are gaps too.
func (s *search) setVerdict(sources map[string]bool) {
	slices.SortFunc(s.found, compareRows)
	instant, inside := s.from == s.until, false
	var holders []Holder
	continues := map[string]bool{} // for each address: whether its next row continues the same lease
	for _, r := range s.found {
		sources[r.lease.GetSource()] = true
		if s.addUnseenGaps(r); s.wasLongGone(r) {
			continue
		}
		holders = append(holders, s.holderOf(r))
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
	if slices.ContainsFunc(s.gaps, func(g gap) bool { return !s.isBridged(g) }) {
		s.Gaps = s.listGaps(s.gaps)
	}
	switch {
	case len(s.Gaps) > 0 && (instant || !inside):
		s.Verdict, s.Uncertain = NotRecorded, false
	case len(s.Gaps) > 0:
		s.Verdict, s.Holders = NotRecorded, holders
	case inside:
		s.Verdict, s.Holders = Held, holders
		s.Bridged = s.listGaps(slices.DeleteFunc(s.gaps, func(g gap) bool { return g.reason == proofToCome }))
	default:
		s.Verdict, s.Near = Nobody, holders
	}
}

// addLeads adds to an answer without a proof the found rows that are no holders, and those rows around them that reach a gap.
func (s *search) addLeads(around []row) {
	if s.Verdict != NotRecorded {
		return
	}
	rows := slices.DeleteFunc(around, func(r row) bool {
		return !slices.ContainsFunc(s.gaps, func(g gap) bool { return r.from <= g.until+exactMS && g.from-exactMS <= r.until })
	})
	if len(s.Holders) == 0 {
		rows = append(rows, s.found...)
	}
	slices.SortFunc(rows, compareRows)
	for _, r := range rows {
		s.Leads = append(s.Leads, s.holderOf(r))
	}
}
