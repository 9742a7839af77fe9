package repotest_test

import (
	"go/ast"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestDocumentsNameTestsThatExist: a document that points to a test points to one that is there.
func TestDocumentsNameTestsThatExist(t *testing.T) {
	there := map[string]bool{}
	for _, f := range parseTree(t) {
		for _, d := range f.ast.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && f.test {
				there[fn.Name.Name] = true
			}
		}
	}
	named := regexp.MustCompile("`(Test[A-Z]\\w*)`")
	found := 0
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".md") {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		for _, m := range named.FindAllSubmatch(b, -1) {
			if found++; !there[string(m[1])] {
				t.Errorf("%s names %s, which is not there", path, m[1])
			}
		}
		return nil
	})
	if err != nil || found == 0 {
		t.Fatalf("found %d names of tests: %v", found, err)
	}
}

// TestDocumentsNameFilesThatExist: a Go file that a design document names is in the tree.
func TestDocumentsNameFilesThatExist(t *testing.T) {
	var files []string
	for _, f := range parseTree(t) {
		files = append(files, "/"+filepath.ToSlash(f.fset.Position(f.ast.Package).Filename))
	}
	documents := []string{"CONTRIBUTING.md", "ARCHITECTURE.md"}
	for _, pattern := range []string{"*/DESIGN.md", "*/*/DESIGN.md", "fsm/store/internal/*/DESIGN.md"} {
		found, _ := filepath.Glob(pattern) // the patterns are well-formed
		documents = append(documents, found...)
	}
	if len(documents) < 5 {
		t.Fatalf("found only %v", documents)
	}
	named := regexp.MustCompile("`(?:\\.\\./)*([\\w/]+\\.go)`")
	for _, path := range documents {
		b, err := os.ReadFile(path)
		errtest.Must(t, err)
		for _, m := range named.FindAllStringSubmatch(string(b), -1) {
			if !slices.ContainsFunc(files, func(f string) bool { return strings.HasSuffix(f, "/"+m[1]) }) {
				t.Errorf("%s names %s, which is not there", path, m[1])
			}
		}
	}
}
