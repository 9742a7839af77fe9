package histories

import (
	"runtime/debug"
	"testing"
)

// TestMain lets the garbage collector run less often, which halves the time. Each history makes several stores, and even an almost empty one
// takes whole slabs of memory.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}
