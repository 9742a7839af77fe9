package systemtest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestRoutesOnce: the flags for scripts, the exit statuses, and what must change no route.
func TestRoutesOnce(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	const pool = "2001:db8:8000::/36"
	unprivileged := []string{needs(t, "setpriv", "util-linux"), "--bounding-set", "-net_admin", "--inh-caps", "-net_admin"}
	r := newRoutesRig(t, "interface_ids: {names: true}\nunreachable: [\""+pool+"\"]\n")
	r.push(customerLease(1, "cust1", 1, twoHours), customerLease(2, "cust2", 2, twoHours))
	r.router.Run("ip", "route", "add", customerPrefix(2), "via", "fe80::99", "dev", "cust1", "proto", "static")

	if _, log := r.run(1, unprivileged); !strings.Contains(log, "CAP_NET_ADMIN") {
		t.Errorf("without the right to change routes: %s", log)
	}
	if out, _ := r.run(0, unprivileged, "--once", "--dry-run"); !strings.Contains(out, customerPrefix(1)) {
		t.Errorf("--dry-run prints: %s", out)
	}
	r.require("after --dry-run", routeTable{})

	out, _ := r.run(0, nil, "--once", "--json")
	requireEvents(t, out, routeTable{pool: "add unreachable", customerPrefix(1): "add fe80::1 cust1", customerPrefix(2): "add fe80::2 cust2"})
	r.require("after --once", routeTable{pool: "unreachable", customerPrefix(1): "fe80::1 cust1", customerPrefix(2): "fe80::2 cust2"})
	if out, err := r.router.TryRun("ip", "route", "get", "2001:db8:8fff::1"); err == nil || !strings.Contains(out, "No route to host") {
		t.Errorf("an address of the pool that nobody has: %s", out)
	}
	out, _ = r.run(0, nil, "--once", "--json")
	requireEvents(t, out, routeTable{})

	nowhere := strings.Replace(customerLease(3, "cust3", 3, twoHours), fmt.Sprintf("%x", "cust3"), "01000000", 1)
	r.push(customerLease(1, "cust4", 1, twoHours), customerRelease(2), nowhere)
	out, _ = r.run(2, nil, "--once", "--json")
	requireEvents(t, out, routeTable{customerPrefix(1): "change fe80::1 cust4", customerPrefix(2): "remove fe80::2 cust2", customerPrefix(3): "unplaced"})
	r.require("after changes", routeTable{pool: "unreachable", customerPrefix(1): "fe80::1 cust4"})
	if out := r.router.Run("ip", "-6", "route", "show", "proto", "static"); !strings.Contains(out, customerPrefix(2)+" via fe80::99") {
		t.Errorf("another program's route is gone: %s", out)
	}
	r.run(2, nil, "--once", "--dry-run", "--set", "interfaces=[cust0]") // the server knows no link
	if _, err := os.Stat(r.flags[len(r.flags)-1]); err == nil {
		t.Error("--once has written the state file")
	}
}

// requireEvents compares the output of --json with "EVENT NEXT-HOP INTERFACE" for each prefix.
func requireEvents(t *testing.T, out string, want routeTable) {
	t.Helper()
	got := routeTable{}
	for line := range strings.Lines(out) {
		var e struct {
			Event, Prefix, Via, Interface, Reason string
			Unreachable                           bool
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil || (e.Event == "unplaced") != (e.Reason != "") {
			t.Fatalf("%s: %v", line, err)
		}
		if e.Unreachable {
			e.Via += "unreachable"
		}
		got[e.Prefix] += strings.TrimSpace(e.Event + " " + e.Via + " " + e.Interface)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
}

// TestRoutesOutliveAnswersThatAreCutOff: the command starts on a full table, and each connection ends in the middle of its answer.
func TestRoutesOutliveAnswersThatAreCutOff(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRoutesRig(t, "active: false\npoll_interval: 1s\n")
	var leases []string
	for n := range 200 {
		leases = append(leases, customerLease(n, "cust1", n+1, twoHours))
	}
	r.push(leases...)
	r.run(0, nil, "--once")
	all, monitor := r.await("the table stands", r.wanted), r.monitor()

	var limit, cuts atomic.Int64
	limit.Store(5000)
	server := r.proxy(io.Discard, &limit, &cuts)
	r.run(1, nil, "--once", "--server", server)
	r.require("after --once", all)
	before := cuts.Load()
	r.start("--server", server)
	clitest.Until(t, clitest.Deadline(t, time.Minute), "answers are cut off", func() bool { return cuts.Load() >= before+4 })
	r.require("while answers are cut off", all)

	r.push(customerRelease(0))
	limit.Store(1 << 40)
	r.await("an answer is whole", r.wanted)
	if changes := monitor.changes(); len(changes) != 1 {
		t.Errorf("one lease has ended, and these routes have changed: %v", changes)
	}
}

// TestRoutesOfACustomerWhoMovesBetweenTwoQueries: it goes from a link that is not yet asked for to one that is answered, so neither
// answer has it.
func TestRoutesOfACustomerWhoMovesBetweenTwoQueries(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRoutesRig(t, "active: false\npoll_interval: 1s\n")
	r.push(customerLease(1, "cust2", 1, twoHours))
	r.run(0, nil, "--once")
	monitor := r.monitor()
	var limit, cuts atomic.Int64
	limit.Store(1 << 40)
	asked, moved := make(chan struct{}), make(chan struct{})
	hold := sync.OnceFunc(func() {
		close(asked)
		select {
		case <-moved:
		case <-t.Context().Done():
		}
	})
	r.start("--server", r.proxy(queryTap(func(query []byte) {
		if bytes.Contains(query, net.ParseIP(routesGateways["cust2"])) {
			hold()
		}
	}), &limit, &cuts))
	select {
	case <-asked:
	case <-clitest.Deadline(t, time.Minute).Done():
		t.Fatal("the link of cust2 is not asked for")
	}
	r.push(customerLease(1, "cust1", 1, twoHours))
	close(moved)
	r.await("the route has moved", r.wanted)
	if changes := monitor.changes()[customerPrefix(1)]; len(changes) != 1 {
		t.Errorf("want one step: %q", changes)
	}
}

// TestRoutesWithoutSubscription checks a router that does not subscribe. Changes must reach the router long before its next full round of queries. `leasehold
// relays` must still show the result of the last full round, not only that of the small queries for changes.
func TestRoutesWithoutSubscription(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRoutesRig(t, "active: false\npoll_interval: 1h\n")
	r.push(customerLease(1, "cust1", 1, twoHours), customerLease(2, "cust2", 2, twoHours), customerLease(3, "cust2", 3, twoHours))
	r.start()
	r.await("the table stands", r.wanted)
	monitor := r.monitor()
	r.push(customerLease(1, "cust2", 1, twoHours), customerLease(2, "cust1", 2, twoHours), customerRelease(3))
	r.await("two have moved, and one has left", r.wanted)
	r.push(customerLease(4, "cust1", 4, twoHours))
	r.await("one has come", r.wanted)
	for prefix, changes := range monitor.changes() {
		if len(changes) != 1 {
			t.Errorf("%s: want one step: %q", prefix, changes)
		}
	}
	if out := r.node.Host.Run(r.node.Binary, "relays", "--cluster", r.node.GRPC); !strings.Contains(out, "got 3 leases") {
		t.Errorf("the queries for changes hide the answers of the round:\n%s", out)
	}
}

// TestRoutesThroughALeasedAddress checks that a leased address with a host route can be the next hop of other routes. This must work for a prefix that
// is delegated behind the address, and for a route that an operator adds.
func TestRoutesThroughALeasedAddress(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	const address = "2001:db8:3::50"
	r := newRoutesRig(t, "interface_ids: {names: true}\nfurther_links: [{prefix: '2001:db8:9::/64', interface: cust4}]\n")
	level := fmt.Sprintf(`{"link":"2001:db8:3::1","peer":%%q,"interface_id":"%x"}`, "cust4")
	r.push(fmt.Sprintf(`{"address":%q,"duid":"00030001020000000050","iaid":1,"valid":7200,"relays":[`+level+`]}`, address, "fe80::50"))
	r.start()
	want := routeTable{address: " cust4"}
	r.await("the host route stands", func() routeTable { return want })
	r.push(fmt.Sprintf(`{"prefix":%q,"duid":"00030001020000000051","iaid":1,"valid":7200,"relays":[`+level+`,{"link":"2001:db8:9::1","peer":"fe80::51"}]}`,
		customerPrefix(1), address))
	want[customerPrefix(1)] = address + " cust4"
	r.await("the prefix has its route", func() routeTable { return want })
	r.router.Run("ip", "route", "add", "2001:db8:77::/48", "via", address)
	if out, _ := r.run(0, nil, "--dry-run"); out != "" {
		t.Errorf("another run would change: %s", out)
	}
}

// queryTap sees what the command sends, before the node does.
type queryTap func([]byte)

func (f queryTap) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}

// proxy listens on the router's loopback and passes connections on to the node. It ends each after limit octets of answers, and counts it.
func (r *routesRig) proxy(tap io.Writer, limit, cuts *atomic.Int64) (address string) {
	ln, err := r.router.Listen("tcp", "[::1]:0")
	errtest.Must(r.t, err)
	var all sync.WaitGroup
	r.t.Cleanup(func() {
		ln.Close()
		if r.command != nil {
			r.command.Kill()
		}
		all.Wait()
	})
	all.Go(func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			all.Go(func() {
				defer client.Close()
				node, err := r.router.Dial(r.t.Context(), net.Dialer{}, "tcp", r.node.Leasequery)
				if err != nil {
					return
				}
				all.Go(func() { _, _ = io.Copy(node, io.TeeReader(client, tap)); node.Close() })
				if _, err := io.CopyN(client, node, limit.Load()); err == nil {
					cuts.Add(1)
				}
			})
		}
	})
	return ln.Addr().String()
}

// TestRoutesReportASilentNextHop: a lease names a link-local address that nobody has, as when Kea keeps an old one.
func TestRoutesReportASilentNextHop(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	needs(t, "ping", "iputils-ping")
	r := newRoutesRig(t, "")
	r.router.Sysctl("net/ipv6/neigh/cust1/retrans_time_ms", "10")
	r.push(customerLease(1, "cust1", 1, twoHours))
	r.start("--json")
	want := r.await("the table stands", r.wanted)
	var sent time.Time
	clitest.Until(t, clitest.Deadline(t, 2*time.Minute), "the next hop is reported", func() bool {
		if time.Since(sent) > 700*time.Millisecond { // the kernel forgets a neighbour that has failed
			_, _ = r.router.TryRun("ping", "-c1", "-W0.1", "2001:db8:8001::1") // it gets no answer
			sent = time.Now()
		}
		return strings.Contains(r.command.Output(), `{"event":"silent","prefix":"2001:db8:8001::/48","via":"fe80::1","interface":"cust1"}`)
	})
	r.require("with a silent next hop", want)
}
