// Package randtest gives tests reproducible random numbers. The seed is logged, and can be set with the environment variable LEASEHOLD_SEED.
package randtest

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Seed returns the number in LEASEHOLD_SEED, or a new random seed if that variable is empty. It logs how to repeat the run.
func Seed(tb testing.TB) uint64 {
	tb.Helper()
	seed := rand.Uint64()
	if text := os.Getenv("LEASEHOLD_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			tb.Fatalf("LEASEHOLD_SEED: %v", err)
		}
	}
	tb.Logf("to repeat the random numbers, set LEASEHOLD_SEED=%d", seed)
	return seed
}

// New returns a generator that is seeded by Seed. It is not safe for concurrent use. Call New once in a test or subtest: LEASEHOLD_SEED holds
// only one seed.
func New(tb testing.TB) *rand.Rand {
	tb.Helper()
	return rand.New(rand.NewPCG(Seed(tb), 0))
}
