package systemtest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/programtest"
)

// operationsPage is docs/operations.md with docs/recovery.md, and three machines on which the shipped unit runs a cluster.
type operationsPage struct {
	t                    *testing.T
	operations, recovery string
	nodes                []*netlab.Machine
}

const operationsPageYAML = `name: %[1]s
data_dir: /var/lib/leasehold
insecure: true
cluster: { bootstrap_expect: 3, join: ["192.0.2.1:5472", "192.0.2.2:5472", "192.0.2.3:5472"] }
raft: { listen: "%[2]s:5471" }
gossip: { listen: "%[2]s:5472" }
grpc: { listen: "%[2]s:5470" }
drain: { delay: 0s }
requestors: [ { name: lab, prefixes: ["2001:db8::/32"] } ]
`

func newOperationsPage(t *testing.T) *operationsPage {
	operations, err := os.ReadFile("../../../docs/operations.md")
	errtest.Must(t, err)
	recovery, err := os.ReadFile("../../../docs/recovery.md")
	errtest.Must(t, err)
	files := t.TempDir()
	errtest.Must(t, os.CopyFS(filepath.Join(files, "etc/systemd/system"), os.DirFS("../../../deploy/systemd")))
	errtest.Must(t, os.MkdirAll(filepath.Join(files, "usr/bin"), 0o755))
	binary, err := os.ReadFile(clitest.Binary(t))
	errtest.Must(t, err)
	errtest.Must(t, programtest.Write(filepath.Join(files, "usr/bin/leasehold"), binary))
	p := &operationsPage{t: t, operations: string(operations), recovery: string(recovery),
		nodes: netlab.New(t).Machines(files, "node1", "node2", "node3")}
	for _, m := range p.nodes {
		p.run(m, "mkdir /etc/leasehold; cat >/etc/leasehold/leasehold.yaml <<'END'\n"+fmt.Sprintf(operationsPageYAML, m.Name, m.Addr4)+"END")
		p.run(m, "systemctl start leasehold")
	}
	p.awaitReady(p.nodes...)
	return p
}

// run runs commands of the pages on a machine.
func (p *operationsPage) run(m *netlab.Machine, commands ...string) (out string) {
	p.t.Helper()
	for _, command := range commands {
		var err error
		if out, err = m.Try(command); err != nil {
			log, _ := m.Try("journalctl --no-pager --lines 20 --unit leasehold")
			p.t.Fatalf("%s: %s\n%v: %s\n%s", m.Name, command, err, out, log)
		}
	}
	return out
}

// backups sets up the timer as the page says, and returns the page's commands for a single backup.
func (p *operationsPage) backups(m *netlab.Machine) string {
	p.t.Helper()
	blocks := regexp.MustCompile("(?s)\n\n```\n(.*?)```").FindAllStringSubmatch(p.section(p.operations, "Backups"), -1)
	p.run(m, "for i in {1..60}; do (set -e\n"+blocks[0][1]+"); [ $? = 0 ] && break; sleep 1; done", // it fails during an election
		"systemctl disable --now leasehold-backup.timer", "for f in /var/lib/leasehold-backup/leasehold-*Z; do leasehold snapshot inspect $f; done")
	return blocks[1][1]
}

func (p *operationsPage) awaitReady(nodes ...*netlab.Machine) {
	p.t.Helper()
	for _, m := range nodes {
		p.run(m, "for i in {1..300}; do leasehold ready 2>/dev/null && exit; sleep 0.1; done; leasehold ready")
	}
}

// section is what a page says below a heading.
func (p *operationsPage) section(page, title string) string {
	p.t.Helper()
	_, text, found := strings.Cut(page, "\n## "+title+"\n")
	if !found {
		p.t.Fatalf("the page has no section %q", title)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

var (
	pageStep    = regexp.MustCompile(`(?m)^\d+\. `)
	pageCommand = regexp.MustCompile("(?m)^ *# (leasehold .*)$|`((?:systemctl|leasehold) [^`]*)`")
)

// steps are the commands of a procedure of docs/recovery.md, by the numbers of its steps. There must be so many.
func (p *operationsPage) steps(title string, want int) (steps [][]string) {
	p.t.Helper()
	n := 0
	for _, text := range pageStep.Split(p.section(p.recovery, title), -1) { // the first is what stands before step 1
		var commands []string
		for _, m := range pageCommand.FindAllStringSubmatch(text, -1) {
			commands = append(commands, m[1]+m[2])
		}
		n += len(commands)
		steps = append(steps, commands)
	}
	if n != want {
		p.t.Fatalf("%q has other commands than this test knows: %q", title, steps)
	}
	return steps
}

// empty empties data directories as docs/recovery.md says.
func (p *operationsPage) empty(nodes ...*netlab.Machine) {
	p.t.Helper()
	commands := strings.Split(p.section(p.recovery, "Empty a data directory"), "```\n")[1]
	for _, m := range nodes {
		p.run(m, commands)
	}
}

// TestOperationsPage: an operator loses two of three nodes, and later all, under the shipped unit, and does as root what docs/operations.md
// and docs/recovery.md say, word for word. Each time all nodes are ready in the end and have every lease.
func TestOperationsPage(t *testing.T) {
	t.Parallel()
	p := newOperationsPage(t)
	first, others := p.nodes[0], p.nodes[1:]
	requireLease := func() {
		t.Helper()
		p.awaitReady(p.nodes...)
		for _, m := range p.nodes {
			if out := p.run(m, "leasehold bindings"); !strings.Contains(out, "2001:db8::1 ") {
				t.Errorf("%s has no lease: %s", m.Name, out)
			}
		}
	}
	p.run(first, `echo '{"address":"2001:db8::1","duid":"00:03:00:01:02:00:00:00:00:01","iaid":1,"valid":7200}' | leasehold feed push --source ipam`)
	for _, m := range others {
		p.run(m, "systemctl kill --signal KILL leasehold; systemctl stop leasehold")
	}
	lost := p.steps("Lost quorum", 5)
	p.run(first, lost[2]...)
	p.run(first, lost[4]...)
	p.run(first, lost[5][0])
	p.awaitReady(first)
	p.run(first, lost[5][1])
	p.empty(others...)
	for _, m := range others {
		p.run(m, "systemctl start leasehold")
	}
	requireLease()

	backup := p.backups(first)
	today := time.Now().Format(time.DateOnly)
	backup = strings.ReplaceAll(strings.ReplaceAll(backup, "$(date +%F)", today), "2026-11-25", today)
	p.run(first, backup)
	restore := p.steps("Restore a lost cluster", 2)
	p.empty(p.nodes...)
	p.run(first, strings.ReplaceAll(restore[3][0], "2026-11-25", today))
	p.run(first, restore[4]...)
	p.awaitReady(first)
	for _, m := range others {
		p.run(m, "systemctl start leasehold")
	}
	requireLease()
}
