package systemtest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/programtest"
)

// installPage is docs/install.md, and what somebody has who follows it: a desk, three bare machines, a running Kea, and a relay.
type installPage struct {
	t           *testing.T
	lab         *netlab.Lab
	dir         string // the desk's home, with the package
	sent        string // what was copied from there, by address
	desk, relay *netlab.Host
	nodes       map[string]*netlab.Machine
	kea         *netlab.Machine
}

// installPageAddresses are those of the page's machines.
var installPageAddresses = map[string]string{"node1": "2001:db8::1", "node2": "2001:db8::2", "node3": "2001:db8::3", "kea1": "2001:db8::10"}

// installPageSCP copies to a folder that is laid over the files of the machine of the address before it boots.
const installPageSCP = `#!/bin/bash -eu
from=("${@:2:$#-2}") to=${*: -1}
to=${to#root@[} to=%s/${to%%]:/}
mkdir -p "$to"
cp -r "${from[@]}" "$to"
`

// newInstallPage runs the commands of the page's desk, and boots the machines with what these have copied there.
func newInstallPage(t *testing.T, onDesk ...string) *installPage {
	for _, program := range []string{"apt-get", "kea-dhcp6"} {
		if _, err := exec.LookPath(program); err != nil || runtime.GOARCH != "amd64" {
			t.Skip("needs Debian on amd64, with Kea (package kea-dhcp6-server)")
		}
	}
	binary, lab := clitest.Binary(t), netlab.New(t)
	p := &installPage{t: t, lab: lab, dir: t.TempDir(), sent: t.TempDir(), desk: lab.Host("desk"), relay: lab.Host("relay"), nodes: map[string]*netlab.Machine{}}
	buildPackage(t, p.dir, "amd64", binary, "v1.0.0")
	errtest.Must(t, os.Mkdir(filepath.Join(p.dir, "bin"), 0o755))
	errtest.Must(t, os.Symlink(binary, filepath.Join(p.dir, "bin/leasehold")))
	errtest.Must(t, programtest.Write(filepath.Join(p.dir, "bin/scp"), fmt.Appendf(nil, installPageSCP, p.sent)))
	for _, script := range onDesk {
		if out, err := p.onDesk(script); err != nil {
			t.Fatalf("%s\n%v: %s", script, err, out)
		}
	}
	for name, address := range installPageAddresses {
		if m := p.boot(name, address); name == "kea1" {
			p.kea = m
		} else {
			p.nodes[name] = m
		}
	}
	p.desk.Run("ip", "address", "add", "2001:db8::99/64", "dev", netlab.Interface, "nodad")
	p.relay.Run("ip", "address", "add", "2001:db8:ffff::1/48", "dev", netlab.Interface, "nodad")
	p.relay.Run("ip", "route", "add", "2001:db8::/64", "dev", netlab.Interface, "src", "2001:db8:ffff::1")
	return p
}

// boot makes a machine with what was copied to its address.
func (p *installPage) boot(name, address string) *netlab.Machine {
	p.t.Helper()
	m := p.lab.Machines(filepath.Join(p.sent, address), name)[0]
	m.Run("ip", "address", "add", address+"/64", "dev", netlab.Interface, "nodad")
	m.Run("ip", "route", "add", "2001:db8:ffff::/48", "dev", netlab.Interface)
	// The machine has the files of this one. Here packages may start what they install, and no index is made of all manual pages.
	p.run(m, "rm -f /usr/sbin/policy-rc.d /var/lib/man-db/auto-update")
	return m
}

func (p *installPage) onDesk(script string) (string, error) {
	return p.desk.TryRun("env", "-i", "HOME="+p.dir, "PATH="+p.dir+"/bin:/usr/bin:/bin", "bash", "-euc", "cd\n"+script)
}

func (p *installPage) run(m *netlab.Machine, script string) {
	p.t.Helper()
	if out, err := m.Try(script); err != nil {
		log, _ := m.Try("journalctl --no-pager --lines 40")
		p.t.Fatalf("%s: %s\n%v: %s\n%s", m.Name, script, err, out, log)
	}
}

// await runs something until what it writes is right.
func (p *installPage) await(what string, run func() (string, error), right func(string) bool) (out string) {
	p.t.Helper()
	defer func() {
		if p.t.Failed() {
			p.t.Logf("%s: at last: %s", what, out)
		}
	}()
	clitest.Until(p.t, clitest.Deadline(p.t, time.Minute), what, func() bool {
		var err error
		out, err = run()
		return err == nil && right(out)
	})
	return out
}

// TestInstallPage: somebody with a running Kea and three bare machines does what docs/install.md says, word for word. A relay's query is
// answered, also when the leader is dead.
func TestInstallPage(t *testing.T) {
	t.Parallel()
	blocks := clitest.CodeBlocks(t, "install.md", "sh")
	if len(blocks) != 6 {
		t.Fatalf("docs/install.md has %d blocks of commands, want 6", len(blocks))
	}
	p := newInstallPage(t, blocks[1], blocks[2], `scp -r cluster/operator/.config "root@[2001:db8::1]:/"`)
	conf := strings.Replace(fmt.Sprintf(keaPageConf, p.kea.Addr), `"lease-database"`,
		`"control-socket": { "socket-type": "unix", "socket-name": "/run/kea/kea6-ctrl-socket" }, "lease-database"`, 1) // as Debian's has it
	p.run(p.kea, "cat >/etc/kea/kea-dhcp6.conf <<'END'\n"+conf+"END\nsystemctl start kea-dhcp6-server")
	client := &pageClient{t: t, relay: p.relay, server: p.kea.AddrPort(547)}
	before := client.lease(1)

	p.run(p.kea, blocks[0])
	for _, m := range []*netlab.Machine{p.nodes["node3"], p.kea} { // somebody has installed the package there before the files came
		p.run(m, `mv /etc/leasehold /root/files; dpkg --no-triggers --install /leasehold_*.deb </dev/null
systemctl is-active leasehold; cp -r /root/files/* /etc/leasehold`)
	}
	page, err := os.ReadFile("../../../docs/install.md")
	errtest.Must(t, err)
	p.run(p.nodes["node2"], `sudo() { "$@"; }; cd /; `+regexp.MustCompile("`(dpkg-deb [^`]*)`").FindStringSubmatch(string(page))[1]+
		` && /usr/local/bin/leasehold --version && rm -r x /usr/local/bin/leasehold`)
	for _, m := range p.nodes {
		p.run(m, blocks[3])
	}
	p.run(p.kea, blocks[3])
	p.run(p.kea, "! systemctl is-enabled leasehold && ! systemctl is-active leasehold && systemctl is-enabled leasehold-feed")
	p.await("all nodes are there, and the lease", func() (string, error) { return p.onDesk(blocks[4]) }, func(out string) bool {
		return strings.Count(out, "required") == 3 && strings.Contains(out, before)
	})
	monitoring, err := os.ReadFile("../../../docs/monitoring.md")
	errtest.Must(t, err)
	p.run(p.nodes["node1"], "set -o pipefail; cd /.config/leasehold; "+regexp.MustCompile(`(?m)^curl .*/metrics$`).FindString(string(monitoring))+" | grep -c ^leasehold_")
	live := client.lease(2)
	query := strings.Fields(strings.Replace(regexp.MustCompile(`(?m)^leasehold (query address ADDRESS .*)$`).FindStringSubmatch(string(page))[1], "ADDRESS", live, 1))
	ask := func() (string, error) { return p.relay.TryRun(clitest.Binary(t), query...) }
	shown := func(out string) bool { return strings.Contains(out, live) }
	p.await("the relay has an answer", ask, shown)

	var status struct{ Leader string }
	out, err := p.onDesk("leasehold status --json")
	if err == nil {
		err = json.Unmarshal([]byte(out), &status)
	}
	if err != nil || p.nodes[status.Leader] == nil {
		t.Fatalf("who leads? %v: %s", err, out)
	}
	p.run(p.nodes[status.Leader], "systemctl kill --signal KILL leasehold; systemctl stop leasehold")
	for name := range p.nodes {
		if name != status.Leader {
			query[len(query)-1] = installPageAddresses[name]
			p.await("the relay has an answer of "+name, ask, shown)
		}
	}
	p.addLater(blocks[5], blocks[3])
}

// addLater adds machines to the running cluster. One has a node, and an agent beside ISC dhcpd.
func (p *installPage) addLater(add, install string) {
	p.t.Helper()
	add += `leasehold init node6=2001:db8::6 --isc-dhcp dhcp1=2001:db8::6
scp -r cluster/node6/etc leasehold_*_amd64.deb "root@[2001:db8::6]:/"
scp -r cluster/dhcp1/etc "root@[2001:db8::6]:/"`
	if out, err := p.onDesk(add); err != nil {
		p.t.Fatalf("%s\n%v: %s", add, err, out)
	}
	m := p.boot("node6", "2001:db8::6")
	p.run(m, `cat >/var/lib/dhcp/dhcpd6.leases <<END
authoring-byte-order little-endian;
server-duid 00:03:00:01:02:00:00:00:00:01;
ia-na 01:00:00:00:00:03:00:01:02:00:00:00:00:03 {
  cltt $(date -u '+%w %Y/%m/%d %H:%M:%S');
  iaaddr 2001:db8:2::1 { binding state active; preferred-life 3600; max-life 7200; ends never; }
}
END
`+install)
	p.await("the new node is ready", func() (string, error) { return m.Try("leasehold ready") }, func(string) bool { return true })
	p.await("the cluster has dhcpd's lease", func() (string, error) { return p.onDesk("leasehold bindings --source dhcp1") },
		func(out string) bool { return strings.Contains(out, "2001:db8:2::1 ") })
	p.run(m, `reads() { # as the user and with the groups of a service
  status=/proc/$(systemctl show --property MainPID --value $1)/status
  setpriv $(awk '/^Uid/ {print "--reuid", $2} /^Gid/ {print "--regid", $2} /^Groups/ {g = 65534; for (i = 2; i <= NF; i++) g = g "," $i; print "--groups", g}' $status) test -r /etc/leasehold/$2
}
reads leasehold cluster-tls/node6.key && reads leasehold-feed feed-tls/dhcp1.key &&
! reads leasehold feed-tls/dhcp1.key && ! reads leasehold-feed cluster-tls/node6.key && ! reads leasehold-feed cluster-tls/gossip.keys`)
}
