package randtest

import "testing"

func TestSeedIsRepeated(t *testing.T) {
	t.Setenv("LEASEHOLD_SEED", "547")
	if got := Seed(t); got != 547 {
		t.Errorf("seed %d, want 547", got)
	}
	if first, second := New(t).Uint64(), New(t).Uint64(); first != second {
		t.Errorf("one seed gave %d and %d", first, second)
	}
}
