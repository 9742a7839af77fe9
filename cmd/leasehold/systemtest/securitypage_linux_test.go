package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster/clustertest/hosted"
	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/programtest"
)

// securityPage is docs/security.md, three machines with the shipped unit, and a desk where certificates are made.
type securityPage struct {
	t         *testing.T
	text      string
	desk      string // a folder, with cluster-tls in it
	nodes     []*netlab.Machine
	asker     *asker
	writer    *partitionWriter
	stopWrite func()
}

// TestSecurityPage: an operator changes a cluster of the last release from clear text to TLS, and then replaces the authority, all certificates
// and the gossip key, by the commands of docs/security.md, word for word. A relay asks and a feeder writes all the while: no query fails, and
// no lease is lost.
func TestSecurityPage(t *testing.T) {
	t.Parallel()
	p := newSecurityPage(t)
	p.onDesk(p.block("A new cluster without init", "sh", 0) + "leasehold tls feeder handing --dir cluster-tls\n")
	for _, m := range p.nodes {
		p.copyFiles(m)
		p.configure(m, "From clear text to TLS, while the cluster runs")
		p.run(m, p.block("A new cluster without init", "sh", 1))
		p.awaitReady(m)
	}
	p.step(0) // prefer
	p.feedWith("handing")
	p.step(1) // required
	p.requireRoles()

	replace := "Replace certificates, CA and gossip keys"
	p.onDesk(p.block(replace, "sh", 1))
	p.everywhere("cluster-ca.pem", p.read("cluster-tls/cluster-ca.pem"))
	renew := p.block(replace, "sh", 0)
	for _, name := range []string{"node node1", "node node2", "node node3", "operator alice", "feeder kea-a", "feeder handing"} {
		p.onDesk(strings.Replace(renew, "node node1", name, 1))
	}
	for _, m := range p.nodes {
		p.write(m, m.Name+".key", p.read("cluster-tls/"+m.Name+".key"))
		p.write(m, m.Name+".pem", p.read("cluster-tls/"+m.Name+".pem"))
		p.run(m, "systemctl reload leasehold")
	}
	p.feedWith("handing")
	p.onDesk(p.block(replace, "sh", 2))
	p.everywhere("cluster-ca.pem", p.read("cluster-tls/cluster-ca.pem"))

	former := p.read("cluster-tls/gossip.keys")
	p.onDesk("leasehold tls gossip-key >cluster-tls/new.keys")
	key := p.read("cluster-tls/new.keys")
	for _, keys := range []string{former + key, key + former, key} {
		p.everywhere("gossip.keys", keys)
	}
	p.requireRoles()
	p.finish()
}

// TestSecurityPageFromNothing sets up a new cluster with TLS, with the steps of docs/automation.md.
func TestSecurityPageFromNothing(t *testing.T) {
	t.Parallel()
	text := clitest.ReadPages(t, "security.md", "automation.md")
	files := t.TempDir()
	errtest.Must(t, os.CopyFS(filepath.Join(files, "etc/systemd/system"), os.DirFS("../../../deploy/systemd")))
	errtest.Must(t, os.MkdirAll(filepath.Join(files, "usr/bin"), 0o755))
	copyProgram(t, clitest.Binary(t), filepath.Join(files, "usr/bin/leasehold-new"))
	p := &securityPage{t: t, text: text, desk: t.TempDir(), nodes: netlab.New(t).Machines(files, "node1", "node2", "node3")}
	p.onDesk(p.block("A new cluster without init", "sh", 0))
	yaml := strings.Replace(operationsPageYAML, "cluster: {", "cluster: { name: isp,", 1)
	for _, m := range p.nodes {
		p.run(m, "mkdir -p /etc/leasehold/cluster-tls; cat >/etc/leasehold/leasehold.yaml <<'END'\n"+fmt.Sprintf(yaml, m.Name, m.Addr4)+"END")
		p.copyFiles(m)
		p.configure(m, "A new cluster without init", "insecure=false")
		p.run(m, p.block("A new cluster without init", "sh", 1))
	}
	p.awaitReady(p.nodes...)
	p.requireRoles()
}

func newSecurityPage(t *testing.T) *securityPage {
	text := clitest.ReadPages(t, "security.md", "automation.md")
	files := t.TempDir()
	errtest.Must(t, os.CopyFS(filepath.Join(files, "etc/systemd/system"), os.DirFS("../../../deploy/systemd")))
	errtest.Must(t, os.MkdirAll(filepath.Join(files, "usr/bin"), 0o755))
	copyProgram(t, clitest.Binary(t), filepath.Join(files, "usr/bin/leasehold-new"))
	copyProgram(t, formerBinary(t, lastRelease), filepath.Join(files, "usr/bin/leasehold"))
	lab := netlab.New(t)
	p := &securityPage{t: t, text: text, desk: t.TempDir(), nodes: lab.Machines(files, "node1", "node2", "node3")}
	yaml := strings.Replace(operationsPageYAML, "cluster: {", "cluster: { name: isp,", 1) // as the page calls it
	var nodes []*nsNode
	for _, m := range p.nodes {
		p.run(m, "mkdir -p /etc/leasehold/cluster-tls; cat >/etc/leasehold/leasehold.yaml <<'END'\n"+fmt.Sprintf(yaml, m.Name, m.Addr4)+"END\n"+
			"systemctl start leasehold")
		nodes = append(nodes, &nsNode{tb: t, Node: &hosted.Node{Name: m.Name, Host: m.Host, GRPC: m.Addr4.String() + ":5470", Leasequery: m.AddrPort(547)}})
	}
	p.awaitReady(p.nodes...)
	p.writer = newPartitionWriter(lab.Host("feeder"))
	p.writer.nodes = nodes
	p.stopWrite = startAll(t, t.Context(), p.writer.run)
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the first lease is acknowledged", func() bool { return !p.writer.written(1).IsZero() })
	p.asker = newAsker(lab.Host("relay"), p.writer, nodes...)
	startAll(t, t.Context(), p.asker.run)
	return p
}

func copyProgram(t *testing.T, from, to string) {
	t.Helper()
	b, err := os.ReadFile(from)
	errtest.Must(t, err)
	errtest.Must(t, programtest.Write(to, b))
}

// block is a fenced block of the page in a section.
func (p *securityPage) block(title, language string, nth int) string {
	p.t.Helper()
	_, section, found := strings.Cut(p.text, "\n## "+title+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?s)\n *```"+language+"\n(.*?)\n *```").FindAllStringSubmatch(section, -1)
	if !found || nth >= len(blocks) {
		p.t.Fatalf("docs/security.md and automation.md have no block %d of %s in %q", nth, language, title)
	}
	return blocks[nth][1] + "\n"
}

// onDesk runs commands where certificates are made.
func (p *securityPage) onDesk(commands string) {
	p.t.Helper()
	cmd := exec.Command("bash", "-euc", commands)
	cmd.Dir, cmd.Env = p.desk, append(os.Environ(), "PATH="+filepath.Dir(clitest.Binary(p.t))+":"+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		p.t.Fatalf("%s%v: %s", commands, err, out)
	}
}

func (p *securityPage) read(name string) string {
	p.t.Helper()
	b, err := os.ReadFile(filepath.Join(p.desk, name))
	errtest.Must(p.t, err)
	return string(b)
}

func (p *securityPage) run(m *netlab.Machine, script string) string {
	p.t.Helper()
	out, err := m.Try(script)
	if err != nil {
		log, _ := m.Try("journalctl --no-pager --lines 40 --unit leasehold")
		p.t.Fatalf("%s: %s\n%v: %s\n%s", m.Name, script, err, out, log)
	}
	return out
}

func (p *securityPage) awaitReady(nodes ...*netlab.Machine) {
	p.t.Helper()
	for _, m := range nodes {
		p.run(m, "for i in {1..600}; do leasehold ready 2>/dev/null && exit; sleep 0.1; done; leasehold ready")
	}
}

// write replaces a file below /etc/leasehold/cluster-tls whole, and lets the node read it.
func (p *securityPage) write(m *netlab.Machine, name, text string) {
	p.t.Helper()
	p.run(m, "cd /etc/leasehold/cluster-tls; cat >new <<'END'\n"+text+"END\nif id leasehold >/dev/null 2>&1; then chown root:leasehold new; chmod 640 new; fi; mv new "+name)
}

// everywhere replaces a file on every node, and has them read it.
func (p *securityPage) everywhere(name, text string) {
	p.t.Helper()
	for _, m := range p.nodes {
		p.write(m, name, text)
	}
	for _, m := range p.nodes {
		p.run(m, "systemctl reload leasehold")
	}
	p.awaitReady(p.nodes...)
}

// copyFiles gives a node this version, its files, and the operator's.
func (p *securityPage) copyFiles(m *netlab.Machine) {
	p.t.Helper()
	for _, name := range []string{"cluster-ca.pem", "gossip.keys", m.Name + ".pem", m.Name + ".key"} {
		p.write(m, name, p.read("cluster-tls/"+name))
	}
	p.run(m, "mv /usr/bin/leasehold-new /usr/bin/leasehold")
}

// configure adds to a node's configuration what a section of the page says.
func (p *securityPage) configure(m *netlab.Machine, section string, more ...string) {
	p.t.Helper()
	lines := strings.ReplaceAll(p.block(section, "yaml", 0), "node1", m.Name)
	tls := regexp.MustCompile(`tls: (\{.*\})`).FindStringSubmatch(lines)
	keys := regexp.MustCompile(`keys: (\S+) \}`).FindStringSubmatch(lines)
	if tls == nil || keys == nil {
		p.t.Fatalf("the page's configuration is another one: %s", lines)
	}
	was := p.run(m, "cat /etc/leasehold/leasehold.yaml")
	now, err := config.Overlay([]byte(was), append(more, "cluster.tls="+tls[1], "gossip.keys="+keys[1]))
	errtest.Must(p.t, err)
	p.run(m, "cat >/etc/leasehold/leasehold.yaml <<'END'\n"+string(now)+"END")
}

// step takes all nodes to the next mode.
func (p *securityPage) step(nth int) {
	p.t.Helper()
	commands := p.block("From clear text to TLS, while the cluster runs", "sh", nth)
	ctx := clitest.Deadline(p.t, 10*time.Minute)
	for _, m := range p.nodes {
		log := func() string { return p.run(m, "journalctl --no-pager --unit leasehold") }
		before := len(log())
		p.run(m, commands)
		reload := func() { p.run(m, "systemctl reload leasehold") }
		awaitStep(p.t, ctx, m.Name, before, log, reload, "SIGHUP: reloaded the configuration", "cluster.tls.mode")
	}
	p.awaitReady(p.nodes...)
}

// feedWith has the feeder show a certificate from now on.
func (p *securityPage) feedWith(name string) {
	p.t.Helper()
	base := filepath.Join(p.desk, "cluster-tls", name)
	c, err := mtls.Load(mtls.Config{Certificate: base + ".pem", Key: base + ".key", CA: filepath.Join(p.desk, "cluster-tls/cluster-ca.pem"), Mode: mtls.Required})
	errtest.Must(p.t, err)
	p.stopWrite()
	p.writer.dial = append(p.writer.dial, grpc.WithTransportCredentials(c.Transport()))
	p.stopWrite = startAll(p.t, p.t.Context(), p.writer.run)
}

// requireRoles sees that an operator gets in with a certificate, and nobody without.
func (p *securityPage) requireRoles() {
	p.t.Helper()
	m := p.nodes[0]
	if out, err := m.Try("leasehold status --timeout 5s --cluster " + m.Addr4.String()); err == nil {
		p.t.Errorf("the cluster answers in clear text: %s", out)
	}
	p.run(m, "mkdir -p /root/.config/leasehold")
	for _, name := range []string{"alice.pem", "alice.key", "cluster-ca.pem"} {
		p.run(m, "cat >/root/.config/leasehold/"+name+" <<'END'\n"+p.read("cluster-tls/"+name)+"END")
	}
	yaml := strings.NewReplacer("node1.example.net", "192.0.2.1", "node2.example.net", "192.0.2.2", "node3.example.net", "192.0.2.3").
		Replace(p.block("A new cluster without init", "yaml", 1))
	p.run(m, "cat >/root/.config/leasehold/client.yaml <<'END'\n"+yaml+"END")
	out := p.run(m, "leasehold status")
	if strings.Count(out, "required") != 3 || !strings.Contains(out, "expires first") {
		p.t.Errorf("status does not show that all nodes require TLS: %s", out)
	}
	p.run(m, "rm -r /root/.config/leasehold")
}

// finish ends the load and looks at what came of it.
func (p *securityPage) finish() {
	p.t.Helper()
	p.stopWrite()
	longest := time.Duration(0)
	for i := 2; i < len(p.writer.acked); i++ {
		longest = max(longest, p.writer.acked[i].Sub(p.writer.acked[i-1]))
	}
	p.t.Logf("%v; %d versions of the lease acknowledged, one after the other within %v", p.asker, len(p.writer.acked)-1, longest.Round(time.Millisecond))
	for _, o := range p.asker.wrong(10 * time.Second) {
		p.t.Errorf("asked %v after the first lease, for %v: version %d, superseded for %v: %v", o.begun.Sub(p.writer.written(1)), o.ended.Sub(o.begun), o.version, o.age, o.err)
	}
	if o := p.asker.ask(p.t.Context()); o.err != nil || int(o.version) < len(p.writer.acked)-1 {
		p.t.Errorf("the last lease that was acknowledged is version %d, and a relay is shown %d: %v", len(p.writer.acked)-1, o.version, o.err)
	}
}
