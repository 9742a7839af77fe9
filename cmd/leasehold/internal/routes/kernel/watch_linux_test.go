package kernel

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/errtest"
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

func TestWatchReportsLostNotificationsAndGoesOn(t *testing.T) {
	r := newRouter(t, Config{})
	r.apply(nil, additions(2000)...)
	errtest.Must(t, r.events.SetReadBuffer(4096))
	r.ip("route flush proto 139")
	// The first thing that Watch reads is the overflow. Each call then empties the socket, so that the next needs a new notification.
	i := 0
	r.watch(2, func() {
		r.notified()
		i++
		r.ip(fmt.Sprintf("route add %s via fe80::99 dev cust1 proto 139", route(i).Prefix))
	})
}
