package kernel

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

const (
	cust1  = 101 // the index of the interface
	metric = 1139
)

// router is a network namespace with the interface cust1, on which nothing changes by itself.
type router struct {
	*Kernel
	t    *testing.T
	host *netlab.Host
}

func newRouter(t *testing.T, cfg Config) *router {
	t.Parallel()
	r := &router{t: t, host: netlab.New(t).Host("router")}
	r.ip("link del "+netlab.Interface,
		"link add cust1 index 101 type veth peer name peer1 index 102",
		"link set cust1 addrgenmode none", "link set peer1 addrgenmode none", "link set peer1 up", "link set cust1 up",
		"address add 2001:db8:1::1/64 dev cust1 nodad", "address add fe80::ffff:1/64 dev cust1 nodad")
	var err error
	if r.Kernel, err = r.open(cfg); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *router) open(cfg Config) (k *Kernel, err error) {
	if err = r.host.Do(func() error { k, err = Open(cfg); return err }); err == nil {
		r.t.Cleanup(func() { _ = k.Close() })
	}
	return k, err
}

func (r *router) ip(commands ...string) string {
	r.t.Helper()
	file := filepath.Join(r.t.TempDir(), "batch")
	errtest.Must(r.t, os.WriteFile(file, []byte(strings.Join(commands, "\n")+"\n"), 0o600))
	return r.host.Run("ip", "-6", "-batch", file)
}

// apply fails the test unless exactly the changes in refused are refused, each with its error.
func (r *router) apply(refused map[int]error, changes ...table.Change) {
	r.t.Helper()
	failed, err := r.Apply(changes)
	if err != nil || len(failed) != len(refused) {
		r.t.Fatalf("Apply = %v, %v; want the refusals %v", failed, err, refused)
	}
	for i, want := range refused {
		if !errors.Is(failed[i], want) {
			r.t.Fatalf("change %d: %v, want %v", i, failed[i], want)
		}
	}
}

func (r *router) wantRoutes(want ...table.Route) {
	r.t.Helper()
	if got, err := r.Routes(); err != nil || !slices.Equal(got, want) {
		r.t.Fatalf("Routes = %v, %v; want %v", got, err, want)
	}
}

func (r *router) wantShown(selector, want string) {
	r.t.Helper()
	if got := r.ip("route show " + selector); !strings.Contains(got, want) {
		r.t.Fatalf("ip route show %s:\n%swant %q", selector, got, want)
	}
}

// notified takes the waiting notifications, and reports whether one was about a route or was lost. The kernel queues them before the
// program that made the change goes on.
func (r *router) notified() (found bool) {
	raw, err := r.events.SyscallConn()
	errtest.Must(r.t, err)
	_ = raw.Control(func(fd uintptr) {
		for b := make([]byte, unix.SizeofNlMsghdr); ; {
			_, _, err := unix.Recvfrom(int(fd), b, unix.MSG_DONTWAIT)
			if errors.Is(err, unix.EAGAIN) {
				return
			}
			kind := binary.NativeEndian.Uint16(b[4:])
			found = found || err != nil || kind == unix.RTM_NEWROUTE || kind == unix.RTM_DELROUTE
		}
	})
	return found
}

// route is the route to 2001:db8:N::/48, with N = 0x8000 + i.
func route(i int) table.Route {
	return table.Route{
		Prefix: netip.MustParsePrefix(fmt.Sprintf("2001:db8:%x::/48", 0x8000+i)),
		Via:    netip.MustParseAddr(fmt.Sprintf("fe80::%x", i+1)), Index: cust1, Metric: metric,
	}
}

func additions(n int) (changes []table.Change) {
	for i := range n {
		changes = append(changes, table.Change{New: route(i)})
	}
	return changes
}

func TestRouteIsAddedChangedAndRemoved(t *testing.T) {
	r := newRouter(t, Config{})
	first := route(0)
	moved, unreachable := first, table.Route{Prefix: first.Prefix, Metric: metric}
	moved.Via = netip.MustParseAddr("2001:db8:1::77")
	preferred := first
	preferred.Metric = 5
	var old table.Route
	for _, step := range []struct {
		route table.Route
		shown string
	}{
		{first, "2001:db8:8000::/48 via fe80::1 dev cust1 metric 1139"},
		{moved, "via 2001:db8:1::77 dev cust1 metric 1139"},
		{unreachable, "unreachable 2001:db8:8000::/48"},
		{first, "via fe80::1 dev cust1 metric 1139"},
		{preferred, "via fe80::1 dev cust1 metric 5 "},
		{unreachable, "unreachable 2001:db8:8000::/48"},
	} {
		r.apply(nil, table.Change{Old: old, New: step.route})
		r.wantRoutes(step.route)
		r.wantShown("proto 139", step.shown)
		old = step.route
	}
	r.apply(nil, table.Change{Old: old}, table.Change{Old: old})
	r.wantRoutes()
}

// While a routing daemon changes the table, the kernel's list can lack routes, which the caller then adds.
func TestOwnRouteCanBeAddedAgain(t *testing.T) {
	r := newRouter(t, Config{})
	r.apply(nil, additions(2)...)
	moved := route(1)
	moved.Via = route(9).Via
	r.apply(nil, table.Change{New: route(0)}, table.Change{New: moved})
	r.wantRoutes(route(0), moved)
}

func TestForeignRoutesStay(t *testing.T) {
	r := newRouter(t, Config{})
	r.ip("route add 2001:db8:8000::/48 via fe80::1 dev cust1 proto static metric 1139",
		"route add 2001:db8:8001::/48 via fe80::2 dev cust1 proto static metric 20",
		"route add 2001:db8:8002::/48 via fe80::3 dev cust1 proto 139 metric 1139 table 9")
	before := r.ip("route show table all root 2001:db8:8000::/33")
	other := route(0)
	other.Via = route(9).Via
	r.apply(map[int]error{0: unix.EEXIST, 3: unix.EEXIST}, append(additions(3), table.Change{New: other})...)
	r.wantRoutes(route(1), route(2))
	r.apply(nil, table.Change{Old: route(0)}, table.Change{Old: route(1)}, table.Change{Old: route(2)}, table.Change{Old: route(2)})
	if after := r.ip("route show table all root 2001:db8:8000::/33"); after != before {
		t.Errorf("the foreign routes were\n%sand are\n%s", before, after)
	}

	r.apply(nil, table.Change{New: route(3)})
	r.ip("route append 2001:db8:8003::/48 via fe80::99 dev cust1 proto static metric 1139")
	altered := route(3)
	altered.Altered = true
	r.wantRoutes(altered)
	r.apply(nil, table.Change{Old: route(3)})
	r.wantRoutes()
	r.wantShown("proto static", "2001:db8:8003::/48 via fe80::99")
}

func TestAlteredRoutesAreMended(t *testing.T) {
	r := newRouter(t, Config{})
	r.apply(nil, additions(2)...)
	r.ip("route append 2001:db8:8000::/48 via fe80::99 dev cust1 proto 139 metric 1139",
		"route replace 2001:db8:8001::/48 via fe80::2 dev cust1 proto 139 metric 1139 expires 600")
	changes := additions(2)
	for i := range changes {
		changes[i].Old = route(i)
		changes[i].Old.Altered = true
	}
	r.wantRoutes(changes[0].Old, changes[1].Old)
	r.apply(nil, changes...)
	r.wantRoutes(route(0), route(1))
}

func TestTableHasOneOwner(t *testing.T) {
	r := newRouter(t, Config{})
	if _, err := r.open(Config{Table: unix.RT_TABLE_MAIN}); err == nil || !strings.Contains(err.Error(), fmt.Sprint("process ", os.Getpid())) {
		t.Errorf("a second Open: %v, want the process that has the table", err)
	}
	for _, cfg := range []Config{{ReadOnly: true}, {Table: 7}} {
		_, err := r.open(cfg)
		errtest.Must(t, err)
	}
	errtest.Must(t, r.Close())
	_, err := r.open(Config{})
	errtest.Must(t, err)
}

func TestRefusalsAreReportedByIndex(t *testing.T) {
	r := newRouter(t, Config{})
	changes, refused := additions(4*batchSize+3), map[int]error{}
	var want []table.Route
	for i := range changes {
		// The first, the last of a batch, a whole batch, and the last.
		if i == 0 || i == batchSize-1 || i/batchSize == 2 || i == len(changes)-1 {
			changes[i].New.Index, refused[i] = 999, unix.ENODEV
		} else {
			want = append(want, route(i))
		}
	}
	r.apply(refused, changes...)
	r.wantRoutes(want...)

	// The old route stays if its successor with another metric is refused.
	successor := route(1)
	successor.Metric, successor.Index = 5, 999
	r.apply(map[int]error{0: unix.ENODEV}, table.Change{Old: route(1), New: successor})
	r.wantRoutes(want...)
}

func TestOtherTable(t *testing.T) {
	r := newRouter(t, Config{Table: 70000})
	r.ip("route add 2001:db8:8001::/48 via fe80::2 dev cust1 proto 139 metric 1139")
	r.wantRoutes()
	r.apply(nil, additions(1)...)
	r.wantRoutes(route(0))
	r.wantShown("table 70000", "2001:db8:8000::/48 via fe80::1")
	if r.notified() {
		t.Error("a route of the main table was reported")
	}
	if r.ip("route flush table 70000"); !r.notified() {
		t.Error("the removal of our route was not reported")
	}
}

func TestInterfacesAndLinkDown(t *testing.T) {
	r := newRouter(t, Config{})
	want := func(i table.Interface) {
		t.Helper()
		if got := r.update().Interfaces; len(got) == 0 || fmt.Sprint(got[0]) != fmt.Sprint(i) {
			t.Fatalf("interfaces %v, want %v first", got, i)
		}
	}
	want(table.Interface{Index: cust1, Name: "cust1", Up: true, Addresses: []netip.Prefix{netip.MustParsePrefix("2001:db8:1::1/64")}})
	r.apply(nil, additions(1)...)
	r.ip("link set cust1 down")
	want(table.Interface{Index: cust1, Name: "cust1"})
	r.wantRoutes()
	r.apply(map[int]error{1: unix.ENETDOWN}, table.Change{Old: route(0)}, table.Change{New: route(0)})
	r.ip("link set cust1 up", "address add 2001:db8:1::1 peer 2001:db8:1::2 dev cust1")
	want(table.Interface{Index: cust1, Name: "cust1", Up: true, Addresses: []netip.Prefix{netip.MustParsePrefix("2001:db8:1::1/128")}})
	r.apply(nil, additions(1)...)
}

func TestFailedNeighbours(t *testing.T) {
	r := newRouter(t, Config{})
	r.ip("neighbour add fe80::1 dev cust1 lladdr 02:00:00:00:00:01", "neighbour add fe80::2 dev cust1 nud failed")
	got, err := r.FailedNeighbours()
	if err != nil || len(got) != 1 || !got[table.NextHop{Via: route(1).Via, Index: cust1}] {
		t.Errorf("FailedNeighbours = %v, %v; want fe80::2", got, err)
	}
}

func TestWithoutTheCapability(t *testing.T) {
	r := newRouter(t, Config{})
	r.apply(nil, additions(1)...)
	var refusal error
	err := r.host.Do(func() (err error) { // capabilities are the thread's
		header, all := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
		if err := unix.Capget(&header, &all[0]); err != nil {
			return err
		}
		fewer := all
		fewer[0].Effective &^= 1 << unix.CAP_NET_ADMIN
		if err := unix.Capset(&header, &fewer[0]); err != nil {
			return err
		}
		_, refusal = Open(Config{})
		r.Kernel, err = Open(Config{ReadOnly: true})
		return errors.Join(err, unix.Capset(&header, &all[0]))
	})
	errtest.Must(t, err)
	defer r.Close()
	if refusal == nil || !strings.Contains(refusal.Error(), "CAP_NET_ADMIN") {
		t.Errorf("Open: %v, want the name of the capability", refusal)
	}
	if _, err := r.Apply([]table.Change{{Old: route(0)}}); err == nil {
		t.Error("Apply succeeded on a table that is only for reading")
	}
	r.wantRoutes(route(0))
}

func TestVRF(t *testing.T) {
	r := newRouter(t, Config{})
	for name, want := range map[string]string{"red": "does not exist", "cust1": "is not a VRF"} {
		if _, err := r.open(Config{VRF: name}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Open with the VRF %s: %v, want %q", name, err, want)
		}
	}
	if _, err := r.host.TryRun("ip", "link", "add", "red", "up", "type", "vrf", "table", "7"); err != nil {
		t.Skip("this kernel has no VRFs")
	}
	r.ip("link set cust1 master red")
	var err error
	if r.Kernel, err = r.open(Config{VRF: "red"}); err != nil {
		t.Fatal(err)
	}
	if got := r.update().Interfaces; len(got) != 1 || got[0].Name != "cust1" {
		t.Errorf("interfaces %v, want cust1", got)
	}
	r.apply(nil, additions(1)...)
	r.wantShown("table 7", "2001:db8:8000::/48 via fe80::1")
}

// Not every kernel has VRFs, so this test makes their messages, as drivers/net/vrf.c does.
func TestMembersOfVRF(t *testing.T) {
	all := devices{links: map[int]link{}}
	for i, d := range []struct {
		name, kind, slaveKind string
		master                uint32
	}{{"red", "vrf", "", 0}, {"blue", "vrf", "", 0}, {"cust1", "vlan", "vrf", 1}, {"cust2", "vlan", "vrf", 2}, {"port", "veth", "bridge", 9}} {
		e := netlink.NewAttributeEncoder()
		e.String(unix.IFLA_IFNAME, d.name)
		e.Uint32(unix.IFLA_MASTER, d.master)
		e.Nested(unix.IFLA_LINKINFO, func(e *netlink.AttributeEncoder) error {
			e.String(unix.IFLA_INFO_KIND, d.kind)
			e.Nested(unix.IFLA_INFO_DATA, func(e *netlink.AttributeEncoder) error { e.Uint32(unix.IFLA_VRF_TABLE, uint32(1000+i)); return nil })
			e.String(unix.IFLA_INFO_SLAVE_KIND, d.slaveKind)
			return nil
		})
		attributes, err := e.Encode()
		errtest.Must(t, err)
		l, _ := parseLink(append(make([]byte, unix.SizeofIfInfomsg), attributes...))
		l.Index = i + 1
		all.links[l.Index] = l
	}
	if err := all.findVRF("blue"); err != nil || all.links[all.vrf].vrfTable != 1001 {
		t.Errorf("findVRF finds %+v, %v; want table 1001", all.links[all.vrf], err)
	}
	for vrf, want := range map[string]string{"red": "cust1", "blue": "cust2", "": "port"} {
		var u table.Update
		errtest.Must(t, all.findVRF(vrf))
		if all.fillUpdate(&u, map[int]bool{1: true, 2: true, 3: true, 4: true, 5: true}); len(u.Interfaces) != 1 || u.Interfaces[0].Name != want {
			t.Errorf("members of %q = %v; want %s", vrf, u.Interfaces, want)
		}
	}
}
