package repotest_test

import (
	"slices"
	"strings"
	"testing"
)

const programs = module + "/cmd/leasehold/internal/"

// groupImports returns the groups of cmd/leasehold/internal, each with the other groups that it may import. All other packages there are
// shared, and import no group.
func groupImports() map[string][]string {
	return map[string][]string{
		"node": nil, "agent": nil, "router": nil, "archive": nil,
		"ui":      {"archive"},
		"command": {"agent", "router", "archive"},
		"setup":   {"agent", "command"},
		"dev":     {"agent", "archive", "ui", "command"},
	}
}

// importsByPackage returns what each package of the project imports, without its tests.
func importsByPackage(t *testing.T) map[string][]string {
	imports := map[string][]string{}
	for _, f := range parseTree(t) {
		for _, spec := range f.ast.Imports {
			if !f.test {
				imports[module+"/"+f.dir] = append(imports[module+"/"+f.dir], strings.Trim(spec.Path.Value, `"`))
			}
		}
	}
	return imports
}

// folderOf returns the folder of cmd/leasehold/internal that has a package, or "".
func folderOf(path string) string {
	rest, ok := strings.CutPrefix(path, programs)
	if folder, _, _ := strings.Cut(rest, "/"); ok {
		return folder
	}
	return ""
}

func TestProgramsImportOneWay(t *testing.T) {
	groups := groupImports()
	for path, imports := range importsByPackage(t) {
		for _, other := range imports {
			from, to := folderOf(path), folderOf(other)
			if _, isGroup := groups[to]; isGroup && from != "" && from != to && !slices.Contains(groups[from], to) {
				t.Errorf("%s imports %s: move what both need into a shared package", path, other)
			}
		}
	}
}

func TestServicesDependOnNoCommand(t *testing.T) {
	imports, services := importsByPackage(t), 0
	var check func(chain []string, seen map[string]bool)
	check = func(chain []string, seen map[string]bool) {
		for _, other := range imports[chain[len(chain)-1]] {
			switch {
			case seen[other]:
			case strings.HasPrefix(other, "github.com/spf13/") || folderOf(other) == "command":
				t.Errorf("a gRPC service depends on the command line: %s", strings.Join(append(chain, other), " imports "))
			default:
				seen[other] = true
				check(append(chain, other), seen)
			}
		}
	}
	for path := range imports {
		if strings.HasPrefix(path, programs+"node/") || path == module+"/cluster/admin" || path == module+"/cluster/ingest" {
			services++
			check([]string{path}, map[string]bool{})
		}
	}
	if services < 8 {
		t.Errorf("found only %d services", services)
	}
}
