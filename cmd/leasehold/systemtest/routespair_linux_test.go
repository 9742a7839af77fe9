package systemtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestRoutesPageForAPair: a second router joins the first customer's link, as docs/routes.md says. The master fails, and the customer is
// reached through the other router, whose routes have not changed.
func TestRoutesPageForAPair(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	needs(t, "/usr/sbin/dhcrelay", "isc-dhcp-relay")
	needs(t, "keepalived", "keepalived")
	p := newRoutesPage(t, "")
	first, second, customer := p.router, p.Lab.Host("partner"), p.customers[0]
	customer.Run("sh", "-ec", `ip link set wan down; ip link set wan name first address 02:00:00:00:02:01
ip link add wan address 02:00:00:00:00:01 type bridge mcast_snooping 0
ip link add second type veth peer name cust1 netns `+second.Namespace()+`
for port in first second; do ip link set $port master wan up; done
ip link set wan up; ip -6 route replace default via fe80::1 dev wan`)
	second.Sysctl("net/ipv6/conf/all/forwarding", "1")
	second.Run("sh", "-ec", `ip address add 2001:db8::8/64 dev eth0; ip link add cust2 type veth peer name spare; ip link set spare up
for n in 1 2; do ip link set cust$n up; ip address add 2001:db8:$n::2/64 dev cust$n; done`)
	p.follow("dhcrelay")

	p.run(p.kea, p.block("sh", "router-8"))
	p.router = second // both routers have the same files
	p.startUnit("dhcp6-relay", "")
	p.startUnit("leasehold-routes", " --state-file "+p.stateFile()+".second")
	routes := p.await("the second router has the routes", second, `all=$(ip -6 route show proto 139); echo "$all"; [ $(grep -c /56 <<<"$all") = 2 ]`)

	p.run(first, "mkdir -p /etc/keepalived\n"+p.block("sh", "keepalived.conf"))
	p.run(second, "sed 's/priority 150/priority 100/' /etc/keepalived/keepalived.conf >/etc/keepalived/second.conf")
	for h, config := range map[*netlab.Host]string{first: "keepalived", second: "second"} {
		p.show(p.start(h, fmt.Sprintf("exec keepalived -nlP -f /etc/keepalived/%[1]s.conf -p %[2]s/%[1]s.pid -r %[2]s/%[1]s.vrrp", config, p.dir)))
	}
	const isMaster = "ip -6 address show vrrp.7 | grep fe80::7/64"
	p.await("the first router is the master", first, isMaster)
	customer.Run("ip", "-6", "route", "replace", "default", "via", "fe80::7", "dev", "wan")
	p.awaitPings()

	first.Run("ip", "link", "set", "cust1", "down")
	p.kea.Run("ip", "-6", "route", "add", p.addresses[0], "via", "2001:db8::8") // as a routing daemon would
	p.await("the second router is the master", second, isMaster)
	p.awaitPings()
	if now := p.run(second, "ip -6 route show proto 139"); strings.TrimSpace(now) != strings.TrimSpace(routes) {
		t.Errorf("the routes were\n%sand are after the takeover\n%s", routes, now)
	}
}
