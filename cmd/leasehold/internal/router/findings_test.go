package router

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/logtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// checked is a service that does not run. The test fills its table, and calls its checks.
type checked struct {
	*service
	t   testing.TB
	log logtest.Buffer
}

func newChecked(t testing.TB, k Kernel, sets ...string) *checked {
	cfg, _, err := config.ParseRoutes("file", []byte("{servers: [server], interfaces: [cust*, ppp*]}"), sets)
	errtest.Must(t, err)
	c := &checked{t: t}
	log := slog.New(slog.NewTextHandler(&c.log, nil))
	c.service, err = newService(cfg, k, log, newOutput(slog.New(slog.DiscardHandler)))
	errtest.Must(t, err)
	c.proc = fstest.MapFS{}
	return c
}

// prefixOf is the prefix of the customer of a number: 2001:db8:8000:100::/56 for 1.
func prefixOf(n int) netip.Prefix {
	return netip.MustParsePrefix(fmt.Sprintf("2001:db8:%x:%x00::/56", 0x8000+n>>8, n&0xff))
}

// lease reports a customer of a number, who is at fe80::c behind the link-address. Without one, the lease has no relay data.
func (c *checked) lease(n int, link string, id ...requestor.Option) {
	client := &requestor.Client{DUID: fmt.Append(nil, n), Prefixes: []requestor.Prefix{{Prefix: prefixOf(n), Valid: 3600}}, HasRelay: link != ""}
	if link != "" {
		client.Relay.Levels = []requestor.Level{{Link: netip.MustParseAddr(link), Peer: netip.MustParseAddr("fe80::c"), Options: id}}
	}
	c.table.Apply(client, netip.MustParsePrefix("2001:db8:1::/64"), time.Now())
}

// require checks that there are as many findings as texts, and that each has its text.
func (c *checked) require(when string, want ...string) {
	c.t.Helper()
	errtest.Must(c.t, c.check())
	found, err := c.find(nil)
	errtest.Must(c.t, err)
	requireFindings(c.t, when, found, want...)
}

func requireFindings(t testing.TB, when string, found []*diagnose.Finding, want ...string) {
	t.Helper()
	var got []string
	ok := len(found) == len(want)
	for i, f := range found {
		got = append(got, fmt.Sprintf("%s %s %s: %s; %s; %s", f.GetSeverity(), f.GetId(), f.GetSubject(), f.GetTitle(), f.GetEvidence(), f.GetCure()))
		ok = ok && strings.Contains(got[i], want[i])
	}
	if !ok {
		t.Errorf("%s: findings %q, want %q", when, got, want)
	}
}

func (c *checked) setInterfaces(all ...table.Interface) {
	c.table.Update(table.Update{All: true, Interfaces: all})
	c.table.Plan()
}

func port(index int, name string, addresses ...string) table.Interface {
	i := table.Interface{Index: index, Name: name, Up: true}
	for _, a := range addresses {
		i.Addresses = append(i.Addresses, netip.MustParsePrefix(a))
	}
	return i
}

func TestFindingsOfARound(t *testing.T) {
	var links []netip.Prefix
	for n := range 8 {
		links = append(links, prefixOf(n))
	}
	for want, r := range map[string]round{
		"critical routes-link-unknown leasehold-routes: This router has no customer link":     {},
		"critical routes-link-unknown leasehold-routes: The servers know no link":             {links: links, unknown: links},
		"note routes-link-unknown leasehold-routes: The servers do not know 1 link":           {links: links, unknown: links[:1]},
		"2001:db8:8000:400::/56\nand 2 more":                                                  {links: links, unknown: links[:7]},
		"critical routes-unanswered leasehold-routes: No server answers this router; refused": {links: links, err: errors.New("refused")},
		"No server answers for some links":                                                    {links: links, answered: 7, err: errors.New("too large")},
	} {
		c := newChecked(t, &site{})
		c.lastRound = &r
		c.require("after a round", want)
	}
}

func TestKernelSettings(t *testing.T) {
	for settings, want := range map[string][]string{
		"conf/all/forwarding=1 neigh/default/gc_thresh3=2":    nil,
		"conf/all/forwarding=1 neigh/default/gc_thresh3=1":    {"warning routes-neighbours"},
		"conf/all/forwarding=1":                               nil,
		"conf/all/forwarding=0 conf/cust1/force_forwarding=0": {"critical routes-forwarding"},
		"conf/all/forwarding=0 conf/cust1/force_forwarding=1": nil,
	} {
		c, proc := newChecked(t, &site{}), fstest.MapFS{}
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			proc["sys/net/ipv6/"+name] = &fstest.MapFile{Data: []byte(value + "\n")}
		}
		c.proc = proc
		c.lease(1, "2001:db8:1::1")
		c.setInterfaces(port(2, "cust1", "2001:db8:1::1/64"))
		c.require(settings, want...)
	}
}

func TestEachReasonHasItsCure(t *testing.T) {
	cures := map[string]bool{"": true}
	for cause := table.NoRelayData; cause <= table.KernelRefuses; cause++ {
		cure, _ := cureOf(cause)
		if cures[cure] {
			t.Errorf("cause %d has no cure of its own", cause)
		}
		cures[cure] = true
	}
	c, down := newChecked(t, &site{}), port(3, "cust2", "2001:db8:2::1/64")
	down.Up = false
	c.lease(1, "")
	c.lease(2, "2001:db8:2::1")
	c.lease(3, "2001:db8:3::1")
	c.lease(4, "2001:db8:1::1")
	c.setInterfaces(port(2, "cust1", "2001:db8:1::1/64"), down)
	c.setInterfaces(port(2, "cust1", "2001:db8:9::1/64"), down)
	c.require("with four reasons", "No lease confirms 1 route; 2001:db8:8000:400::/56: no interface is on the link of 2001:db8:1::1; Give the customers' interface its address",
		"; Let the DHCP server store relay data", "; Give the customers' interface its address", "; Set the interface up")
}

// The service starts when a network manager has taken the address, and with it the routes, from a port without a carrier.
func TestDeadPortWithoutAddress(t *testing.T) {
	c, dead := newChecked(t, &site{}), port(3, "cust2")
	dead.NoCarrier = true
	c.setInterfaces(port(2, "cust1", "2001:db8:1::1/64"), dead)
	c.require("without customers")
	c.lastRound, c.proc = &round{links: []netip.Prefix{prefixOf(0)}}, fstest.MapFS{"net/udp6": {}}
	c.require("without a relay", "port 547\ncust2 has no carrier and no global address; Start the relay program. dhcrelay does not start")
	c.lease(2, "2001:db8:2::1")
	c.table.Plan()
	c.require("with a customer", "warning routes-no-carrier cust2", "routes-no-relay", "keep addresses without a carrier")
}

func TestEndedSessionsAreNoWarning(t *testing.T) {
	c, session := newChecked(t, &site{}, "interface_ids.names=true"), port(2, "ppp0", "2001:db8:1::1/128")
	session.Session, session.Peers, session.PeerSince = true, []netip.Addr{netip.MustParseAddr("fe80::c")}, time.Now()
	c.lease(1, "2001:db8:1::1", requestor.Option{Code: dhcpv6.OptionInterfaceID, Data: []byte("ppp0")})
	session.NoCarrier = true
	c.setInterfaces(session)
	c.require("while it ends")
	session.Peers, session.PeerSince = []netip.Addr{netip.MustParseAddr("fe80::d")}, time.Now().Add(time.Minute)
	c.setInterfaces(session)
	c.require("when another customer has the name", "note routes-unplaced")
	c.setInterfaces()
	c.require("when it is gone", "note routes-unplaced")
	session.Addresses, session.Peers = nil, nil
	c.setInterfaces(session)
	c.require("when a customer without IPv6 has the name", "note routes-unplaced")
}

func TestFindingsAreBoundedAndLoggedOnce(t *testing.T) {
	c, registry := newChecked(t, &site{}, "findings.silence=[{id: routes-no-carrier, subject: cust1, reason: spare}]"), prometheus.NewRegistry()
	registry.MustRegister(c.metrics.findings)
	var ports []table.Interface
	for n := 1; n <= 100; n++ {
		ports = append(ports, port(n, fmt.Sprint("cust", n), fmt.Sprintf("2001:db8:%d::1/64", n)))
		ports[n-1].NoCarrier = true
		c.lease(n, fmt.Sprintf("2001:db8:%d::1", n))
	}
	ports[9].Name += "\xff"
	c.setInterfaces(ports...)
	require := func(want string) {
		t.Helper()
		errtest.Must(t, c.check())
		families, err := registry.Gather()
		errtest.Must(t, err)
		series, log := 0, c.log.String()
		for _, f := range families {
			series += len(f.GetMetric())
		}
		got := fmt.Sprintf("%d series, %d begun, %d ended", series, strings.Count(log, "msg=finding "), strings.Count(log, "has ended"))
		if got != want || strings.Contains(log, "subject=cust1 ") {
			t.Errorf("%s, want %s, and none of cust1:\n%s", got, want, log)
		}
	}
	require("20 series, 0 begun, 0 ended")
	require("20 series, 20 begun, 0 ended")
	require("20 series, 20 begun, 0 ended")
	for i := range ports {
		ports[i].NoCarrier = false
	}
	c.setInterfaces(ports...)
	require("0 series, 20 begun, 20 ended")
}
