package systemtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// patient is something on which a test runs `leasehold doctor`.
type patient struct {
	t       *testing.T
	cluster []string
	file    string // of the machine's node; the agent's is beside it. Empty: a desk
}

// examine runs doctor, and returns its exit status and a line for each finding: "critical no-quorum cluster: TITLE; EVIDENCE".
func (p patient) examine(flags ...string) (status int, lines []string) {
	p.t.Helper()
	file := p.file
	if file == "" {
		file = filepath.Join(p.t.TempDir(), "none.yaml")
	}
	program := clitest.Binary(p.t)
	cmd := exec.CommandContext(clitest.Deadline(p.t, 3*time.Minute), program, append([]string{"doctor", "--json", "--cluster", strings.Join(p.cluster, ",")}, flags...)...)
	cmd.Env = append(os.Environ(), cli.NodeFileVariable+"="+file)
	out, _ := cmd.Output() // its status is returned
	for line := range strings.Lines(string(out)) {
		var f diagnose.Object
		if err := json.Unmarshal([]byte(line), &f); err != nil || f.Effect == "" || f.Cure == "" {
			p.t.Fatalf("%v: doctor printed %s", err, line)
		}
		lines = append(lines, fmt.Sprintf("%s %s %s: %s; %s", f.Severity, f.ID, f.Subject, f.Title, f.Evidence))
	}
	return cmd.ProcessState.ExitCode(), lines
}

// await runs doctor until a finding has all the parts, or until none has them and the cluster answers. It returns the exit status.
func (p patient) await(there bool, parts ...string) (status int) {
	p.t.Helper()
	var lines []string
	defer func() {
		if p.t.Failed() {
			p.t.Logf("doctor said at last:\n%s", strings.Join(lines, "\n"))
		}
	}()
	clitest.Until(p.t, clitest.Deadline(p.t, 3*time.Minute), fmt.Sprintf("it is %t that a finding has %q", there, parts), func() bool {
		status, lines = p.examine()
		found := slices.ContainsFunc(lines, func(l string) bool {
			return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(l, part) })
		})
		return found == there && (there || status != 2)
	})
	return status
}

func TestFindingsAboutNodes(t *testing.T) {
	t.Parallel()
	c, err := localcluster.New(localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: 3})
	errtest.Must(t, err)
	defer func() { errtest.Must(t, c.Close()) }()
	one, two, three := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	desk := patient{t: t, cluster: c.GRPC()}
	if status, lines := desk.examine(); status != 2 || len(lines) != 1 || !strings.Contains(lines[0], "cluster-unreachable") {
		t.Errorf("where nothing runs: status %d, %q", status, lines)
	}
	errtest.Must(t, one.Start())
	desk.await(true, "critical not-founded")
	errtest.Must(t, two.Start())
	errtest.Must(t, three.Start())
	if status, lines := desk.examine("--strict", "--wait", "2m"); status != 0 {
		t.Fatalf("a new cluster: status %d, %q", status, lines)
	}

	reconfigure(t, two, "bulk: wrong\n")
	desk.await(true, "warning node-config node2", "line ")
	reconfigure(t, one, "", "findings.silence=[{id: node-config, reason: a trial}]")
	patient{t: t, cluster: []string{one.GRPC}}.await(true, "note node-config")
	reconfigure(t, one, "", "findings.silence=[]")
	reconfigure(t, two, "", "bulk.max_connections=11", nobodyHere)
	desk.await(false, "node-config")
	desk.await(true, "note nodes-differ", "node2 has bulk.max_connections 11", "only in the file of node2: requestor elsewhere")
	if status, lines := desk.examine("--strict", "--wait", "2m"); status != 0 {
		t.Errorf("during a change of the configuration: status %d, %q", status, lines)
	}
	reconfigure(t, two, "", "bulk.max_connections=10", everybody)
	desk.await(false, "nodes-differ")

	errtest.Must(t, three.Kill())
	desk.await(true, "warning node-down node3", "connection refused")
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the gauge has it", func() bool {
		r, err := http.Get("http://" + one.HTTP + "/metrics")
		errtest.Must(t, err)
		defer r.Body.Close()
		text, _ := io.ReadAll(r.Body)
		return strings.Contains(string(text), `leasehold_finding{id="node-down",severity="warning",subject="node3"} 1`)
	})
	errtest.Must(t, two.Kill())
	if status := desk.await(true, "critical no-quorum", "no answer from node2, node3"); status != 1 {
		t.Errorf("status %d without a quorum", status)
	}
	errtest.Must(t, two.Start())
	errtest.Must(t, three.Start())
	desk.await(false, "no-quorum")
	desk.await(false, "node-down")
}

// TestNoFindingInARollingRestart asks every node all the time, while an agent feeds and a relay subscribes.
func TestNoFindingInARollingRestart(t *testing.T) {
	slowtest.SkipUnlessLong(t, "on a busy machine nodes really do not answer in time")
	c := startCluster(t, 3, "drain.delay=1s", "active={enabled: true, insecure: true}")
	steer(t, c, "kea", "k").state(1, 1, time.Minute, "2001:db8::1")
	relay := exec.CommandContext(t.Context(), clitest.Binary(t), "watch", "--requestor-id", "0003000102005e005307", "--server", strings.Join(c.Leasequery(), ","))
	errtest.Must(t, relay.Start())
	t.Cleanup(func() { _ = relay.Wait() }) // it is killed
	untilSaid(t, c, 0, ", delay ", "relays")
	ctx, stop := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	defer asking.Wait()
	defer stop()
	for _, n := range c.Nodes {
		asking.Go(func() {
			answers := 0
			for tick := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-tick {
				o, err := nodeclient.GetOverview(ctx, &cli.AdminCall{Cluster: []string{n.GRPC}, Timeout: time.Minute}, 0)
				if err != nil {
					continue
				}
				answers++
				for _, f := range o.GetFindings() {
					if f.GetSeverity() != diagnose.Note {
						t.Errorf("%s: %v", n.Name, f)
					}
				}
			}
			if answers == 0 {
				t.Errorf("%s never answered", n.Name)
			}
		})
	}
	for _, n := range c.Nodes {
		restart(t, n, false)
		untilSaid(t, c, 0, ", delay ", "relays")
	}
}

// TestFailingBackgroundWorkIsFound puts a file where a folder must be, which stops even root.
func TestFailingBackgroundWorkIsFound(t *testing.T) {
	t.Parallel()
	logs := t.TempDir()
	c := startCluster(t, 1, "audit.file="+filepath.Join(logs, "audit.log"))
	cfg, _, err := config.Load(c.Nodes[0].Config, nil)
	errtest.Must(t, err)
	folders, desk := []string{logs, filepath.Join(cfg.DataDir, "snapshots")}, patient{t: t, cluster: c.GRPC()}
	save := func() {
		clitest.Run(t, "snapshot", "save", filepath.Join(t.TempDir(), "snapshot"), "--cluster", c.GRPC()[0])
	}
	for _, folder := range folders {
		errtest.Must(t, errors.Join(os.RemoveAll(folder), os.WriteFile(folder, nil, 0o600)))
	}
	save()
	desk.await(true, "warning disk node1", "cannot take snapshots", "not a directory")
	desk.await(true, "warning node-task-failing node1", "cannot write the audit log", "not a directory")
	for _, folder := range folders {
		errtest.Must(t, errors.Join(os.Remove(folder), os.Mkdir(folder, 0o700)))
	}
	desk.await(false, "cannot take snapshots") // the node tries again by itself
	save()
	desk.await(false, "node-task-failing")
}

func TestDoctorOnAMachine(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.Nodes[0]
	machine := patient{t, c.GRPC(), n.Config}
	errtest.Must(t, n.Stop(stopTime))
	if status := machine.await(true, "critical not-running leasehold"); status != 1 {
		t.Errorf("status %d", status)
	}
	other, err := net.ListenPacket("udp", "[::1]:0")
	errtest.Must(t, err)
	defer other.Close()
	good, err := os.ReadFile(n.Config)
	errtest.Must(t, err)
	errtest.Must(t, os.WriteFile(n.Config, []byte(strings.Replace(string(good), n.LeasequeryUDP, other.LocalAddr().String(), 1)), 0o600))
	machine.await(true, "critical port-taken leasequery.listen", "udp", "in use")
	errtest.Must(t, os.WriteFile(n.Config, append(slices.Clone(good), "bulk: wrong\n"...), 0o600))
	machine.await(true, "critical config-error", "line ")
	errtest.Must(t, os.WriteFile(n.Config, append(slices.Clone(good), "udp: {rate: 0, burst: 5}\n"...), 0o600))
	machine.await(true, "note config-warning", "udp.burst")
	errtest.Must(t, os.WriteFile(n.Config, good, 0o600))

	dir := t.TempDir()
	ca, root, err := authority.New("test", 24*time.Hour)
	errtest.Must(t, err)
	issue := func(valid time.Duration) {
		pair, err := ca.Issue(authority.Order{Usage: authority.Server, Names: []string{"::1"}, Valid: valid})
		errtest.Must(t, err)
		for name, data := range map[string][]byte{"ca": root.Certificate, "cert": pair.Certificate, "key": pair.Key} {
			errtest.Must(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
		}
	}
	issue(15 * time.Minute) // it began an hour ago
	errtest.Must(t, n.Configure(fmt.Sprintf(`tls={mode: optional, certificate: "%[1]s/cert", key: "%[1]s/key", requestor_ca: "%[1]s/ca"}`, dir)))
	errtest.Must(t, n.Start())
	machine.await(true, "critical certificate node1", "tls.certificate")
	issue(20 * time.Hour)
	errtest.Must(t, n.Signal(syscall.SIGHUP))
	if status, lines := machine.examine("--strict", "--wait", "2m"); status != 0 {
		t.Errorf("when all is mended: status %d, %q", status, lines)
	}
}

func TestUnstableLeaderIsFoundAndLogged(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it needs many elections")
	c := startCluster(t, 3, quick...)
	desk := patient{t: t, cluster: c.GRPC()}
	clitest.Until(t, clitest.Deadline(t, 5*time.Minute), "the log has the finding", func() bool {
		leader := leads(t, c, nil)
		errtest.Must(t, leader.Signal(syscall.SIGSTOP))
		leads(t, c, leader)
		errtest.Must(t, leader.Signal(syscall.SIGCONT))
		return strings.Contains(nodeLog(t, c.Nodes[0]), "id=leader-unstable")
	})
	desk.await(true, "warning leader-unstable")
	for _, n := range c.Nodes { // else it goes after 15 minutes
		restart(t, n, false)
	}
	desk.await(false, "leader-unstable")
}
