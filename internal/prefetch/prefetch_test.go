package prefetch

import (
	"bytes"
	"testing"
)

// TestNothingChanges fetches every part of some memory, also empty ones, and none.
func TestNothingChanges(t *testing.T) {
	var memory [200]byte
	for i := range memory {
		memory[i] = byte(i)
	}
	before := memory
	allocations := testing.AllocsPerRun(1, func() {
		Octets(nil)
		Value(&memory)
		for from := range len(memory) + 1 {
			for to := from; to <= len(memory); to++ {
				Octets(memory[from:to])
			}
		}
	})
	if allocations > 0 || !bytes.Equal(memory[:], before[:]) {
		t.Errorf("%v allocations, and the memory is %x", allocations, memory)
	}
}
