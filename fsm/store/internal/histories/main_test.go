package histories

import (
	"runtime/debug"
	"testing"
)

// TestMain lets the garbage collector run less often, which halves the run time of the tests. The tests make much garbage: each history creates several
// stores, and even an almost empty store allocates whole slabs of memory.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}
