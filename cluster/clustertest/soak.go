package clustertest

import (
	"os"
	"strconv"
	"testing"
	"time"
)

// SoakFor returns how long a test should inject random faults: the duration in the environment variable LEASEHOLD_SOAK, or short
// if the variable is not set.
func SoakFor(tb testing.TB, short time.Duration) time.Duration {
	tb.Helper()
	s := os.Getenv("LEASEHOLD_SOAK")
	if s == "" {
		return short
	}
	d, err := time.ParseDuration(s)
	if err != nil {
		tb.Fatalf("LEASEHOLD_SOAK: %v", err)
	}
	return d
}

// Seed returns the seed for random faults: the environment variable LEASEHOLD_SEED, or else the current time. It logs the seed,
// so that a failed run can be repeated.
func Seed(tb testing.TB) uint64 {
	tb.Helper()
	seed := uint64(time.Now().UnixNano())
	if s := os.Getenv("LEASEHOLD_SEED"); s != "" {
		var err error
		if seed, err = strconv.ParseUint(s, 10, 64); err != nil {
			tb.Fatalf("LEASEHOLD_SEED: %v", err)
		}
	}
	tb.Logf("seed %d", seed)
	return seed
}
