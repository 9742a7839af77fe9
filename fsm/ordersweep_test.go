package fsm

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// TestSweepsAndOwnersAtRandom lets several sources report one lease, and begin and end resyncs, in random order. The end of a resync must remove the
// source's report if and only if the source has not repeated it since the resync began. Among the sources that still have the lease, the source with the
// newest transaction must own it.
func TestSweepsAndOwnersAtRandom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		type report struct{ second, statement int }
		has, statements, open := map[string]report{}, map[string]int{}, map[string]bool{}
		s := newStory(t)
		for range rapid.IntRange(1, 25).Draw(t, "steps") {
			source := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "source")
			switch rapid.SampledFrom([]string{"lease", "lease", "begin", "complete"}).Draw(t, "what") {
			case "lease":
				has[source] = report{10 * rapid.IntRange(1, 5).Draw(t, "time"), statements[source]}
				s.say(source, has[source].second, upsert(1))
			case "begin":
				s.begin(s.next(source), false)
				statements[source]++
				open[source] = true
			case "complete":
				if !open[source] {
					continue
				}
				open[source] = false
				s.end(s.next(source))
				s.clock++
				s.tick(100)
				if has[source].statement != statements[source] {
					delete(has, source)
				}
			}
			want := ""
			for _, name := range slices.Sorted(maps.Keys(has)) {
				if has[name].second >= has[want].second {
					want = name
				}
			}
			f := newFSM(t)
			f.ApplyBatch(slices.Clone(s.logs))
			if got, _, _ := strings.Cut(inForce(t, f), " "); got != want {
				t.Fatalf("source %q owns the lease, want %q", got, want)
			}
		}
	})
}

// An end applies to only one client. If another source has given the address to another client, that lease must stay, in any order of the reports.
func TestAnEndLeavesTheLeaseOfAnotherClient(t *testing.T) {
	x, y, end := upsert(1), of(9, upsert(1)), release(1)
	for name, say := range map[string]func(*story){
		"the lease first":    func(s *story) { s.say("b", 55, y); s.say("a", 50, x); s.say("a", 60, end) },
		"the end first":      func(s *story) { s.say("a", 50, x); s.say("a", 60, end); s.say("b", 55, y) },
		"the lease is older": func(s *story) { s.say("b", 55, y); s.say("a", 58, x); s.say("a", 60, end) },
	} {
		s := newStory(t)
		say(s)
		f := everywhere(t, s.logs)
		if got, want := inForce(t, f), fmt.Sprintf("b %x 55", y.Binding.DUID); got != want || len(conflictsOf(f)) > 0 {
			t.Errorf("%s: %q in force, want %q; conflicts %q", name, got, want, conflictsOf(f))
		}
	}
}
