package growth_test

import (
	"math"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/bench/growth"
)

// TestFit: a linear cost is found although it was measured with noise, and a cost of 0 is left out.
func TestFit(t *testing.T) {
	cost := func(n float64) float64 { return 1e8 + 250*n }
	line := growth.Fit([]growth.Point{{Size: 1e6, Cost: cost(1e6)}, {Size: 2e6}, {Size: 4e6, Cost: 1.01 * cost(4e6)}, {Size: 10e6, Cost: cost(10e6)}})
	for _, n := range []float64{1e6, 4e6, 10e6, 20e6} {
		if got := line.At(n); !(math.Abs(got-cost(n)) <= 0.02*cost(n)) {
			t.Errorf("%g at %g, want %g", got, n, cost(n))
		}
	}
	if got := growth.Fit([]growth.Point{{Size: 1e6}}); got != (growth.Line{}) {
		t.Errorf("without costs: %+v", got)
	}
}
