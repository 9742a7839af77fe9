package systemtest

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// doctor returns "ID SUBJECT" for each warning and critical finding of doctor on the router.
func (r *routesRig) doctor() (found []string) {
	r.t.Helper()
	out, _ := r.router.TryRun("env", "-u", cli.ClusterVariable, cli.NodeFileVariable+"="+filepath.Join(r.Lab.Dir(), "none.yaml"), r.node.Binary, "doctor", "--json")
	for line := range strings.Lines(out) {
		var f struct{ ID, Subject, Severity string }
		if err := json.Unmarshal([]byte(line), &f); err != nil {
			r.t.Fatalf("%s: %v", out, err)
		}
		if f.Severity != "note" {
			found = append(found, f.ID+" "+f.Subject)
		}
	}
	slices.Sort(found)
	return found
}

// TestRoutesFindings: every route is right, and yet customers are offline. doctor, the service's log and its metrics name each cause.
func TestRoutesFindings(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	needs(t, "curl", "curl")
	r := newRoutesRig(t, "poll_interval: 1s\nhttp: {listen: '[::1]:5479'}\n")
	r.router.Sysctl("net/ipv6/conf/all/forwarding", "1")
	relay, err := r.router.ListenPacket("udp6", "[::]:547")
	errtest.Must(t, err)
	defer relay.Close()
	// Nobody is behind cust0. The router is on the link of vlan30, whose customers have another relay or another program's route.
	r.ports.Run("ip", "link", "set", "cust0", "down")
	r.router.Run("sh", "-ec", "ip link add vlan30 up type veth peer name peer30; ip link set peer30 up; ip address add 2001:db8:30::1/64 dev vlan30 nodad")
	r.router.Run("ip", "route", "add", customerPrefix(4), "via", "fe80::4", "dev", "vlan30")
	onVLAN := func(n int, link string) string {
		return strings.Replace(customerLease(n, "cust1", n, twoHours), routesGateways["cust1"], link, 1)
	}
	r.push(`{"change":"link","link":"link30","prefixes":["2001:db8:30::/64"]}`,
		customerLease(1, "cust1", 1, twoHours), customerLease(2, "cust2", 2, twoHours), onVLAN(3, "2001:db8:30::2"), onVLAN(4, "2001:db8:30::1"))
	r.start()
	r.await("the table stands", func() routeTable {
		return routeTable{customerPrefix(1): "fe80::1 cust1", customerPrefix(2): "fe80::2 cust2"}
	})
	if found := r.doctor(); len(found) > 0 {
		t.Errorf("on a healthy router: %q", found)
	}

	r.router.Run("ip", "route", "add", customerPrefix(1), "via", "fe80::dead", "dev", "cust1")
	r.ports.Run("ip", "link", "set", "cust2", "down")
	errtest.Must(t, relay.Close())
	r.push(onVLAN(5, "2001:db8:30::1"))
	r.router.Sysctl("net/ipv6/conf/all/forwarding", "0")
	want := []string{"routes-diverted cust1", "routes-forwarding machine", "routes-no-carrier cust2", "routes-no-relay leasehold-routes", "routes-unlisted vlan30"}
	for _, finding := range want {
		logged := "msg=finding id=" + strings.Replace(finding, " ", " subject=", 1)
		clitest.Until(t, clitest.Deadline(t, time.Minute), logged, func() bool { return strings.Contains(r.command.Output(), logged) })
	}
	if found := r.doctor(); !slices.Equal(found, want) {
		t.Errorf("doctor finds %q, want %q", found, want)
	}
	metrics := r.router.Run("curl", "-sg", "--noproxy", "*", "http://[::1]:5479/metrics")
	if strings.Count(metrics, "\nleasehold_routes_finding{") != len(want) || !strings.Contains(metrics, `{id="routes-unlisted",severity="warning",subject="vlan30"} 1`) {
		t.Errorf("the metrics:\n%s", metrics)
	}
}

// TestLookingAtARouterIsATrial: the cluster does not take the queries of doctor and of --dry-run for those of a relay.
func TestLookingAtARouterIsATrial(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRoutesRig(t, "")
	r.doctor()
	r.run(0, nil, "--dry-run")
	var relay struct{ Trial bool }
	const ignoreRehearsal = `"$0" "$@" 2>/dev/null || true`
	out := r.node.Host.Run("sh", "-c", ignoreRehearsal, r.node.Binary, "relays", r.router.Addr.String(), "--json", "--cluster", r.node.GRPC)
	if err := json.Unmarshal([]byte(out), &relay); err != nil || !relay.Trial {
		t.Errorf("%v: %s", err, out)
	}
}
