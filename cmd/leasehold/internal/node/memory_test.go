package node_test

import (
	"runtime"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/node"
)

func TestHeadroomShrinksAsTheHeapGrows(t *testing.T) {
	for _, tc := range []struct {
		live uint64
		want int
	}{{0, 100}, {1 << 20, 100}, {32 << 20, 100}, {64 << 20, 50}, {160 << 20, 20}, {320 << 20, 10}, {10 << 30, 7}} {
		if got := node.HeadroomPercent(tc.live); got != tc.want {
			t.Errorf("%d octets live: %d %%, want %d", tc.live, got, tc.want)
		}
	}
	if runtime.GC(); node.LiveHeap() == 0 {
		t.Error("the runtime does not tell how large the heap is")
	}
}
