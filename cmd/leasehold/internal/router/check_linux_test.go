package router

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/kernel"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// countingKernel counts the lookups of a real kernel.
type countingKernel struct {
	*kernel.Kernel
	lookups int
}

func (k *countingKernel) Lookup(to netip.Addr, from int) (table.Path, error) {
	k.lookups++
	return k.Kernel.Lookup(to, from)
}

// realRouter has the uplink eth0, and customers on cust1. ip runs commands that are separated by semicolons.
func realRouter(t testing.TB, customers int, tableID uint32, sets ...string) (c *checked, ip func(commands string)) {
	host, k := netlab.New(t).Host("router"), &countingKernel{}
	host.Sysctl("net/ipv6/conf/all/forwarding", "1")
	ip = func(commands string) {
		t.Helper()
		host.Run("sh", "-ec", "ip -6 "+strings.ReplaceAll(commands, ";", "; ip -6 "))
	}
	ip("link add cust1 up type veth peer name peer1; link set peer1 up; address add 2001:db8:1::1/64 dev cust1 nodad; route add default via fe80::1 dev eth0")
	errtest.Must(t, host.Do(func() (err error) { k.Kernel, err = kernel.Open(kernel.Config{Table: tableID}); return err }))
	t.Cleanup(func() { _ = k.Close() })
	c = newChecked(t, k, sets...)
	waittest.Until(t, "the links have a carrier", func() bool { return !strings.Contains(host.Run("ip", "link"), "NO-CARRIER") })
	errtest.Must(t, c.initTable(nil, nil))
	for n := 1; n <= customers; n++ {
		c.lease(n, "2001:db8:1::1")
	}
	errtest.Must(t, c.install())
	return c, ip
}

func TestKernelSaysWherePacketsGo(t *testing.T) {
	t.Parallel()
	c, ip := realRouter(t, 2, 0, `findings.silence=[{id: routes-diverted, subject: "2001:db8:8000:200::/55", reason: meant}]`)
	const found = "warning routes-diverted cust1: Packets for 1 prefix behind cust1 do not take the customer's route; 2001:db8:8000:100::/56: "
	for commands, want := range map[string][]string{
		"route add P via fe80::dead dev cust1":                                {found + "its packets go via fe80::dead dev cust1 (table 254, proto 3, metric 1024)"},
		"route add P dev cust1":                                               {found + "its packets go dev cust1"},
		"route add 2001:db8:8000:180::/57 via fe80::c dev eth0":               {found + "its packets go via fe80::c dev eth0"},
		"route add blackhole P":                                               {found + "the kernel drops"},
		"route add unreachable 2001:db8:8000:100::/64":                        {found + "the kernel drops"},
		"rule add to P prohibit":                                              {found + "the kernel drops"},
		"rule add iif eth0 table 7; route add P via fe80::7 dev eth0 table 7": {found + "its packets go via fe80::7 dev eth0 (table 7"},
		"route add 2001:db8:8000:200::/56 via fe80::dead dev cust1":           {"note routes-diverted"},
		"route add P via fe80::c dev cust1":                                   nil,
		"route add P via fe80::dead dev cust1 metric 2000":                    nil,
		"route add blackhole 2001:db8:8000::/40":                              nil,
		"address add 2001:db8:8000:100::1/64 dev cust1 nodad":                 nil,
		"rule add iif lo table 7; route add default dev eth0 table 7":         nil,
		"rule add iif cust1 table 7; route add default dev eth0 table 7":      nil,
		"rule add from 2001:db8::/32 table 7; route add blackhole P table 7":  nil,
	} {
		commands = strings.ReplaceAll(commands, "P", prefixOf(1).String())
		ip(commands)
		c.require(commands, want...)
		ip(strings.NewReplacer(" add ", " delete ", " nodad", "").Replace(commands))
		c.require("after " + commands)
	}
}

func TestRoutesInATableOfTheirOwn(t *testing.T) {
	t.Parallel()
	c, ip := realRouter(t, 1, 7)
	ip("rule add fwmark 1 table 7")
	c.require("with a rule for marked packets")
	if followed, unclear, err := c.followRoutes(c.table.Routes()); followed != 0 || unclear != 1 || err != nil {
		t.Errorf("%d followed, %d unclear, %v", followed, unclear, err)
	}
	ip("rule add iif eth0 table 7")
	c.require("with a rule for the uplink")
	ip("route add " + prefixOf(1).String() + " via fe80::dead dev cust1 table 7")
	c.require("with another route", "warning routes-diverted")
}

func TestChecksShareTheRoutes(t *testing.T) {
	t.Parallel()
	c, ip := realRouter(t, 3*routesPerCheck, 0)
	errtest.Must(t, c.check())
	if n := c.kernel.(*countingKernel).lookups; n != 2*routesPerCheck {
		t.Errorf("a check has made %d lookups", n)
	}
	last := c.paths.queue[len(c.paths.queue)-1].Prefix.String()
	ip("route add blackhole " + last)
	c.require("before its turn")
	c.require("at its turn", last)
	ip("route delete blackhole " + last)
	c.require("at the next check")
}

// BenchmarkCheck measures one check of the service, for a few routes and for many. It needs root.
func BenchmarkCheck(b *testing.B) {
	for name, routes := range map[string]int{"2000": 2000, "100000": 100_000} {
		b.Run(name, func(b *testing.B) {
			c, _ := realRouter(b, routes, 0)
			for b.Loop() {
				errtest.Must(b, c.check())
			}
		})
	}
}
