package notready

import (
	"slices"
	"testing"
)

func TestKindsAreTheReleasedOnes(t *testing.T) {
	for text, kind := range map[string]Kind{
		"diverged": Diverged, "draining": Draining, "restoring": Restoring, "stopping": Stopping, "removed": Removed, "joining": Joining,
		"isolated": Isolated, "waiting": Waiting, "no leader": NoLeader, "replaying": Replaying, "stale": Stale,
	} {
		if reason := kind.Reason("a: b"); reason != text+": a: b" || KindOf(reason) != kind {
			t.Errorf("%s: reason %q, of kind %q", text, reason, KindOf(reason))
		}
	}
}

func TestHasIgnoresExplanations(t *testing.T) {
	reasons := []string{"joining: this node was removed: long ago", "no leader: x"}
	if Has(reasons, Removed, Stale) || !Has(reasons, Removed, NoLeader) || Has(nil, Removed) {
		t.Errorf("wrong kinds found in %q", reasons)
	}
}

func TestLines(t *testing.T) {
	for line, reasons := range map[string][]string{
		"ready":                            nil,
		"not ready: stale: x":              {"stale: x"},
		"not ready: draining: x; stale: y": {"draining: x", "stale: y"},
	} {
		if got, ok := ParseLine(line); Line(reasons) != line || !ok || !slices.Equal(got, reasons) {
			t.Errorf("%q: written as %q, parsed as %q, %v", line, Line(reasons), got, ok)
		}
	}
	if got := Line([]string{"diverged: a\nb"}); got != "not ready: diverged: a b" {
		t.Errorf("a reason of two lines gives %q", got)
	}
	for _, other := range []string{"", "not ready", "ready now", "<html>"} {
		if _, ok := ParseLine(other); ok {
			t.Errorf("%q is accepted", other)
		}
	}
}
