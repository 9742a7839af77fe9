package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// packaged is a set of machines on which the test installs, upgrades and removes the Debian package of Leasehold. /root/former.deb has the program of
// the first release, and /root/new.deb has the current program. /root/byhand has the files of an installation of the first release without a package.
type packaged struct {
	t                                     *testing.T
	fresh, byHand, later, another, router *netlab.Machine
}

func newPackaged(t *testing.T) *packaged {
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("needs dpkg")
	}
	files := t.TempDir()
	root := filepath.Join(files, "root")
	former := formerBinary(t, firstRelease)
	buildPackage(t, filepath.Join(root, "former"), runtime.GOARCH, former, "v1.0.0")
	buildPackage(t, filepath.Join(root, "new"), runtime.GOARCH, clitest.Binary(t), "v1.0.0-1-gabc")
	errtest.Must(t, os.MkdirAll(filepath.Join(root, "byhand"), 0o755))
	copyProgram(t, former, filepath.Join(root, "byhand/leasehold"))
	unit, err := exec.Command("git", "show", firstRelease+":deploy/systemd/leasehold.service").Output()
	errtest.Must(t, err)
	errtest.Must(t, os.WriteFile(filepath.Join(root, "byhand/leasehold.service"), unit, 0o644))
	machines := netlab.New(t).Machines(files, "fresh", "byhand", "later", "another", "router")
	return &packaged{t: t, fresh: machines[0], byHand: machines[1], later: machines[2], another: machines[3], router: machines[4]}
}

// run runs a script on a machine, as an administrator.
func (p *packaged) run(m *netlab.Machine, script string) string {
	p.t.Helper()
	out, err := m.Try(script)
	if err != nil {
		log, _ := m.Try("journalctl --no-pager --lines 60")
		p.t.Fatalf("%s: %s\n%v: %s\n%s", m.Name, script, err, out, log)
	}
	return out
}

// install installs a package, and waits until the node is ready.
func (p *packaged) install(m *netlab.Machine, name string) string {
	p.t.Helper()
	said := p.run(m, "rm -f /usr/sbin/policy-rc.d; dpkg --no-triggers --install /root/"+name+"/*.deb </dev/null") // it can ask nobody; the index of manual pages takes long
	p.awaitReady(m)
	return said
}

func (p *packaged) awaitReady(m *netlab.Machine) {
	p.t.Helper()
	p.run(m, "for i in {1..300}; do leasehold ready 2>/dev/null && exit; sleep 0.1; done; leasehold ready")
}

// require sees that a script writes something that a pattern matches.
func (p *packaged) require(m *netlab.Machine, script, pattern string) {
	p.t.Helper()
	if out := p.run(m, script); !regexp.MustCompile(pattern).MatchString(out) {
		p.t.Errorf("%s: %s: want %s, got:\n%s", m.Name, script, pattern, out)
	}
}

// TestPackage installs the first release on a bare machine, and upgrades it. It tries a downgrade when it is too late for one, and returns to the new
// version. Then it removes and purges the package. A changed configuration and the leases must not be deleted too early, and an unchanged example
// configuration must leave nothing behind. The test also installs the package over a node that was set up by hand. That node must continue.
func TestPackage(t *testing.T) {
	t.Parallel()
	p := newPackaged(t)
	for name, step := range map[string]func(*packaged){
		"on a bare machine": (*packaged).onBareMachine, "over a node set up by hand": (*packaged).overHand, "before an agent's files": (*packaged).beforeAgent,
		"on a router": (*packaged).onRouter,
	} {
		t.Run(name, func(t *testing.T) {
			own := *p
			own.t = t
			step(&own)
		})
	}
}

const ourFiles = `find /etc /usr /var -path '*leasehold*' ! -path '/var/lib/dpkg/*' ! -path '/var/log/*' -printf '%M %u:%g %p\n' | sort -k 3`

func (p *packaged) onBareMachine() {
	m := p.fresh
	p.install(m, "former")
	example, err := os.ReadFile("../../../deploy/package/leasehold.yaml")
	errtest.Must(p.t, err)
	for _, line := range regexp.MustCompile(`(?m)^#   (.*)$`).FindAllStringSubmatch(string(example), -1) {
		p.require(m, line[1], "1 |2001:db8::1")
	}
	dhcp, err := m.ListenPacket("udp6", "[::]:547") // as ISC dhcpd, its relay and dnsmasq do
	if err != nil {
		p.t.Fatalf("a DHCP server cannot start beside the example: %v", err)
	}
	errtest.Must(p.t, dhcp.Close())
	p.run(m, `echo "drain: { delay: 0s }" >>/etc/leasehold/leasehold.yaml; sha256sum /etc/leasehold/leasehold.yaml >/root/sum`)
	p.install(m, "new")
	p.run(m, "sha256sum --check /root/sum")
	p.require(m, "leasehold query 2001:db8::1", "2001:db8::1")
	p.tooLate()
	p.require(m, `readlink /proc/$(systemctl show --property MainPID --value leasehold)/exe`, `^/usr/bin/leasehold\n$`)
	for _, unit := range []string{"leasehold", "leasehold-feed", "leasehold-ui", "leasehold-archive", "leasehold-routes"} {
		out := p.run(m, "systemd-analyze security --no-pager "+unit+" | tail -n 1")
		score := regexp.MustCompile(`: ([0-9.]+) `).FindStringSubmatch(out)
		if score == nil {
			p.t.Fatalf("systemd does not rate %s: %s", unit, out)
		}
		if n, err := strconv.ParseFloat(score[1], 64); err != nil || n > 2 {
			p.t.Errorf("systemd rates the exposure of %s with %s, want at most 2.0", unit, score[1])
		}
	}
	// Somebody copies a key there that only root can read, and wants an audit log.
	p.run(m, `umask 077; leasehold tls gossip-key >/etc/leasehold/gossip.keys; echo "gossip: { keys: gossip.keys }" >>/etc/leasehold/leasehold.yaml
echo "audit: { file: /var/log/leasehold/audit.log }" >>/etc/leasehold/leasehold.yaml
systemctl restart leasehold`)
	p.awaitReady(m)
	p.require(m, "stat -L -c '%F %a' /var/log/leasehold/audit.log", "^regular (empty )?file 600\n$")
	p.require(m, ourFiles, `(?m)^drwxr-x--- root:leasehold /etc/leasehold\n-rw-r----- root:leasehold /etc/leasehold/gossip.keys\n-rw-r----- root:leasehold /etc/leasehold/leasehold.yaml$`)
	p.agent()
	p.archive()
	p.require(m, "dpkg --status leasehold", `Maintainer: .+ <.+@.+>\n(.*\n)*Depends: .*procps`)
	p.require(m, "dpkg --listfiles leasehold", `doc/leasehold/changelog.gz\n(.*\n)*/usr/share/man/man1/leasehold.1.gz\n`)
	p.require(m, "dpkg --listfiles leasehold", `/usr/share/doc/leasehold/docs/operations.md\n(.*\n)*.*/docs/reference/findings.md\n`)
	p.run(m, "dpkg --remove leasehold")
	p.require(m, ourFiles, `(?s)^[^\n]* /etc/leasehold\n[^\n]*gossip.keys\n[^\n]*leasehold.yaml\n[^\n]* /etc/logrotate.d/leasehold\n(?:[^\n]* /(?:etc/systemd/system/multi-user.target.wants|var/lib)/[^\n]*\n)*$`)
	p.require(m, "rm /etc/leasehold/gossip.keys; dpkg --purge leasehold", `left /var/lib/leasehold as it is`)
	p.run(m, "! ls /etc/leasehold && ls /var/lib/leasehold/example/identity.json && rm -r /var/lib/private/leasehold /var/lib/leasehold")
	p.install(m, "new")
	p.run(m, "dpkg --purge leasehold") // of an example that nobody changed
	p.require(m, ourFiles, `^$`)
}

// logged waits until the node's log has a text.
func (p *packaged) logged(m *netlab.Machine, text string) {
	p.t.Helper()
	p.run(m, fmt.Sprintf("for i in {1..300}; do journalctl --unit leasehold | grep %q >/dev/null && exit; sleep 0.1; done; exit 1", text))
}

// tooLate goes back after all nodes have the new version: the former version says so and leaves the data alone, and the new one continues with it.
func (p *packaged) tooLate() {
	m := p.fresh
	p.logged(m, "format level raised")
	p.run(m, "dpkg --no-triggers --install /root/former/*.deb </dev/null")
	p.logged(m, "newer version")
	p.install(m, "new")
	p.require(m, "leasehold query 2001:db8::1", "2001:db8::1")
}

// agent runs the packaged agent beside Debian's Kea: it reads a configuration that only root could read, and asks Kea by its control socket.
func (p *packaged) agent() {
	if _, err := exec.LookPath("kea-dhcp6"); err != nil {
		p.t.Log("the agent is not tried without Kea (Debian package kea-dhcp6-server)")
		return
	}
	p.run(p.fresh, `hook=$(ls /usr/lib/*/kea/hooks/libdhcp_lease_cmds.so)
cat >/etc/kea/kea-dhcp6.conf <<END
{ "Dhcp6": { "control-socket": { "socket-type": "unix", "socket-name": "/run/kea/kea6-ctrl-socket" }, "hooks-libraries": [ { "library": "$hook" } ],
  "subnet6": [ { "id": 1, "subnet": "2001:db8:1::/64" } ] } }
END
systemctl start kea-dhcp6-server
umask 077
cat >/etc/leasehold/feed.yaml <<END
cluster: ["127.0.0.1:5470"]
sources: [ { name: kea-a, kea: { leases: /var/lib/kea/kea-leases6.csv, control: { url: "unix:/run/kea/kea6-ctrl-socket" } } } ]
END
systemctl start leasehold-feed
for i in {1..300}; do leasehold ready --http 127.0.0.1:5474 2>/dev/null && break; sleep 0.1; done
leasehold ready --http 127.0.0.1:5474`)
	p.require(p.fresh, "leasehold links", "kea-a/subnet 1")
	p.run(p.fresh, "rm /etc/leasehold/feed.yaml; systemctl stop kea-dhcp6-server")
}

// archive starts the archive, which is off until then. Its group reads the file but not its key, and an upgrade restarts it.
func (p *packaged) archive() {
	const reader = "setpriv --reuid leasehold-ui --regid leasehold-ui --groups leasehold-archive "
	m := p.fresh
	p.require(m, "systemctl is-enabled leasehold-archive || :", "^disabled")
	p.run(m, `mkdir /etc/leasehold-archive; touch /etc/leasehold-archive/key; echo KEEP=180d >/etc/default/leasehold-archive
systemctl enable --now leasehold-archive
for i in {1..300}; do `+reader+`leasehold history 2001:db8::1 && exit; sleep 0.1; done; exit 1`)
	p.run(m, "! "+reader+"cat /etc/leasehold-archive/key")
	p.install(m, "new")
	p.require(m, "journalctl --sync; journalctl --unit leasehold-archive", `(?s)Stopped .*Started `)
	p.run(m, "systemctl stop leasehold-archive; rm -r /{etc,etc/default,var/lib}/leasehold-archive")
}

// overHand installs the package over a node of the last release that was set up by hand. It goes on with its data, and answers relays by
// multicast and with long answers in fragments.
func (p *packaged) overHand() {
	m := p.byHand
	p.run(m, fmt.Sprintf(`cp /root/byhand/leasehold /usr/bin; cp /root/byhand/leasehold.service /etc/systemd/system; mkdir /etc/leasehold
cat >/etc/leasehold/leasehold.yaml <<'END'
name: byhand
data_dir: /var/lib/leasehold
drain: { delay: 0s }
udp: { multicast: [%s], raw_fragments: true }
requestors: [ { name: lab, prefixes: ["2001:db8:547::/64"] } ]
END
systemctl start leasehold`, netlab.Interface))
	p.awaitReady(m)
	p.run(m, `for i in {1..60}; do echo '{"address":"2001:db8::'$i'","duid":"00:03:00:01:02:00:00:00:00:01","iaid":1,"valid":7200}'; done | leasehold feed push --source ipam
sha256sum /etc/leasehold/leasehold.yaml >/root/sum`)
	said := p.install(m, "new")
	p.require(m, "sha256sum --check /root/sum; leasehold bindings | grep -c 2001:db8::", "\n60\n$")
	if !strings.Contains(said, "/etc/systemd/system/leasehold.service hides the package's own") {
		p.t.Errorf("the package does not say that its unit does not count: %s", said)
	}
	p.run(m, "rm /etc/systemd/system/leasehold.service; systemctl daemon-reload; systemctl restart leasehold")
	p.awaitReady(m)
	p.require(m, "grep -c ^leasehold: /etc/passwd; ps -o user= -C leasehold", `^1\nleaseho`)
	relay := func(server string) {
		p.t.Helper()
		out := p.another.Run(clitest.Binary(p.t), "query", "client-id", "00:03:00:01:02:00:00:00:00:01", "--udp", "--server", server)
		if n := strings.Count(out, "address 2001:db8::"); n != 60 {
			p.t.Errorf("%s answers with %d leases, want 60: %s", server, n, out)
		}
	}
	relay(m.AddrPort(547))
	relay("[ff05::1:3]:547")
	p.require(m, `exec 3<>/dev/tcp/127.0.0.1/5473; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3`, `(?m)^leasehold_udp_answers_fragmented_total 1$`)
}
