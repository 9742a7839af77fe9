package repotest_test

import (
	"log"
	"os"
	"testing"
)

// TestMain runs the tests in the root of the repository, so that their messages have paths from there.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
