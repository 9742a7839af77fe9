package clitest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// Repository returns the module's root folder, which holds docs and deploy. It is the nearest folder with a go.mod above the test.
func Repository(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	errtest.Must(t, err)
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		above := filepath.Dir(dir)
		if above == dir {
			t.Fatal("no go.mod above the test's folder")
		}
		dir = above
	}
}

// CodeBlocks returns the fenced blocks of a page below docs that are marked with a language, in order. Tests run the
// commands in them.
func CodeBlocks(t testing.TB, page, language string) []string {
	t.Helper()
	var out []string
	rest := ReadPages(t, page)
	for {
		_, after, found := strings.Cut(rest, "\n```"+language+"\n")
		if !found {
			return out
		}
		block, next, closed := strings.Cut(after, "\n```")
		if !closed {
			t.Fatalf("%s: a block is not closed", page)
		}
		out, rest = append(out, block+"\n"), next
	}
}

// ReadExample returns the text of a file below deploy/examples.
func ReadExample(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(Repository(t), "deploy/examples", name))
	errtest.Must(t, err)
	return string(text)
}

// ReadPages returns the text of pages below docs, one after the other.
func ReadPages(t testing.TB, pages ...string) string {
	t.Helper()
	var all strings.Builder
	for _, page := range pages {
		text, err := os.ReadFile(filepath.Join(Repository(t), "docs", page))
		errtest.Must(t, err)
		all.Write(text)
	}
	return all.String()
}
