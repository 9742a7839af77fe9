// Package errtest provides Must, which fails a test immediately on an unexpected error.
package errtest

// TB is the part of testing.TB that Must needs. A *rapid.T has it too.
type TB interface {
	Helper()
	Fatal(args ...any)
}

// Must fails the test and stops it if err is not nil. Call it only on the test's own goroutine.
func Must(t TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}
