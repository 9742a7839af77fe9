package systemtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/feed/leasetest"
)

// pageDatabase is a database of Debian, as somebody has it before docs/kea-database.md.
type pageDatabase struct {
	name, unit   string
	kind, schema string // Kea's two names for it
	section      int    // its block of commands in the page
	create       string // makes Kea's user, and its database from /root/schema
	client       string // runs the statement after it
}

func pageDatabases() []pageDatabase {
	return []pageDatabase{
		{leasetest.PostgreSQL, "postgresql", "postgresql", "pgsql", 1, `runuser -u postgres -- psql -c "CREATE ROLE kea LOGIN PASSWORD 'secret'" -c 'CREATE DATABASE kea OWNER kea'
PGPASSWORD=secret psql -q -v ON_ERROR_STOP=1 -h 127.0.0.1 kea kea </root/schema`, "runuser -u postgres -- psql kea -c"},
		{leasetest.MariaDB, "mariadb", "mysql", "mysql", 2, `mariadb -e "CREATE DATABASE kea; CREATE USER kea@localhost IDENTIFIED BY 'secret'; GRANT ALL ON kea.* TO kea@localhost"
mariadb -u kea -psecret kea </root/schema`, "mariadb kea -e"},
	}
}

// TestDatabasePage: somebody whose Kea has its leases in a database installs the package, and does what docs/kea-database.md says, word for word.
// The database, Kea and the agent run under systemd, with their own units. Kea is the first in PATH.
func TestDatabasePage(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("dpkg"); err != nil || runtime.GOARCH != "amd64" {
		t.Skip("needs Debian on amd64")
	}
	kea, files := leasetest.FindKea(t), t.TempDir()
	buildPackage(t, filepath.Join(files, "root"), "amd64", clitest.Binary(t), "v1.0.0")
	packKea(t, kea, files)
	for _, d := range pageDatabases() {
		t.Run(d.name, func(t *testing.T) {
			if _, err := os.Stat("/lib/systemd/system/" + d.unit + ".service"); err != nil {
				t.Skip("needs Debian's package of " + d.name)
			}
			copyProgram(t, kea.Schema(d.schema), filepath.Join(files, "root/schema"))
			followDatabasePage(t, kea, d, files)
		})
	}
}

// packKea lays a Kea of internal/tools/kea/unpack over the installed one, in the files of a machine. It brings its own libraries.
func packKea(t *testing.T, kea leasetest.Kea, files string) {
	if kea.Program("kea-dhcp6") == "/usr/sbin/kea-dhcp6" {
		return
	}
	out, err := exec.Command("bash", "-euc", `cd "$1"; usr=$0 lib=lib/x86_64-linux-gnu
mkdir -p opt/kea usr/sbin usr/$lib etc/systemd/system
cp -R "$usr/$lib" opt/kea/lib
cp -R "$usr/$lib/kea" usr/$lib
cp "$usr/sbin/kea-dhcp6" opt/kea
cp "$usr"/lib/systemd/system/kea-dhcp6-server.service etc/systemd/system
printf '#!/bin/sh\nexec /opt/kea/lib/ld-linux-x86-64.so.2 --library-path /opt/kea/lib /opt/kea/kea-dhcp6 "$@"\n' >usr/sbin/kea-dhcp6
chmod +x usr/sbin/kea-dhcp6`, kea.Program(".."), files).CombinedOutput()
	if err != nil {
		t.Fatalf("copy Kea: %v: %s", err, out)
	}
}

// findInPage returns the group of a pattern in a page of the manual.
func findInPage(t *testing.T, page, pattern string) string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(clitest.ReadPages(t, page))
	if found == nil {
		t.Fatalf("docs/%s has nothing like %s", page, pattern)
	}
	return found[1]
}

func followDatabasePage(t *testing.T, kea leasetest.Kea, d pageDatabase, files string) {
	blocks := clitest.CodeBlocks(t, "kea-database.md", "sh")
	if len(blocks) != 6 {
		t.Fatalf("docs/kea-database.md has %d blocks of commands, want 6", len(blocks))
	}
	c := newNSCluster(t, 3)
	for _, n := range c.Nodes { // the page's nodes are 192.0.2.1 to 192.0.2.3
		n.GRPC = n.Host.Addr4.String() + ":5470"
		n.Process = n.Host.Start(n.Binary, "server", "--config", n.Config, "--set", "grpc.listen="+n.GRPC)
	}
	p, m, relay := &installPage{t: t}, c.Lab.Machines(files, "kea")[0], c.Lab.Host("relay")
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := m.Try("journalctl --no-pager --lines 40 --unit kea-dhcp6-server --unit leasehold-feed") // only for a report
			t.Log(log)
		}
	})
	client := &pageClient{t: t, relay: relay, server: m.AddrPort(547)}
	put := func(path, text string) { p.run(m, "cat >"+path+" <<'END'\n"+text+"END") }
	await := func(what, script string, right func(string) bool) {
		p.await(what, func() (string, error) { return m.Try(script) }, right)
	}
	has := func(address string) func(string) bool {
		return func(out string) bool { return strings.Contains(out, address+" ") }
	}

	// What is there before.
	p.run(m, fmt.Sprintf(`[[ $(kea-dhcp6 -v) == %d.%d.* ]]
cd /; rm -f /usr/sbin/policy-rc.d; dpkg --no-triggers --install /root/*.deb </dev/null
systemd-tmpfiles --create --prefix /run/mysqld --prefix /run/postgresql; systemctl start %s
%s`, kea.Release/100, kea.Release%100, d.unit, d.create))
	hooks, socket := "", findInPage(t, "kea.md", "(?m)^\\| 2\\.2, .*`(\"control-socket\": .*,)` \\|$")
	if kea.Release >= 206 {
		socket = findInPage(t, "kea.md", "(?m)^\\| .* and newer \\| `(\"control-socket\": .*,)` \\|$")
	}
	conf := strings.Replace(fmt.Sprintf(keaPageConf, m.Addr), `"type": "memfile", "lfc-interval": 3600`,
		fmt.Sprintf(`"type": %q, "host": "127.0.0.1", "name": "kea", "user": "kea", "password": "secret"`, d.kind), 1)
	configure := func(lines string) {
		put("/etc/kea/kea-dhcp6.conf", strings.Replace(conf, `"Dhcp6": {`, `"Dhcp6": {`+"\n"+lines, 1))
	}
	if kea.Release >= 207 {
		hooks = fmt.Sprintf(`{ "library": "libdhcp_%s.so" }`, d.schema)
	}
	configure(`"hooks-libraries": [` + hooks + "],")
	p.run(m, "systemctl start kea-dhcp6-server")
	before := client.lease(1)
	c.AwaitReady(t)

	// Steps 1 to 5.
	lines := clitest.CodeBlocks(t, "kea.md", "json")[0]
	if hooks != "" {
		lines = strings.Replace(lines, `"hooks-libraries": [`, `"hooks-libraries": [`+hooks+",", 1)
	}
	configure(lines + socket)
	p.run(m, clitest.CodeBlocks(t, "kea.md", "sh")[0])
	p.run(m, blocks[0])
	p.run(m, blocks[d.section])
	feed := clitest.CodeBlocks(t, "kea-database.md", "yaml")[0]
	if d.name != leasetest.PostgreSQL {
		feed = regexp.MustCompile(`postgres://.*`).ReplaceAllLiteralString(feed, findInPage(t, "kea-database.md", "the URL is `(mysql://[^`]*)`"))
	}
	put("/etc/leasehold/feed.yaml", feed)
	p.run(m, blocks[4])
	await("the agent is connected, has no trouble, and has sent the lease", blocks[5], func(out string) bool {
		return has(before)(out) && regexp.MustCompile(`(?m)^kea-a +kea +connected .* -$`).MatchString(out) // TROUBLE is the last column
	})

	live := client.lease(2)
	p.await("a relay is told of a new lease", func() (string, error) {
		return relay.TryRun(clitest.Binary(t), "query", "relay-id", pageRelayID, "--server", c.Nodes[2].Leasequery)
	}, has(live))
	p.run(m, "cd /; "+d.client+" 'DELETE FROM lease6 WHERE iaid = 1 << 24'") // the first client's
	await("the deleted lease has ended", blocks[5], func(out string) bool { return has(live)(out) && !has(before)(out) })
	p.run(m, `[ "$(systemctl show --property NRestarts --value leasehold-feed)" = 0 ]
journalctl --sync; log=$(journalctl --unit leasehold-feed); [[ $log != *"$(cat /etc/leasehold/database.password)"* ]]
! runuser -u nobody -- cat /etc/leasehold/database.password`)
}
