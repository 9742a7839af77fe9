package dev

import (
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m) }

// inProcess runs a command line in the test's own process.
func inProcess(t *testing.T, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	return clitest.Execute(t, clitest.Root(Command()), args...)
}
