package bulk

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/protocol/active"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// silenced makes the server believe that every requestor has been out of reach for a minute.
func (f *fixture) silenced() {
	f.admission.each(func(c *conn) { c.silence.Store(int64(time.Minute)) })
}

// What a silent requestor holds goes to the next who needs it: its connection's place, its tokens, its subscription's place.
func TestSilentRequestorsMakeRoom(t *testing.T) {
	for name, config := range map[string]Config{
		"connections": {MaxConnections: 1}, "connections of a requestor": {MaxConnectionsPerRequestor: 1}, "queries of a requestor": {MaxQueriesPerRequestor: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, config, &script{}).start(t)
				gone := f.dial()
				send(t, gone, ask(1, 100_000))
				synctest.Wait()
				f.silenced()
				next := f.dial()
				send(t, next, ask(2, 1))
				if g, err := readOne(dhcpv6.NewReader(next, nil)); err != nil || g.ID != 2 {
					t.Errorf("the next requestor gets %v, %v", g, err)
				}
				f.stop(t)
				if n := f.metric(t, MetricClosed, string(endReset)); n != 1 {
					t.Errorf("%v connections given up, want 1", n)
				}
			})
		})
	}
	for name, set := range map[string]func(*Config){
		"subscriptions":                func(c *Config) { c.Active.MaxSubscriptions = 1 },
		"subscriptions of a requestor": func(c *Config) { c.Active.MaxSubscriptionsPerRequestor = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPipes()
			f := &fixture{Server: New(inClear(set), leasequery.New(leasequery.Config{}, activeHouse(t)), policyOf(t), nil, nil), ran: make(chan error, 1)}
			ctx, cancel := context.WithCancel(t.Context())
			go func() { f.ran <- f.Run(ctx, p) }()
			subscribes := func(want int) net.Conn {
				c := p.dial(netip.IPv6Loopback())
				send(t, c, subscribe(want))
				if g, err := readOne(dhcpv6.NewReader(c, nil)); err != nil || int(g.ID) != want || g.Status != "" {
					t.Errorf("subscriber %d gets %v, %v", want, g, err)
				}
				return c
			}
			gone := subscribes(1)
			f.silenced()
			next := subscribes(2)
			if _, err := readAll(gone); err == nil {
				t.Error("the silent subscriber is still there")
			}
			_ = next.Close() // the test is over
			cancel()
			if err := <-f.ran; err != nil {
				t.Error(err)
			}
		})
	}
}

// Answers to silent requestors may keep little old state, each and together, and end so that the requestor, when it is back, knows that it must
// ask again.
func TestSilentRequestorsKeepLittleOldState(t *testing.T) {
	for name, keep := range map[string]func(*script){
		"by itself": func(s *script) { s.pinned.Store(101) },
		"together":  func(s *script) { s.kept.Store(201) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, Config{MaxViewPinned: 1600, MaxViewsKept: 3200}, &script{}).start(t)
				keep(f.script)
				c := f.dial()
				send(t, c, ask(1, 100_000))
				pass(3 * time.Second)
				if n := f.script.closed.Load(); n != 0 {
					t.Fatalf("%d views given back though the requestor is there", n)
				}
				f.silenced()
				pass(3 * time.Second)
				if n := f.script.closed.Load(); n != 1 {
					t.Errorf("%d views given back, want 1", n)
				}
				all, err := readAll(c)
				if !isEnd(err) || all[len(all)-1].Status != "QueryTerminated" {
					t.Errorf("the answer ends with %v, %v", all[len(all)-1], err)
				}
				f.stop(t)
			})
		})
	}
}

// What changes while a subscriber is silent waits in the state, not in buffers: it is sent one of them, and the rest when it answers.
func TestSilentSubscriberIsSentOneBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := activeHouse(t)
		f := onPipes(t, m, inClear(), leasequery.Config{})
		c := f.dial()
		frames := dhcpv6.NewReader(c, nil)
		send(t, c, subscribe(1))
		readFrame(t, c, frames)
		f.silenced()
		writes := func(want float64) {
			t.Helper()
			pass(2 * watchEvery)
			if n := f.metric(t, active.MetricWrites, ""); n != want {
				t.Fatalf("%v buffers sent, want %v", n, want)
			}
		}
		m.put(t, 1000, leaseOf(1))
		readFrame(t, c, frames) // what a kernel would take
		writes(2)
		for n := range 10 {
			m.put(t, 1000, leaseOf(2+n))
			writes(2)
		}
		f.admission.each(func(c *conn) { c.silence.Store(0) })
		for range 10 {
			if _, took := readFrame(t, c, frames); took > watchEvery {
				t.Errorf("told %v after it answered", took)
			}
		}
		writes(3)
		f.stop(t)
	})
}
