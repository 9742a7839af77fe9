package clustertest

import (
	"os"
	"testing"
	"time"
)

// SoakFor returns how long a test should inject random faults: the duration in the environment variable LEASEHOLD_SOAK. If the
// variable is not set, SoakFor returns the argument short.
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
