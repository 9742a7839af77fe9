package systemtest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// machine is a computer as the program sees it: a home, and a place for the node's configuration. Nothing of the real one is left.
type machine struct {
	t    *testing.T
	dir  string // home, temporary files and configuration
	here string // where commands are typed
	vars []string
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	m := &machine{t: t, dir: t.TempDir(), here: t.TempDir()}
	m.vars = []string{"HOME=" + m.dir, cli.NodeFileVariable + "=" + m.path("leasehold.yaml"), "TMPDIR=" + m.dir, "PATH=" + os.Getenv("PATH")}
	return m
}

func (m *machine) path(name string) string { return filepath.Join(m.dir, name) }

func (m *machine) write(name, text string) {
	m.t.Helper()
	errtest.Must(m.t, errors.Join(os.MkdirAll(filepath.Dir(m.path(name)), 0o700), os.WriteFile(m.path(name), []byte(text), 0o600)))
}

// command is the built program on this machine.
func (m *machine) command(args ...string) *exec.Cmd {
	m.t.Helper()
	program := clitest.Binary(m.t) // first: on a busy machine it takes its time to build
	cmd := exec.CommandContext(clitest.Deadline(m.t, 10*time.Minute), program, args...)
	cmd.Env, cmd.Dir = m.vars, m.here
	return cmd
}

// run runs the built program on this machine to its end.
func (m *machine) run(args ...string) (status int, stdout, stderr string) {
	m.t.Helper()
	var out, said bytes.Buffer
	cmd := m.command(args...)
	cmd.Stdout, cmd.Stderr = &out, &said
	if err := cmd.Run(); cmd.ProcessState == nil {
		m.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), said.String()
}

// TestWhichNodesAreAsked: the command line counts before the environment, that before the user's file, and that before the node's. Each
// names a node of its own here.
func TestWhichNodesAreAsked(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	at := map[string]string{}
	for _, name := range []string{"flag", "environment", "client", "node"} {
		at[name] = (&clitest.StatusServer{Leader: "node-of-" + name}).Start(t)
	}
	_, port, _ := strings.Cut(at["node"], ":")
	m.write("leasehold.yaml", "grpc: {listen: \"0.0.0.0:"+port+"\"}\nbulk: not a mapping\n") // asked at loopback; the rest is the node's affair
	asked := func(want string, args ...string) {
		t.Helper()
		status, out, said := m.run(append(args, "status")...)
		if status != 0 || !strings.Contains(out, "node-of-"+want) {
			t.Errorf("status %d, want the node of the %s\n%s%s", status, want, out, said)
		}
	}
	asked("node")
	m.write(".config/leasehold/client.yaml", fmt.Sprintf("cluster: [%q]\n", at["client"]))
	asked("client")
	m.write("xdg/leasehold/client.yaml", fmt.Sprintf("cluster: [%q]\n", at["environment"]))
	m.vars = append(m.vars, "XDG_CONFIG_HOME="+m.path("xdg"))
	asked("environment")
	m.write("xdg/leasehold/client.yaml", "cluster: []\n")
	if status, _, said := m.run("status"); status != 1 || !strings.Contains(said, "client.yaml: line 1: cluster: is empty") {
		t.Errorf("a client file that names nobody: status %d, %s", status, said)
	}
	m.vars = append(m.vars, cli.ClusterVariable+"="+at["environment"])
	asked("environment")
	asked("flag", "--cluster", at["flag"])
	m.vars = append(m.vars, cli.ClusterVariable+"=node1:0")
	if status, _, said := m.run("status"); status != 1 || !strings.Contains(said, cli.ClusterVariable+`: "node1:0"`) {
		t.Errorf("a variable that names nobody: status %d, %s", status, said)
	}
}

// TestUnansweredCommandSaysWhomItAsked: who is told that nobody answers is told who was asked, who said so, and how to ask another.
func TestUnansweredCommandSaysWhomItAsked(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	requireSaid := func(args []string, want ...string) {
		t.Helper()
		status, out, said := m.run(args...)
		if status != 1 || out != "" || slices.ContainsFunc(append(want, "connection refused", "--cluster HOST", cli.ClusterVariable+"=HOST"), func(s string) bool { return !strings.Contains(said, s) }) {
			t.Errorf("%q: status %d, want it to say %q\n%s%s", args, status, want, out, said)
		}
	}
	requireSaid([]string{"status", "--cluster", "127.0.0.1:1,[::1]:1"}, "node 127.0.0.1:1: ", "node [::1]:1: ", "from: --cluster.")
	m.write("leasehold.yaml", "grpc: {listen: \"127.0.0.1:1\"}\n")
	requireSaid([]string{"members"}, "node 127.0.0.1:1: ", "grpc.listen of "+m.path("leasehold.yaml"))
	m.write(".config/leasehold/client.yaml", "cluster: [\"127.0.0.1:2\"]\n")
	requireSaid([]string{"links"}, "node 127.0.0.1:2: ", m.path(".config/leasehold/client.yaml"))
	m.vars = append(m.vars, cli.ClusterVariable+"=127.0.0.1:3")
	requireSaid([]string{"links"}, "node 127.0.0.1:3: ", "from: "+cli.ClusterVariable)
	requireSaid([]string{"leave"}, "node 127.0.0.1:1: ", "grpc.listen of "+m.path("leasehold.yaml")) // never another machine's
}

// TestNodeThatIsNamedIsNotReplaced: if the environment names a configuration file that does not exist, these commands fail and ask no other node.
func TestNodeThatIsNamedIsNotReplaced(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	for _, args := range [][]string{{"ready"}, {"query", "2001:db8::1"}, {"watch"}} {
		if status, _, said := m.run(args...); status != 1 || !strings.Contains(said, cli.NodeFileVariable+": ") || !strings.Contains(said, m.path("leasehold.yaml")+": no such file") {
			t.Errorf("%q: status %d, %s", args, status, said)
		}
	}
}

// TestNoNodeIsNamed: where nothing names a node, the usual address of this machine's is asked, as it always was, and why is said when nobody
// answers there.
func TestNoNodeIsNamed(t *testing.T) {
	f := cli.NodesFlag{Nodes: new([]string)}
	t.Setenv(cli.ClusterVariable, "")
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv(cli.NodeFileVariable, filepath.Join(t.TempDir(), "leasehold.yaml"))
	errtest.Must(t, f.FromUser())
	f.FromNode()
	err := f.Unanswered(fs.ErrClosed)
	if !strings.HasPrefix(f.String(), "127.0.0.1:5470,") || !strings.Contains(err.Error(), os.Getenv(cli.NodeFileVariable)) || !errors.Is(err, fs.ErrClosed) {
		t.Errorf("%v: %v", f.String(), err)
	}
	if said := f.Unnamed(); !strings.Contains(said, "127.0.0.1:5470,127.0.0.1:5475,127.0.0.1:5476, the default") {
		t.Errorf("who takes the answer for his own cluster's is told %q", said)
	}
	named := cli.NodesFlag{Nodes: new([]string)}
	if errtest.Must(t, named.Set("127.0.0.1")); named.Unnamed() != "" {
		t.Errorf("whoever named the node is told %q", named.Unnamed())
	}
}
