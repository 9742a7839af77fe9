package repotest_test

import (
	"go/ast"
	"path"
	"slices"
	"strings"
	"testing"
)

const keaInternal = "feed/kea/internal/"

// inputHeadings are the headings of the package comment of every input of feed/kea. The first one marks a package as an input.
var inputHeadings = []string{"# What it needs", "# What it sees", "# What it misses", "# What it proves"}

// TestKeaInputsDoNotKnowEachOther: only package kea, which wires the inputs together, imports one. So no input can reach another, not even through
// a third package.
func TestKeaInputsDoNotKnowEachOther(t *testing.T) {
	files, inputs := parseTree(t), map[string]bool{}
	for _, f := range files {
		doc := f.ast.Doc.Text()
		if !strings.HasPrefix(f.dir, keaInternal) || !strings.Contains(doc, inputHeadings[0]) {
			continue
		}
		inputs[f.dir] = true
		for _, heading := range inputHeadings {
			if !strings.Contains(doc, heading+"\n") {
				t.Errorf("%s lacks the heading %q", f.path, heading)
			}
		}
	}
	for _, name := range []string{"database", "leasefile", "pages", "push"} {
		if !inputs[keaInternal+name] {
			t.Errorf("the comment of package %s does not mark it as an input", name)
		}
	}
	for _, f := range files {
		for _, spec := range f.ast.Imports {
			other := strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), module+"/")
			if inputs[other] && !f.test && f.dir != "feed/kea" && f.dir != keaInternal+"keatest" {
				t.Errorf("%s imports the input %s: put what they share into package input or keastate", f.fset.Position(spec.Pos()), path.Base(other))
			}
		}
	}
}

func TestKeaMergeDoesNoIO(t *testing.T) {
	allowed := []string{"cmp", "iter", "net/netip", "slices", "time", module + "/" + keaInternal + "input", module + "/" + keaInternal + "record"}
	for _, f := range parseTree(t) {
		if f.test || f.dir != keaInternal+"merge" {
			continue
		}
		for _, spec := range f.ast.Imports {
			if !slices.Contains(allowed, strings.Trim(spec.Path.Value, `"`)) {
				t.Errorf("%s imports %s: the merge does no I/O", f.fset.Position(spec.Pos()), spec.Path.Value)
			}
		}
		for n := range ast.Preorder(f.ast) {
			if isSelector(n, "time", "Now", "Since", "Until", "After", "AfterFunc", "Sleep", "Tick", "NewTimer", "NewTicker") {
				t.Errorf("%s: the merge reads no clock", f.fset.Position(n.Pos()))
			}
		}
	}
}
