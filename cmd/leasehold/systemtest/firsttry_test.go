package systemtest

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// startedProgram is a program that a test has started, and what it prints.
type startedProgram struct {
	t     *testing.T
	cmd   *exec.Cmd
	lines *bufio.Scanner
	said  strings.Builder
}

// start starts the built program on this machine.
func (m *machine) start(args ...string) *startedProgram {
	m.t.Helper()
	p := &startedProgram{t: m.t, cmd: m.command(args...)}
	out, err := p.cmd.StdoutPipe()
	errtest.Must(m.t, err)
	p.cmd.Stderr = p.cmd.Stdout
	p.lines = bufio.NewScanner(io.TeeReader(out, &p.said))
	p.cmd.Cancel = func() error { return p.cmd.Process.Signal(syscall.SIGINT) } // with what it has started
	p.cmd.WaitDelay = time.Minute
	errtest.Must(m.t, p.cmd.Start())
	m.t.Cleanup(func() { _ = p.cmd.Wait() }) // after a failure; else it has ended
	return p
}

// await reads what the program prints up to a line that has a text, and gives that line.
func (p *startedProgram) await(text string) string {
	p.t.Helper()
	for p.lines.Scan() {
		if strings.Contains(p.lines.Text(), text) {
			return p.lines.Text()
		}
	}
	p.t.Fatalf("it ended, or a minute was over, before it said %q\n%s", text, p.said.String())
	return ""
}

// interrupt ends the program as a terminal does, and gives its exit status.
func (p *startedProgram) interrupt() int {
	p.t.Helper()
	errtest.Must(p.t, p.cmd.Process.Signal(syscall.SIGINT))
	for p.lines.Scan() {
	}
	if err := p.cmd.Wait(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		p.t.Fatal(err)
	}
	return p.cmd.ProcessState.ExitCode()
}

// TestServerFindsItsConfiguration: a node starts without a word where its configuration is at the usual place, and so do the commands that
// ask it, and those about its files.
func TestServerFindsItsConfiguration(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	status, _, said := m.run("server")
	if status != 1 || !strings.Contains(said, m.path("leasehold.yaml")+": no such file") || !strings.Contains(said, "leasehold dev") {
		t.Errorf("without a configuration: status %d, %s", status, said)
	}
	c, err := localcluster.New(localcluster.Config{Dir: m.dir, Nodes: 1}) // for a configuration with ports that nobody else takes
	errtest.Must(t, err)
	defer func() { errtest.Must(t, c.Close()) }()
	errtest.Must(t, os.Rename(c.Nodes[0].Config, m.path("leasehold.yaml")))
	node := m.start("server")
	node.await("node is ready")
	if status, out, said := m.run("status"); status != 0 || !strings.Contains(out, "node1") {
		t.Errorf("status %d\n%s%s", status, out, said)
	}
	if status := node.interrupt(); status != 0 {
		t.Errorf("the node: status %d\n%s", status, node.said.String())
	}
	if status, out, said := m.run("recover", "inspect"); status != 0 || !strings.Contains(out, "of cluster") {
		t.Errorf("recover inspect: status %d\n%s%s", status, out, said)
	}
}

// TestDevNeedsNothing: a cluster to try is there without a word, and the commands that it prints work as they are: from another terminal, in
// the folder that it was called in. It leaves nothing behind.
func TestDevNeedsNothing(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	dev := m.start("dev", "--sample")
	dev.await("In another terminal:")
	var commands []string
	for dev.lines.Scan() && dev.lines.Text() != "" {
		commands = append(commands, strings.TrimSpace(dev.lines.Text()))
	}
	dev.await("removes " + m.dir)
	last := len(commands) - 1
	if last < 2 || !strings.Contains(commands[last], " watch") {
		t.Fatalf("commands: %q", commands)
	}
	watched := filepath.Join(t.TempDir(), "watched")
	commands[last] += " 2>" + watched + " &\nuntil grep following " + watched + "; do sleep 0.05; done; kill $!; wait $!" // it would go on for ever
	shell := exec.CommandContext(clitest.Deadline(t, time.Minute), "sh", "-ec", strings.Join(commands, "\n"))
	shell.Env = m.vars
	shell.WaitDelay = time.Second
	out, err := shell.CombinedOutput()
	if err != nil || strings.Count(string(out), "\nnode") != 3 || !strings.Contains(string(out), "\nclient ") || !strings.Contains(string(out), "leasehold: following ") {
		t.Errorf("%q\n%v\n%s", commands, err, out)
	}
	if status := dev.interrupt(); status != 0 {
		t.Errorf("status %d\n%s", status, dev.said.String())
	}
	requireEmpty(t, m.dir)
}

// TestDevTellsWhichNodeEnded: with the command that starts it again.
func TestDevTellsWhichNodeEnded(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	dev := m.start("dev", "--nodes", "1")
	pid, err := strconv.Atoi(strings.Fields(dev.await("  node1  pid "))[2])
	errtest.Must(t, err)
	dev.await("Ctrl-C stops")
	errtest.Must(t, syscall.Kill(pid, syscall.SIGTERM)) // a process of dev's, which this test began
	_, command, _ := strings.Cut(dev.await("node1 ended"), "in another terminal: ")
	again := m.start(strings.Fields(command)[1:]...)
	again.await("node is ready")
	if status := again.interrupt(); status != 0 {
		t.Errorf("%s: status %d\n%s", command, status, again.said.String())
	}
	if status := dev.interrupt(); status != 0 {
		t.Errorf("status %d\n%s", status, dev.said.String())
	}
}

// TestDevKeepsFilesThatAreNotItsOwn: in the folder for the cluster somebody may have the files of a Kea.
func TestDevKeepsFilesThatAreNotItsOwn(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	files := []string{"mine/kea-leases6.csv", "mine/kea.conf"}
	for _, name := range files {
		m.write(name, "mine")
	}
	dev := m.start("dev", "--sample", "--nodes", "1", "--data-dir", m.path("mine"))
	dev.await("Ctrl-C stops")
	if status := dev.interrupt(); status != 0 {
		t.Errorf("status %d\n%s", status, dev.said.String())
	}
	for _, name := range files {
		if b, err := os.ReadFile(m.path(name)); err != nil || string(b) != "mine" {
			t.Errorf("%s: %v, and now it begins with %.40q", name, err, b)
		}
	}
	if left, err := filepath.Glob(m.path("leasehold-*")); err != nil || len(left) > 0 {
		t.Errorf("left behind: %q, %v", left, err)
	}
}

// TestDemoNeedsNothing: the demonstration has its data in it, and wants nothing of the folder that it is called in.
func TestDemoNeedsNothing(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	errtest.Must(t, os.Chmod(m.here, 0o500))
	demo := m.start("demo")
	demo.await(" of a real Kea are committed")
	if status := demo.interrupt(); status != 1 || !strings.Contains(demo.said.String(), "interrupted; the nodes are stopped") {
		t.Errorf("status %d\n%s", status, demo.said.String())
	}
	requireEmpty(t, m.here)
	requireEmpty(t, m.dir)
}

func requireEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || len(left) > 0 {
		t.Errorf("left behind: %q, %v", left, err)
	}
}
