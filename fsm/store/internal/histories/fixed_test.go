package histories

import (
	"slices"
	"testing"

	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// fixedHistory is a scripted history whose right outcome is known. The syntax of the script is described at the function "follow".
type fixedHistory struct {
	name   string
	kinds  []kind
	script string
	want   []answer // the last answer must be one of these
}

func fixedHistories() []fixedHistory {
	keaPairs6 := []kind{{pair, kea2, ipv6}, {pair, kea3, ipv6}}
	keaPairs4 := []kind{{pair, kea2, ipv4}, {pair, kea3, ipv4}}
	restorable := append(slices.Clone(keaPairs6), kind{pair, dhcpd, ipv4})
	const (
		restoreUnseen     = "agent a, agent b, restore-both a, agent a, agent b, wait"
		beginsMaintenance = "grant a11, server b, agent b, maintenance b, "
		returnsBehind     = "behind b, agent b, agent b, clock b, agent b, server b, wait"
	)
	return []fixedHistory{{
		name:   "a release while the standby restarts is no split",
		kinds:  keaKinds(pair),
		script: "grant a11, server b, release a1, server b, wait, grant a22, wait, release a2, wait",
		want:   []answer{{}},
	}, {
		name:   "the decline of a second client does not free the address of the first",
		kinds:  keaPairs4,
		script: "cut a, agent b, grant a11, grant b22, named-decline b2, cut a, agent b, wait",
		want:   []answer{{client: 1, port: 1}, {isSilent: true}},
	}, {
		name:   "a unicast renewal does not bring a restored port back",
		kinds:  []kind{{single, kea2, ipv4}},
		script: "grant a11, backup a, grant a12, agent a, restore a, agent a, unicast a1, wait",
		want:   []answer{{client: 1, port: 2}},
	}, {
		name:   "a restore of both servers does not undo a move",
		kinds:  restorable,
		script: "grant a11, backup a, grant a11, grant a12, " + restoreUnseen,
		want:   []answer{{client: 1, port: 2}},
	}, {
		name:   "a restore of both servers does not bring the former client back",
		kinds:  restorable,
		script: "grant a11, backup a, grant a11, release a1, grant a22, " + restoreUnseen,
		want:   []answer{{client: 2, port: 2}},
	}, {
		name:   "a server that returns with a late clock does not undo a move",
		kinds:  keaPairs6,
		script: beginsMaintenance + "grant a12, " + returnsBehind,
		want:   []answer{{client: 1, port: 2}},
	}, {
		name:   "a server that returns with a late clock does not bring the former client back",
		kinds:  keaPairs6,
		script: beginsMaintenance + "release a1, grant a22, " + returnsBehind,
		want:   []answer{{client: 2, port: 2}},
	}}
}

// TestFixedHistories plays each scripted history with several seeds. At the new level, the store must never cut a customer off or warn needlessly, and its
// last answer must be one of the wanted answers.
func TestFixedHistories(t *testing.T) {
	slowtest.Skip(t)
	for _, h := range fixedHistories() {
		for _, k := range h.kinds {
			t.Run(h.name+"/"+k.String(), func(t *testing.T) {
				for _, seed := range seeds(0, 20) {
					events := deliver(follow(seed, k, h.script))
					v := play(k, events, drawRestart(seed, events), transcriptFor(t, "seed", seed))
					checkOutcome(t, seed, v.new, h.want)
				}
			})
		}
	}
}

func checkOutcome(t *testing.T, seed uint64, v verdict, want []answer) {
	t.Helper()
	for _, f := range []fault{ended, wrongClient, wrongPort, denied, alarm, badSnapshot, badRestart} {
		if v.faults[f] {
			t.Fatalf("-first %d: level %d has the fault %q", seed, newLevel, f)
		}
	}
	got := v.answer
	if got.client != 0 {
		// Ignore the doubt about free addresses. That doubt is correct after a restore, and does not affect an answer that has a lease.
		got.doubtsAll = false
	}
	if !slices.Contains(want, got) {
		t.Fatalf("-first %d: level %d ends with %q, want one of %q", seed, newLevel, got, want)
	}
}
