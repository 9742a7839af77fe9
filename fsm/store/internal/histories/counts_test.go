package histories

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestCounts plays the same histories at both format levels, and counts for each fault how many histories have it. The seeds are fixed, because with
// random seeds the counts would vary from run to run.
func TestCounts(t *testing.T) {
	slowtest.Skip(t)
	var results table
	all := tally{}
	for _, g := range chosenGroups(t) {
		results.addHead(g.name)
		sum := tally{}
		for _, m := range chosenMixes(t) {
			counts := tally{}
			for _, v := range playMix(t, g, m) {
				counts.add(v)
				sum.add(v)
				all.add(v)
			}
			results.addCounts(fmt.Sprint(m.number, " ", m.name), counts)
			checkMix(t, g, m, counts)
		}
		results.addSum("sum", sum)
		if g.name == basicGroup {
			checkGains(t, g.name, sum)
		}
	}
	if *groupFlag == "" {
		results.addSum("all groups", all)
		checkGains(t, "all groups", all)
	}
	t.Logf("histories with each fault, at level %d/%d:", oldLevel, newLevel)
	errtest.Must(t, results.print(t.Output()))
}

func playMix(t *testing.T, g group, m mix) []verdicts {
	count := slowtest.Size[uint64](35, 700)
	if g.name == basicGroup {
		count = slowtest.Size[uint64](210, 2100)
	}
	listed, steps := listedFault(t), g.stepsOf(m)
	var all []verdicts
	for _, seed := range seeds(100_000, count) {
		h := draw(seed, g.kindOf(seed), steps)
		events := deliver(h.log)
		v := play(h.kind, events, drawRestart(seed, events), transcriptFor(t, flagsOf(g, m, seed), h.kind))
		if v.isOnlyNew(listed) {
			fmt.Fprintf(t.Output(), "%s: %s (%v)\n", listed, flagsOf(g, m, seed), h.kind)
		}
		all = append(all, v)
	}
	return all
}

// checkMix fails the test if the new level has a fault that is forbidden in every history of the mix m.
func checkMix(t *testing.T, g group, m mix, counts tally) {
	t.Helper()
	forbidden := []fault{badSnapshot, badRestart}
	if m.isCalm {
		forbidden = append(forbidden, ended, wrongClient, wrongPort)
	}
	for _, f := range forbidden {
		if n := counts[f].new; n > 0 {
			t.Errorf("%s, %s: level %d has the fault %q in %d histories, want none", g.name, m.name, newLevel, f, n)
		}
	}
}

// checkGains checks that the new level is better than the old one: it ends far fewer leases that are in use, and gives no more needless warnings. The gain
// shows only in the sum of all mixes, so the check is skipped with -mix or -show.
func checkGains(t *testing.T, name string, sum tally) {
	t.Helper()
	if *mixFlag != "" || *showFlag {
		return
	}
	if c := sum[ended]; c.new*5 > c.old {
		t.Errorf("%s: level %d ends %d leases in use, want at most a fifth of the %d of level %d", name, newLevel, c.new, c.old, oldLevel)
	}
	if c := sum[alarm]; c.new > c.old {
		t.Errorf("%s: level %d gives %d needless warnings, want at most the %d of level %d", name, newLevel, c.new, c.old, oldLevel)
	}
}
