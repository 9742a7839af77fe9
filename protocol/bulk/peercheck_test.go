//go:build linux

package bulk

import (
	"context"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// serveOn runs the fixture on a host of a lab until the test ends, and returns its address.
func serveOn(t *testing.T, h *netlab.Host, f *fixture) string {
	t.Helper()
	policy, err := leasequery.NewPolicy([]leasequery.Requestor{{Name: "lab", Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8:547::/64")}}})
	errtest.Must(t, err)
	f.rules.Store(&rules{*f.config(), policy})
	l, err := h.Listen("tcp", h.AddrPort(547))
	errtest.Must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	go func() { f.ran <- f.Run(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		if err := <-f.ran; err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	return l.Addr().String()
}

// dialFrom connects from a host and closes when the test ends.
func dialFrom(t *testing.T, h *netlab.Host, addr string) net.Conn {
	t.Helper()
	c, err := h.Dial(t.Context(), net.Dialer{Timeout: 10 * time.Second}, "tcp", addr)
	errtest.Must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// quietSubscriber returns a subscriber that has acknowledged everything. Its server has "others" further connections. The returned function "asks" runs f, and
// reports whether f called askKernel for the subscriber.
func quietSubscriber(t *testing.T, others int) (c *conn, asks func(f func()) bool) {
	w := newWritten(t)
	w.requestor, w.subscriber, w.subscription = &requestor{subscribers: 1}, true, &query{}
	w.conn.queries = []*query{w.subscription}
	w.server.admission.conns = map[*conn]struct{}{w.conn: {}}
	for range others {
		w.server.admission.conns[&conn{}] = struct{}{}
	}
	w.answer()
	waittest.Until(t, "the answer has arrived", func() bool {
		w.askKernel(w.patience())
		return w.delivery.hasAllArrived()
	})
	return w.conn, func(f func()) bool {
		w.silence.Store(1) // a marker: askKernel overwrites it with 0
		f()
		return w.silence.Swap(0) == 0
	}
}

func TestQuietSubscribersAreCheckedInTurns(t *testing.T) {
	c, asks := quietSubscriber(t, 3*quietPerTurn)
	for turn := 1; turn <= 8; turn++ {
		if got := asks(c.watch); got != (turn%4 == 0) {
			t.Errorf("checked in turn %d: %v", turn, got)
		}
	}
	if c.hasWritten.Store(true); !asks(c.watch) {
		t.Error("not checked after a write")
	}
}

func TestNewcomersHaveQuietSubscribersCheckedOutOfTurn(t *testing.T) {
	for limit, comes := range map[string]func(*admission, *conn){
		"subscriptions":              func(a *admission, _ *conn) { a.unsubscribe(nil) },
		"connections of a requestor": func(a *admission, c *conn) { a.makeRoom(c.requestor, c.server.rules.Load(), false) },
	} {
		c, asks := quietSubscriber(t, 5000)
		synctest.Test(t, func(t *testing.T) {
			for n := range 8 {
				if got := asks(func() { comes(c.server.admission, c) }); got != (n%4 == 0) {
					t.Errorf("at the limit of %s, checked for newcomer %d: %v", limit, n, got)
				}
				pass(watchEvery / 4)
			}
		})
	}
}

// TestVanishedRequestors: a requestor that is cut off for good costs its place, buffers and view until BULK_LQ_DATA_TIMEOUT only,
// whatever it was doing; so does one whose connection is to an address that has left the server. One that is there and does not read
// for less than that then gets all.
func TestVanishedRequestors(t *testing.T) {
	t.Parallel()
	const many = 400_000     // of 100 octets: more than any buffer on the way
	var cases sync.WaitGroup // side by side: nearly all of their time is waiting
	defer cases.Wait()
	for name, tc := range map[string]struct {
		query []byte
		read  bool // goes on reading
		fault func(l *netlab.Lab, server, relay *netlab.Host)
		lives bool
		stall bool // its window has closed before the fault
	}{
		"cut off while it reads":                    {ask(1, many), true, func(l *netlab.Lab, s, r *netlab.Host) { l.CutBoth(s, r) }, false, false},
		"cut off in one direction, the answer's":    {ask(1, many), true, func(l *netlab.Lab, s, r *netlab.Host) { l.Cut(s, r) }, false, false},
		"cut off in one direction, the requestor's": {ask(1, many), true, func(l *netlab.Lab, s, r *netlab.Host) { l.Cut(r, s) }, false, false},
		"cut off with nothing asked":                {nil, false, func(l *netlab.Lab, s, r *netlab.Host) { l.CutBoth(s, r) }, false, false},
		"power off":                                 {ask(1, many), true, func(_ *netlab.Lab, _, r *netlab.Host) { r.LinkDown() }, false, false},
		"the server's address has left": {ask(1, many), true, func(_ *netlab.Lab, s, _ *netlab.Host) {
			s.Run("ip", "address", "del", s.Addr.String()+"/64", "dev", netlab.Interface)
		}, false, false},
		"power off after it has not read": {ask(1, many), true, func(_ *netlab.Lab, _, r *netlab.Host) { r.LinkDown() }, false, true},
		"does not read":                   {ask(1, many), false, func(*netlab.Lab, *netlab.Host, *netlab.Host) {}, true, false},
	} {
		lab := netlab.New(t)
		server, relay := lab.Host("server"), lab.Host("relay")
		timeout := peerTimeout
		if tc.lives {
			timeout = DefaultDataTimeout
		}
		f := newFixture(t, Config{DataTimeout: timeout}, &script{})
		c := dialFrom(t, relay, serveOn(t, server, f))
		send(t, c, tc.query)
		if tc.query != nil { // the answer has begun
			if _, err := io.ReadFull(c, make([]byte, 64<<10)); err != nil {
				t.Fatal(err)
			}
		} else {
			waittest.Until(t, "the server has the connection", func() bool { return f.metric(t, MetricConnections, "") == 1 })
		}
		if tc.stall {
			sent, since := 0.0, time.Now()
			waittest.Until(t, "nothing more is sent", func() bool {
				if now := f.metric(t, MetricOctets, ""); now != sent {
					sent, since = now, time.Now()
				}
				return time.Since(since) > time.Second
			})
		}
		tc.fault(lab, server, relay)
		start := time.Now()
		if tc.read {
			cases.Go(func() { io.Copy(io.Discard, c) }) // until the end: nothing tells this side
		}
		if tc.lives {
			cases.Go(func() {
				<-time.After(2 * peerTimeout)            // the server would drop a vanished requestor in this time; the kernel counts it in real time
				rest := int64(many*102 + 2 + 4 - 64<<10) // frames of 100 octets, and LEASEQUERY-DONE
				if n, err := io.CopyN(io.Discard, c, rest); err != nil {
					t.Errorf("%s: after a pause %d octets of %d came: %v", name, n, rest, err)
				}
			})
			continue
		}
		cases.Go(func() {
			defer c.Close() // the requestor's end
			if !waittest.Poll(func() bool { return f.metric(t, MetricConnections, "") == 0 }) || time.Since(start) > time.Minute {
				t.Errorf("%s: the connection was still there after a minute", name)
				return
			}
			t.Logf("%s: gone after %v", name, time.Since(start).Round(10*time.Millisecond))
			if begun, closed := f.script.begun.Load(), f.script.closed.Load(); begun != closed {
				t.Errorf("%s: %d answers begun, %d given back", name, begun, closed)
			}
		})
	}
}
