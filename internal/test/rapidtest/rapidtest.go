// Package rapidtest repeats a property test of the library rapid until the random inputs have covered all cases that the test requires.
package rapidtest

import (
	"testing"

	"pgregory.net/rapid"
)

// maxRounds limits the calls of rapid.Check. If one round misses a case half of the time, all rounds miss it once in a thousand million runs.
const maxRounds = 30

// CheckUntil calls rapid.Check, and calls it again while covered returns false, so that bad luck does not fail a test that needs a rare case.
// It returns after maxRounds rounds at the latest; the caller then reports which cases are missing.
func CheckUntil(t *testing.T, covered func() bool, property func(*rapid.T)) {
	t.Helper()
	for range maxRounds {
		rapid.Check(t, property)
		if t.Failed() || covered() {
			return
		}
	}
}

// Counted returns a condition for CheckUntil: each of the cases has a count above zero.
func Counted(counts map[string]int, cases ...string) func() bool {
	return func() bool {
		for _, name := range cases {
			if counts[name] == 0 {
				return false
			}
		}
		return true
	}
}
