package kernel

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestWhichRoutesAreReported(t *testing.T) {
	r := newRouter(t, Config{})
	if r.apply(nil, additions(2000)...); r.notified() {
		t.Error("our own changes were reported")
	}
	var daemon []string
	for i := range 2000 {
		daemon = append(daemon, fmt.Sprintf("route replace %s via fe80::99 dev cust1 proto bird metric 32", route(i/2).Prefix))
	}
	if r.ip(append(daemon, "route flush proto bird")...); r.notified() {
		t.Error("the routes of a routing daemon were reported")
	}
	for _, command := range []string{
		"route del 2001:db8:8000::/48",
		"route replace 2001:db8:8001::/48 via fe80::99 dev cust1 proto static metric 1139",
		"route del 2001:db8:8001::/48 proto static", // makes room for ours again
		"route add 2001:db8:7000::/48 via fe80::99 dev cust1 proto 139 metric 7",
	} {
		if r.ip(command); !r.notified() {
			t.Errorf("ip %s was not reported", command)
		}
	}
}

// watch runs Watch until it has called changed so often, and fails the test if that does not happen.
func (r *router) watch(calls int, changed func()) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	err := r.Watch(ctx, func() {
		changed()
		if calls--; calls == 0 {
			cancel()
		}
	})
	if err != nil || calls > 0 {
		r.t.Fatalf("Watch = %v, with %d calls missing", err, calls)
	}
}

func TestWatchReportsLinksAndAddresses(t *testing.T) {
	for _, command := range []string{"link set peer1 alias spare", "address add 2001:db8:2::1/64 dev cust1 nodad"} {
		t.Run(command, func(t *testing.T) {
			r := newRouter(t, Config{})
			r.notified()
			r.ip(command)
			r.watch(1, func() {})
		})
	}
}

func (r *router) update() table.Update {
	r.t.Helper()
	u, err := r.Update()
	errtest.Must(r.t, err)
	return u
}

func TestUpdateHasOnlyWhatChanged(t *testing.T) {
	r := newRouter(t, Config{})
	r.update()
	r.apply(nil, additions(2)...)
	r.ip("route del "+route(1).Prefix.String(), "tuntap add ppp0 mode tun", "address add fe80::1 peer fe80::2/128 dev ppp0",
		"link add vrrp.7 link cust1 address 00:00:5e:00:02:07 type macvlan", "link add plain link cust1 type macvlan")
	u := r.update()
	var got []string
	for _, i := range u.Interfaces {
		got = append(got, fmt.Sprint(i.Name, " ", i.Peers, i.Session, i.Parent, time.Since(i.PeerSince) < time.Minute))
	}
	want := []string{"ppp0 [fe80::2] true 0 true", "vrrp.7 [] false 101 false", "plain [] false 0 false"}
	if got = slices.DeleteFunc(got, func(s string) bool { return s[:5] == "cust1" || s[:5] == "peer1" }); u.All || u.ReadRoutes ||
		!slices.Equal(got, want) || !slices.Equal(u.Deleted, []table.Route{route(1)}) {
		t.Errorf("Update = %+v, want one deleted route and %q", u, want)
	}
	session := u.Interfaces[slices.IndexFunc(u.Interfaces, func(i table.Interface) bool { return i.Session })].Index
	r.ip("link del ppp0", "link set cust1 down", "link set cust1 up")
	if u := r.update(); u.All || !slices.Equal(u.Removed, []int{session}) || !slices.Equal(u.WentDown, []int{cust1}) {
		t.Errorf("Update = %+v, want that ppp0 is removed, and cust1 was down", u)
	}
	r.ip("link del cust1", fmt.Sprintf("link add cust1 index %d type bridge", cust1))
	isCust1 := func(i table.Interface) bool { return i.Index == cust1 }
	if u := r.update(); !slices.Contains(u.Removed, cust1) || !slices.ContainsFunc(u.Interfaces, isCust1) {
		t.Errorf("Update = %+v, want that cust1 is removed, and is there again", u)
	}
}

func TestUpdateListsAllAfterLostNotifications(t *testing.T) {
	r := newRouter(t, Config{})
	r.update()
	r.apply(nil, additions(2000)...)
	errtest.Must(t, r.events.SetReadBuffer(4096))
	r.ip("route flush proto 139", "link add late type bridge")
	r.watch(1, func() {})
	if u := r.update(); !u.All || !u.ReadRoutes || len(u.Interfaces) != 3 {
		t.Errorf("Update = %+v, want all three interfaces", u)
	}
}
