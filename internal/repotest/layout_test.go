package repotest_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

const module = "github.com/leasehold/leasehold"

// sourceFile is one parsed Go file.
type sourceFile struct {
	path      string // slash-separated, relative to the module's root
	dir       string
	generated bool
	test      bool
	fset      *token.FileSet
	ast       *ast.File
}

// parsedTree is shared, because a dozen tests need it, and none changes it.
var parsedTree = sync.OnceValues(parseFiles)

func parseTree(t *testing.T) []sourceFile {
	t.Helper()
	files, err := parsedTree()
	if err != nil {
		t.Fatalf("parse the tree: %v", err)
	}
	if len(files) < 50 {
		t.Fatalf("found only %d Go files: the walk is broken", len(files))
	}
	return files
}

func parseFiles() (files []sourceFile, err error) {
	err = filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || d.Name() == "tools" || d.Name() == "bin"):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, ".go"):
			return nil
		}
		src, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, path, src, parser.ParseComments)
		if err != nil {
			return err
		}
		slash := filepath.ToSlash(path)
		files = append(files, sourceFile{path: slash, dir: filepath.ToSlash(filepath.Dir(path)), generated: ast.IsGenerated(f),
			test: strings.HasSuffix(path, "_test.go"), fset: fset, ast: f})
		return nil
	})
	return files, err
}

// forbidden tells why a package in dir may not import the package in other, or "".
func forbidden(dir, other string) string {
	in := func(d, room string) bool { return d == room || strings.HasPrefix(d, room+"/") }
	leaf := in(dir, "proto") || dir == "internal/certificate" || dir == "protocol/dhcpv6" || dir == "internal/dhcpv4" || dir == "fsm/binding"
	switch {
	case leaf:
		return "a leaf imports no package of the project"
	case slices.Contains([]string{"fieldtest", "keatest", "storetest"}, filepath.Base(other)) && !strings.HasSuffix(dir, "test"):
		return "only tests reach into the parts of another package"
	case in(dir, storeParts) && in(other, "fsm/store") && !strings.HasSuffix(dir, "test") && !isStoreArrow(filepath.Base(dir), filepath.Base(other)):
		return "in the store, imports go from rules to table and source, from these three to copies, from table to btree, and from all to record"
	case in(dir, nodeParts) && (other == "cluster" || in(other, nodeParts) && !isNodeArrow(filepath.Base(dir), filepath.Base(other))):
		return "the parts of a node import each other only along the arrows of cluster/DESIGN.md, and none imports the Node"
	case in(dir, "cluster") && in(other, "protocol"), in(dir, "fsm") && in(other, "protocol"):
		return "cluster and fsm never import protocol"
	case in(dir, "protocol") && (in(other, "cluster") || in(other, "proto")):
		return "protocol never imports cluster or proto"
	case in(dir, "fsm") && dir != storeParts+"/storetest" && (in(other, "cluster") || in(other, "proto") || in(other, "feed")):
		return "fsm knows neither cluster, proto nor feed"
	case in(dir, "feed") && !strings.HasSuffix(dir, "test") && !in(other, "feed") && !in(other, "proto/ingest") && other != "protocol/dhcpv6" && other != "fsm/binding" && other != "internal/keyfile" &&
		other != "internal/host" && other != "internal/proof" && other != "internal/typed" && !(dir == "feed/upstream" && other == "protocol/requestor"):
		return "feed reaches the cluster only through proto/ingest"
	case in(other, "cmd") && !in(dir, "cmd"):
		return "nothing imports the binary"
	case in(dir, "cluster") && in(other, "feed"):
		return "cluster never imports feed"
	}
	return ""
}

const storeParts = "fsm/store/internal"

// isStoreArrow reports whether one part of the store may import another.
func isStoreArrow(from, to string) bool {
	return to == "record" || slices.Contains(map[string][]string{"rules": {"table", "source", "copies"}, "level14": {"rules", "table", "source"}, "source": {"copies"}, "table": {"btree", "copies"}}[from], to)
}

const nodeParts = "cluster/internal"

// isNodeArrow reports whether one part of a node may import another.
func isNodeArrow(from, to string) bool {
	return to == "routine" || slices.Contains(map[string][]string{
		"storage":     {"raftlogger"},
		"contract":    {"storage"},
		"replica":     {"contract", "storage", "raftlogger"},
		"survey":      {"contract", "replica"},
		"election":    {"contract", "replica"},
		"roster":      {"contract", "replica", "survey", "storage"},
		"clustertime": {"contract", "replica", "survey"},
		"read":        {"contract", "replica", "survey", "documents"},
		"leader":      {"contract", "replica", "survey", "documents", "clustertime"},
		"serving":     {"contract", "replica", "survey", "documents", "clustertime", "read", "storage"},
	}[from], to)
}

// forbiddenOutside tells why a package in dir may not import a package from elsewhere, or "".
func forbiddenOutside(dir, path string) string {
	raft := strings.HasPrefix(path, "github.com/hashicorp/raft")
	rpc := strings.HasPrefix(path, "google.golang.org/grpc")
	switch {
	case strings.HasPrefix(dir, "fsm/") && raft:
		return "only package fsm itself sees raft"
	case strings.HasPrefix(dir, "protocol") && (raft || rpc):
		return "protocol never imports raft or grpc"
	case strings.HasPrefix(dir, "fsm") && rpc:
		return "fsm never imports grpc"
	}
	return ""
}

func TestImportsGoOneWay(t *testing.T) {
	for _, f := range parseTree(t) {
		for _, spec := range f.ast.Imports {
			path := strings.Trim(spec.Path.Value, `"`)
			why := ""
			if other, ours := strings.CutPrefix(path, module+"/"); ours {
				if other != f.dir && !f.test {
					why = forbidden(f.dir, other)
				}
			} else {
				why = forbiddenOutside(f.dir, path)
			}
			if why != "" {
				t.Errorf("%s imports %s: %s", f.fset.Position(spec.Pos()), path, why)
			}
		}
	}
}

func TestImportRulesCanFail(t *testing.T) {
	for _, tc := range [][2]string{
		{"protocol/bulk", "cluster"}, {"cluster/ingest", "protocol/dhcpv6"}, {"fsm/store", "protocol/leasequery"}, {"fsm/binding", "fsm/store"},
		{"feed/kea", "cluster"}, {"feed/kea", "protocol/requestor"}, {"feed/upstream", "protocol/bulk"}, {"protocol/bulk", "proto/admin/v1"}, {"cluster", "cmd/leasehold/internal/config"}, {"proto/admin/v1", "fsm/binding"},
		{"feed/feedtest", "cmd/leasehold/internal/config"}, {keaInternal + "push", keaInternal + "keatest"}, {"fsm", "internal/test/fieldtest"},
		{storeParts + "/rules", storeParts + "/btree"}, {storeParts + "/source", storeParts + "/table"}, {storeParts + "/table", storeParts + "/source"},
		{nodeParts + "/serving", "cluster"}, {nodeParts + "/replica", nodeParts + "/leader"}, {nodeParts + "/read", nodeParts + "/serving"},
	} {
		if forbidden(tc[0], tc[1]) == "" {
			t.Errorf("%s may import %s", tc[0], tc[1])
		}
	}
	if forbiddenOutside("fsm/store", "github.com/hashicorp/raft") == "" || forbiddenOutside("protocol/bulk", "google.golang.org/grpc/codes") == "" {
		t.Error("raft in fsm/store or grpc in protocol is allowed")
	}
}

func TestNoDrawers(t *testing.T) {
	drawers := []string{"util", "utils", "common", "helpers", "types", "misc", "base", "manager", "pkg"}
	for _, f := range parseTree(t) {
		for part := range strings.SplitSeq(f.dir, "/") {
			if slices.Contains(drawers, part) {
				t.Errorf("%s is in a drawer, not a room", f.path)
			}
		}
	}
}

// TestRootHasOnlyKnownFiles asks git, because people keep files of their own in a checkout.
func TestRootHasOnlyKnownFiles(t *testing.T) {
	if _, err := os.Stat(".git"); err != nil {
		t.Skip("this copy of the source has no history")
	}
	tracked, err := exec.Command("git", "ls-files", "-z", ":(glob)*").Output()
	errtest.Must(t, err)
	got := strings.Split(strings.TrimSuffix(string(tracked), "\x00"), "\x00")
	want := []string{".gitignore", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "LICENSE", "Makefile", "README.md", "go.mod", "go.sum"}
	if !slices.Equal(got, want) {
		t.Errorf("the root has the files %q, want %q", got, want)
	}
}

func TestStateMachineReadsNoClock(t *testing.T) {
	for _, f := range parseTree(t) {
		if f.test || f.dir == storeParts+"/storetest" || (f.dir != "fsm" && !strings.HasPrefix(f.dir, "fsm/")) {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok {
				if id, ok := s.X.(*ast.Ident); ok && (id.Name == "time" && slices.Contains([]string{"Now", "Since", "Until", "After", "Tick", "NewTimer", "NewTicker"}, s.Sel.Name) || id.Name == "rand") {
					t.Errorf("%s: %s.%s in the state machine", f.fset.Position(n.Pos()), id.Name, s.Sel.Name)
				}
			}
			return true
		})
	}
}

// TestLevelsAreAskedByName checks that no code outside tests compares a level with fsm.MaxLevel. Code must ask fsm.SwitchesAt what a format level allows.
// A comparison with the floor, the oldest supported level, is allowed because it does not select a rule.
func TestLevelsAreAskedByName(t *testing.T) {
	isLevel := func(e ast.Expr) bool {
		s, ok := e.(*ast.SelectorExpr)
		return ok && isSelector(s, "fsm", "MaxLevel")
	}
	for _, f := range parseTree(t) {
		for n := range ast.Preorder(f.ast) {
			if b, ok := n.(*ast.BinaryExpr); ok && !f.test && b.Op != token.SUB && (isLevel(b.X) || isLevel(b.Y)) {
				t.Errorf("%s compares the number of a format level", f.fset.Position(b.Pos()))
			}
		}
	}
}

// isSelector reports whether n is pkg.name, for one of the names.
func isSelector(n ast.Node, pkg string, names ...string) bool {
	s, ok := n.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	id, ok := s.X.(*ast.Ident)
	return ok && id.Name == pkg && slices.Contains(names, s.Sel.Name)
}

// isTimeWait reports whether n is <-time.After(d), <-time.Tick(d) or <-time.NewTimer(d).C.
func isTimeWait(n ast.Node) bool {
	receive, ok := n.(*ast.UnaryExpr)
	if !ok || receive.Op != token.ARROW {
		return false
	}
	channel := receive.X
	if field, ok := channel.(*ast.SelectorExpr); ok {
		channel = field.X
	}
	call, ok := channel.(*ast.CallExpr)
	return ok && isSelector(call.Fun, "time", "After", "Tick", "NewTimer")
}

// usesSynctest reports whether a declaration calls synctest.Test or synctest.Wait, and so runs in fake time.
func usesSynctest(d ast.Decl) bool {
	for n := range ast.Preorder(d) {
		if isSelector(n, "synctest", "Test", "Wait") {
			return true
		}
	}
	return false
}

// sleeps returns the lines that call time.Sleep, and the lines that wait for real time without a comment on that line or the line above.
// A timer in a select with other cases is a timeout or a polling interval, and needs no comment.
func sleeps(fset *token.FileSet, file *ast.File) (lines []int) {
	commented := map[int]bool{}
	for _, group := range file.Comments {
		commented[fset.Position(group.End()).Line] = true
	}
	for _, d := range file.Decls {
		fakeTime := usesSynctest(d)
		cases := map[int]bool{} // the lines of select cases
		for n := range ast.Preorder(d) {
			line := fset.Position(n.Pos()).Line
			if s, ok := n.(*ast.SelectStmt); ok && len(s.Body.List) > 1 {
				for _, c := range s.Body.List {
					cases[fset.Position(c.Pos()).Line] = true
				}
			}
			if isSelector(n, "time", "Sleep") || isTimeWait(n) && !fakeTime && !cases[line] && !commented[line] && !commented[line-1] {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

func TestNoSleepsInTests(t *testing.T) {
	for _, f := range parseTree(t) {
		if !f.test && f.dir != keaInternal+"keatest" && f.dir != storeParts+"/storetest" {
			continue
		}
		for _, line := range sleeps(f.fset, f.ast) {
			t.Errorf("%s:%d: wait for a condition, or use <-time.After with a comment that says why time must pass", f.path, line)
		}
	}
}

func TestSleepRuleCanFail(t *testing.T) {
	for body, want := range map[string]int{
		"time.Sleep(d) // a reason":                          1,
		"<-time.After(d)":                                    1,
		"<-time.NewTimer(d).C":                               1,
		"select {\ncase <-time.After(d):\n}":                 1,
		"select {\ncase <-a:\n<-time.After(d)\ncase <-b:\n}": 1,
		"<-time.After(d) // a reason":                        0,
		"// a reason\n<-time.After(d)":                       0,
		"select {\ncase <-a:\ncase <-time.After(d):\n}":      0,
		"synctest.Test(t, func(*T) { <-time.After(d) })":     0,
	} {
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, "x_test.go", "package x\nfunc f() {\n"+body+"\n}\n", parser.ParseComments)
		errtest.Must(t, err)
		if got := sleeps(fset, file); len(got) != want {
			t.Errorf("%q: found lines %v, want %d of them", body, got, want)
		}
	}
}

func TestEveryExportedNameIsDocumented(t *testing.T) {
	documented := map[string]bool{}
	for _, f := range parseTree(t) {
		if f.generated || f.test {
			continue
		}
		if f.ast.Doc != nil {
			documented[f.dir] = true
		} else if _, known := documented[f.dir]; !known {
			documented[f.dir] = false
		}
		for _, d := range f.ast.Decls {
			for _, name := range undocumented(d) {
				t.Errorf("%s: %s has no comment", f.fset.Position(d.Pos()), name)
			}
		}
	}
	for dir, ok := range documented {
		if !ok {
			t.Errorf("package in %s has no package comment", dir)
		}
	}
}

// undocumented lists the exported names of a declaration that have no comment.
func undocumented(d ast.Decl) []string {
	switch d := d.(type) {
	case *ast.FuncDecl:
		if d.Name.IsExported() && d.Doc == nil && exportedReceiver(d) {
			return []string{d.Name.Name}
		}
	case *ast.GenDecl:
		var out []string
		for _, s := range d.Specs {
			switch s := s.(type) {
			case *ast.TypeSpec:
				if s.Name.IsExported() && s.Doc == nil && d.Doc == nil {
					out = append(out, s.Name.Name)
				}
			case *ast.ValueSpec:
				for _, n := range s.Names {
					if n.IsExported() && s.Doc == nil && s.Comment == nil && d.Doc == nil {
						out = append(out, n.Name)
					}
				}
			}
		}
		return out
	}
	return nil
}

func exportedReceiver(f *ast.FuncDecl) bool {
	if f.Recv == nil {
		return true
	}
	typ := f.Recv.List[0].Type
	if p, ok := typ.(*ast.StarExpr); ok {
		typ = p.X
	}
	if g, ok := typ.(*ast.IndexExpr); ok {
		typ = g.X
	}
	id, ok := typ.(*ast.Ident)
	return ok && id.IsExported()
}
