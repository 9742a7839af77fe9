// Package alloctest lets a test limit the memory that code allocates.
package alloctest

import (
	"runtime"
	"testing"
)

// Cost is what is allocated for one item, on average.
type Cost struct{ Allocations, Octets float64 }

// Require runs f, which handles so many items, and fails if it costs more than most. It counts all goroutines, so the test must not be parallel.
func Require(t *testing.T, items int, most Cost, f func()) {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	got := Cost{float64(after.Mallocs-before.Mallocs) / float64(items), float64(after.TotalAlloc-before.TotalAlloc) / float64(items)}
	if got.Allocations > most.Allocations || got.Octets > most.Octets {
		t.Errorf("an item costs %+v, want at most %+v", got, most)
	}
}
