package systemtest

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

const overdueLifetime = 10 * time.Second

// TestRoutesOutliveTheAgent: real clients renew at Kea while its agent is stopped. They stay reachable, also after the router has
// restarted without its state file. When the agent is back, the route of the customer who has left goes.
func TestRoutesOutliveTheAgent(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	needs(t, "/usr/sbin/dhcrelay", "isc-dhcp-relay")
	p := newRoutesPage(t, fmt.Sprintf(`"valid-lifetime": %[1]v, "preferred-lifetime": %[1]v, "renew-timer": 3, "rebind-timer": 6,`, overdueLifetime.Seconds()))
	p.follow("dhcrelay")
	subscriber := p.services[len(p.services)-1]
	// A second command only polls. It has a routing table of its own, which the monitor shows too.
	poller := p.show(p.start(p.router, "exec leasehold routes --state-file '' --set active=false --set table=100"))
	p.services = append(p.services, poller)
	p.await("the poller has both routes", p.router, "[ $(ip -6 route show table 100 | grep -c /56) = 2 ]")
	monitor := (&routesRig{t: t, router: p.router}).monitor()

	p.agent.Stop(time.Minute)
	p.pingFor(3*overdueLifetime, p.addresses...)
	if changes := monitor.changes(); len(changes) > 0 {
		t.Errorf("routes have changed while the agent is stopped: %v", changes)
	}
	for _, log := range []string{subscriber.Output(), poller.Output()} {
		if strings.Count(log, "leases are overdue") != 1 {
			t.Errorf("want one warning of overdue leases:\n%s", log)
		}
	}
	if out, _ := p.try(p.router, "echo 'state_file: "+p.stateFile()+"' >>/etc/leasehold/routes.yaml; leasehold doctor"); !strings.Contains(out, "2 routes stay") {
		t.Errorf("doctor on the router:\n%s", out)
	}

	p.boot()
	errtest.Must(t, os.Remove(p.stateFile()))
	p.linksUp()
	p.startRoutes()
	p.startUnit("dhcp6-relay", "")
	p.awaitPings()
	monitor = (&routesRig{t: t, router: p.router}).monitor()
	p.clients[1].Kill() // it sends no Release
	p.pingFor(overdueLifetime+4*time.Second, p.addresses...)

	p.startAgent()
	left, restarted := strings.TrimSuffix(p.addresses[1], "1")+"/56", p.services[len(p.services)-2]
	clitest.Until(t, clitest.Deadline(t, time.Minute), "no lease is overdue, and the route of the customer who has left is gone", func() bool {
		return strings.Contains(restarted.Output(), "no lease is overdue") && p.router.Run("ip", "-6", "route", "show", left) == ""
	})
	p.pingFor(time.Second, p.addresses[0])
	if changes := monitor.changes(); len(changes) != 1 || len(changes[left]) != 1 {
		t.Errorf("only the route to %s should have changed, and once: %v", left, changes)
	}
}

// pingFor pings the addresses in turn for so long, and requires each answer.
func (p *routesPage) pingFor(d time.Duration, addresses ...string) {
	p.t.Helper()
	for began := time.Now(); time.Since(began) < d; {
		for _, a := range addresses {
			if out, err := p.kea.TryRun("ping", "-c2", "-i0.2", "-W5", a); err != nil || !strings.Contains(out, " 2 received") {
				p.t.Fatalf("after %v: %v: %s", time.Since(began), err, out)
			}
		}
	}
}
