package systemtest

import (
	"fmt"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// onRouter runs the packaged `leasehold routes` against the package's example node, with doctor beside it. Then the node is gone, and the
// route comes from the state file. The route outlasts an upgrade and the removal of the package.
func (p *packaged) onRouter() {
	const (
		route  = "ip -6 route show proto 139 | grep '^2001:db8:8000::/56 via fe80::1 dev cust1 '"
		doctor = "leasehold doctor 2>&1 && echo status 0 || echo status $?"
		pid    = "$(systemctl show --property MainPID --value leasehold-routes)"
	)
	m := p.router
	await := func(script string) {
		p.t.Helper()
		p.run(m, fmt.Sprintf("for i in {1..600}; do %s && exit; sleep 0.1; done; exit 1", script))
	}
	m.Sysctl("net/ipv6/conf/all/forwarding", "1")
	p.install(m, "new")
	relay, err := m.ListenPacket("udp6", "[::]:547")
	errtest.Must(p.t, err)
	defer relay.Close()
	p.run(m, `ip link add cust1 up type veth peer name peer1; ip link set peer1 up; ip address add 2001:db8:1::1/64 dev cust1 nodad
leasehold feed push --source example <<'END'
{"change":"link","link":"cust1","prefixes":["2001:db8:1::/64"]}
{"prefix":"2001:db8:8000::/56","duid":"00:03:00:01:02:00:00:00:00:01","iaid":1,"valid":7200,"link":"cust1","relays":[{"link":"2001:db8:1::1","peer":"fe80::1"}]}
END
umask 077; echo '{servers: ["::1"], interfaces: ["cust*"]}' >/etc/leasehold/routes.yaml`)
	p.require(m, doctor, `(?s)^\d critical.*\[routes-differ\].*status 1\n$`)
	p.run(m, "! systemctl is-enabled leasehold-routes && systemctl enable --now leasehold-routes")
	await(route)
	p.require(m, "grep -E '^Cap(Eff|Bnd)' /proc/"+pid+"/status; stat -c %U /proc/"+pid, `^CapEff:\s0+3000\nCapBnd:\s0+3000\nleasehold-routes\n$`)
	p.require(m, "stat -c '%U:%G %a' /etc/leasehold/routes.yaml", "^root:leasehold-routes 640\n$")
	p.require(m, doctor, `^No fault is seen. Checked: /etc/leasehold/routes.yaml, 1 link, 1 route, (?s:.*)status 0\n$`)
	p.run(m, "before="+pid+"; dpkg --no-triggers --install /root/new/*.deb </dev/null; [ "+pid+" != $before ] && [ "+pid+" != 0 ] && "+route)
	await("grep -q 2001:db8:8000:: /var/lib/leasehold-routes/routes.json")

	p.run(m, "systemctl disable --now leasehold; systemctl stop leasehold-routes; ip -6 route flush proto 139; systemctl start leasehold-routes")
	await(route)
	p.require(m, "leasehold doctor --json | grep -o '\"id\":\"[a-z-]*' || :", `^"id":"routes-unanswered\n"id":"not-checked\n$`)
	errtest.Must(p.t, relay.Close())
	await("journalctl -u leasehold-routes | grep routes-no-relay") // the unit's sandbox lets the service see that too
	p.run(m, "systemctl stop leasehold-routes")
	p.require(m, doctor, `(?s)does not run \[not-running\][^[]*New customers get no route\. The routes that exist stay, also`)
	p.require(m, "setpriv --reuid nobody leasehold routes --dry-run --config /etc/leasehold/routes.yaml 2>&1 || :", `permission denied; use sudo`)
	p.run(m, "systemctl start leasehold-routes")
	p.run(m, "dpkg --purge leasehold; ! systemctl is-active leasehold-routes && "+route)
	p.require(m, ourFiles, `^$`)
}
