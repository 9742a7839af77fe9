package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// building is held during each build. Two builds at the same time would both compile what the later one can take from Go's cache.
var building sync.Mutex

// runBuild runs a command that compiles something.
func runBuild(t *testing.T, what string, build *exec.Cmd) {
	t.Helper()
	building.Lock()
	defer building.Unlock()
	build.Env = append(build.Env, "GOGC=400") // the compiler takes a fifth less time with more memory
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", what, err, out)
	}
}

// skipLongBuild keeps a test out of make test-all if it compiles an earlier release or the packager, which takes most of a minute each.
// make verify and make test-install name these tests, and .ci/run runs both.
func skipLongBuild(t *testing.T) {
	t.Helper()
	if !slowtest.Whole() {
		t.Skip("it compiles a release or the packager: make verify or make test-install runs it, with LEASEHOLD_WHOLE")
	}
}

// formerBinary builds the program as it was at a commit, without cgo.
func formerBinary(t *testing.T, commit string) string {
	t.Helper()
	skipLongBuild(t)
	if err := exec.Command("git", "rev-parse", "--quiet", "--verify", commit+"^{commit}").Run(); err != nil {
		t.Skipf("the repository's history is not there: no commit %s", commit)
	}
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	for _, args := range [][]string{{"git", "-C", "../../..", "archive", "--output", archive, commit}, {"tar", "-xf", archive, "-C", dir}} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("unpack %s: %v\n%s", commit, err, out)
		}
	}
	binary := filepath.Join(dir, "leasehold-"+strings.NewReplacer("/", "-", "~", "-", "^", "-").Replace(commit))
	// With -trimpath, libraries that both versions use are compiled once, and without inlining the rest takes a third less time. Unlike
	// go build, go run also keeps the linked program in the cache.
	build := exec.Command("go", "run", "-trimpath", "-gcflags=./...=-l -dwarf=false", "-exec", "cp", "./cmd/leasehold", binary)
	build.Dir, build.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
	runBuild(t, commit, build)
	return binary
}

// buildPackage makes a Debian package of a program, in a folder.
func buildPackage(t *testing.T, folder, architecture, program, version string) {
	t.Helper()
	skipLongBuild(t)
	build := exec.Command("../../../deploy/package/build", folder, "deb/"+architecture)
	build.Env = append(os.Environ(), "PROGRAM="+program, "VERSION="+version)
	runBuild(t, "a package", build)
}
