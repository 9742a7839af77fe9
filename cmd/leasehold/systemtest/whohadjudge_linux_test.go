package systemtest

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

const whoHadPairs = 10_000

type whoHadPair struct {
	source  string
	address netip.Addr
	at      time.Time
}

// whoHadAnswer is a line of `leasehold history --json`.
type whoHadAnswer struct {
	Verdict       string
	Holders, Near []namedClient
	Leads         []namedClient
	Bridged       []struct{}
	Uncertain     bool
	Gaps          []struct {
		From, Until int64
		Reason      string
	}
}

type namedClient struct{ DUID, MAC string }

func (c namedClient) is(h *holding) bool {
	if h.address.Is4() {
		return c.MAC == proofMAC(h.client).String()
	}
	return strings.ReplaceAll(c.DUID, ":", "") == hex.EncodeToString(proofDUID(h.client).ToBytes())
}

// askPairs draws pairs of address and time, and returns the line of the answer for each.
func (w *whoHad) askPairs(t *testing.T, end time.Time) (pairs []whoHadPair, lines []string) {
	var text []byte
	total := 0
	for _, source := range slices.Sorted(maps.Keys(w.records)) {
		record := w.records[source]
		addresses, changes := slices.SortedFunc(maps.Keys(record), netip.Addr.Compare), 0
		for _, all := range record {
			changes += len(slices.CompactFunc(slices.Clone(all), func(a, b *holding) bool { return a.client == b.client })) - 1
		}
		t.Logf("%s: %d addresses changed hands %d times", source, len(addresses), changes)
		if total += changes; len(addresses) == 0 {
			t.FailNow()
		}
		for range whoHadPairs * len(addresses) / whoHadPool / len(w.sites) {
			p := whoHadPair{source, addresses[w.random.IntN(len(addresses))], w.begin.Add(time.Duration(w.random.Int64N(int64(end.Sub(w.begin)))))}
			asked := p.address.As16()
			if p.address.Is6() { // a host inside the prefix
				asked[7], asked[15] = byte(w.random.Uint32()), 1
			}
			pairs, text = append(pairs, p), fmt.Appendf(text, "%v %s\n", netip.AddrFrom16(asked).Unmap(), p.at.Format(time.RFC3339Nano))
		}
	}
	if total < len(w.sites) {
		t.Fatal("too few addresses have changed hands")
	}
	file := filepath.Join(t.TempDir(), "pairs")
	errtest.Must(t, os.WriteFile(file, text, 0o600))
	status, stdout, stderr := clitest.Run(t, "history", "--file", w.file, "--pairs", file, "--json")
	if lines = slices.Collect(strings.Lines(stdout)); len(lines) != len(pairs) {
		t.Fatalf("%d answers for %d pairs, status %d: %s", len(lines), len(pairs), status, stderr)
	}
	return pairs, lines
}

// whoHadCounts counts the questions about an address in use, and how many got the true holder as a holder or as a lead.
type whoHadCounts struct{ asked, held, led int }

// compare judges the answers for random pairs, and logs how many there are of each class.
func (w *whoHad) compare(t *testing.T, end time.Time, faults bool) (inUse whoHadCounts) {
	pairs, lines := w.askPairs(t, end)
	classes, ofSite, gaps := map[string]int{}, map[[2]string]int{}, map[string]int{}
	var farthest time.Duration
	for i, p := range pairs {
		var a whoHadAnswer
		errtest.Must(t, json.Unmarshal([]byte(lines[i]), &a))
		record, site := w.records[p.source], p.source
		class, ok := a.judge(record, p)
		if a.Verdict == "not-recorded" && p.at.Sub(w.begin) < 3*whoHadExact {
			class += ", in the first seconds"
		} else if a.Verdict == "not-recorded" {
			ok = ok && faults
			for _, g := range a.Gaps {
				gaps[fmt.Sprintf("%s for %d s: %s", time.Unix(g.From, 0).Format(time.TimeOnly), g.Until-g.From, g.Reason)]++
			}
		}
		truth, edge := record.at(p.address, p.at)
		if strings.HasPrefix(class, uncertainDisagrees) {
			farthest = max(farthest, edge)
		}
		if isTrue := func(c namedClient) bool { return c.is(truth) }; truth != nil {
			switch inUse.asked++; {
			case slices.ContainsFunc(a.Holders, isTrue):
				inUse.held++
			case slices.ContainsFunc(slices.Concat(a.Leads, a.Near), isTrue):
				inUse.led++
				class += ", in use, with its holder as a lead"
			default:
				class += ", in use, without a lead"
			}
		}
		classes[class]++
		key := [2]string{site, class}
		if ofSite[key]++; !ok && ofSite[key] <= 2 {
			t.Errorf("%s: %v at %s: %s\n%sthe clients recorded %v", site, p.address, p.at.Format(eventTime), class, lines[i], record[p.address])
		}
	}
	for _, counts := range []map[string]int{gaps, classes} {
		for _, what := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("%5d %s", counts[what], what)
		}
	}
	t.Logf("uncertain answers disagree at most %v from a begin or an end", farthest.Round(time.Millisecond))
	for _, s := range w.sites {
		if ofSite[[2]string{s.name, "held"}] == 0 || ofSite[[2]string{s.name, "nobody"}] == 0 {
			t.Errorf("%s has no certain holder, or no certain nobody", s.name)
		}
	}
	t.Logf("of %d questions about an address in use, %d (%.2f %%) got its holder, and %d got it as a lead", inUse.asked, inUse.held,
		100*float64(inUse.held)/float64(inUse.asked), inUse.led)
	return inUse
}

// clockTick is how far time(2), which the servers use, may be behind the clients' clock.
const clockTick = 10 * time.Millisecond

const uncertainDisagrees = "uncertain, disagrees"

// judge returns the class of an answer, and whether that is allowed.
func (a *whoHadAnswer) judge(record clientRecord, p whoHadPair) (class string, ok bool) {
	truth, edge := record.at(p.address, p.at)
	isTrue := func(c namedClient) bool { return truth != nil && c.is(truth) }
	// An answer names the rows within the exactness, whose own times may be off by as much again.
	isStranger := func(c namedClient) bool {
		return !slices.ContainsFunc(record[p.address], func(h *holding) bool {
			return c.is(h) && max(h.from.Sub(p.at), p.at.Sub(h.until)) <= 2*whoHadExact
		})
	}
	inThatSecond := func(c namedClient) bool {
		return slices.ContainsFunc(record[p.address], func(h *holding) bool {
			return c.is(h) && h.from.Unix() <= p.at.Unix() && p.at.Unix() <= h.until.Unix()
		})
	}
	named := slices.Concat(a.Holders, a.Near)
	agrees := a.Verdict == "held" && slices.ContainsFunc(a.Holders, isTrue) || a.Verdict == "nobody" && truth == nil && len(a.Holders) == 0
	switch {
	case a.Verdict == "not-recorded" && len(named) == 0 && len(a.Gaps) > 0:
		return "not recorded", true
	case a.Verdict != "held" && a.Verdict != "nobody":
		return "WRONG form", false
	case slices.ContainsFunc(named, isStranger):
		return "WRONG: names a stranger", false
	case !a.Uncertain && agrees && !slices.ContainsFunc(a.Holders, func(c namedClient) bool { return !isTrue(c) }) && len(a.Near) == 0:
		return a.Verdict, true
	case !a.Uncertain || !agrees && edge > whoHadExact:
		return "WRONG " + a.Verdict, false
	case truth != nil && a.Verdict == "nobody" && edge > clockTick:
		return "WRONG: nobody, for a lease in use", false
	case truth != nil && !slices.ContainsFunc(named, isTrue):
		return "WRONG: uncertain, without the true holder", false
	case edge > 2*whoHadExact && len(a.Bridged) == 0: // in a gap, a row begins with the newest transaction
		return "WRONG: uncertain, far from a begin or an end", false
	case agrees:
		return "uncertain, agrees", true
	case truth == nil && slices.ContainsFunc(a.Holders, inThatSecond):
		return "uncertain, held in another part of that second", true
	}
	return uncertainDisagrees + ": " + a.Verdict, true
}
