package clitest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
)

// Program is the import path of the program.
const Program = "github.com/leasehold/leasehold/cmd/leasehold"

// built holds the folder of the leasehold binary, or the error of its build. The tests of a package build the binary only once.
var built struct {
	once sync.Once
	dir  string
	err  error
}

// Main runs the tests of a package, for its TestMain. It isolates the tests, and the programs that they start, from any real node on this
// machine. A command that names no node then asks a closed port, without a certificate or a configuration.
func Main(m *testing.M) {
	for name, value := range map[string]string{cli.ClusterVariable: "127.0.0.1:1", cli.CertificateVariable: "", cli.NodeFileVariable: os.DevNull + "/none"} {
		if err := os.Setenv(name, value); err != nil {
			panic(err)
		}
	}
	code := m.Run()
	if built.dir != "" {
		os.RemoveAll(built.dir)
	}
	os.Exit(code)
}

// ProgramVariable names a program for Binary that is built already, for tests on an emulated machine.
const ProgramVariable = "LEASEHOLD_TEST_PROGRAM"

// Binary returns the path of the program, built as its users build it, without cgo. It skips the test in short runs.
func Binary(t testing.TB) string {
	t.Helper()
	if testing.Short() {
		t.Skip("whole processes are left out of short runs")
	}
	if program := os.Getenv(ProgramVariable); program != "" {
		return program
	}
	built.once.Do(func() {
		if built.dir, built.err = os.MkdirTemp("", "leasehold-test-"); built.err == nil {
			built.err = errors.Join(openSources(), build(filepath.Join(built.dir, "leasehold")))
		}
	})
	if built.err != nil {
		t.Fatal(built.err)
	}
	return filepath.Join(built.dir, "leasehold")
}

// build compiles the leasehold program into a file. It uses go run, which, unlike go build, keeps the linked program in the build cache. So the
// program is linked only once for all test packages.
func build(file string) error {
	cmd := exec.Command("go", "run", "-trimpath", "-exec", "cp", Program, file)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the program: %w\n%s", err, out)
	}
	return nil
}

// openSources reads each source folder of the program, so that go test treats these folders as inputs of the test. The tests do not import the
// program, so go test would otherwise reuse a cached result after the program has changed.
func openSources() error {
	folders, err := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{if .Main}}{{$.Dir}}{{end}}{{end}}", Program).Output()
	if err != nil {
		return fmt.Errorf("list the packages of the program: %w", err)
	}
	for folder := range strings.Lines(string(folders)) {
		if _, err := os.ReadDir(strings.TrimSpace(folder)); err != nil {
			return err
		}
	}
	return nil
}

// Run runs the program to its end, at most for a minute, and returns its exit status and what it printed.
func Run(t testing.TB, args ...string) (status int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	program := Binary(t) // before the timeout begins: on a busy machine the build takes long
	cmd := exec.CommandContext(Deadline(t, time.Minute), program, args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("leasehold %v: %v", args, err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// JSONLines returns the lines that a command prints with --json when it asks a node, sorted.
func JSONLines(t testing.TB, n *localcluster.Node, args ...string) []string {
	t.Helper()
	status, out, errs := Run(t, append(args, "--json", "--cluster", n.GRPC)...)
	if status != 0 {
		t.Fatalf("leasehold %q: status %d\n%s", args, status, errs)
	}
	lines := strings.Split(strings.TrimSpace(out), "\n")
	slices.Sort(lines)
	return slices.DeleteFunc(lines, func(s string) bool { return s == "" })
}
