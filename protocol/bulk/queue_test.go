package bulk

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// relayAt is the address of a known relay.
func relayAt(n byte) netip.Addr { return netip.AddrFrom4([4]byte{127, 0, 0, n}) }

// asking is a connection of a relay that has asked for one client, and has not read the answer: that keeps it in use.
func (f *fixture) asking(t *testing.T, relay byte) net.Conn {
	c := f.pipes.dial(relayAt(relay))
	_, _ = c.Write(ask(relay, 1)) // whether it was refused shows when it is read
	synctest.Wait()
	return c
}

// expectAfter reads the answer for one client, or the end of the connection, and checks when it came.
func expectAfter(t *testing.T, c net.Conn, answer bool, want time.Duration) {
	t.Helper()
	start, frames := time.Now(), dhcpv6.NewReader(c, nil)
	_, err := readOne(frames)
	if err == nil {
		_, err = readOne(frames)
	}
	if took := time.Since(start); answer && err != nil || !answer && !isEnd(err) || took < want || took > want+queueCheck {
		t.Errorf("%v after %v; want an answer: %t, after %v", err, took, answer, want)
	}
}

func (f *fixture) expectMetric(t *testing.T, name, why string, want float64) {
	t.Helper()
	synctest.Wait()
	if n := f.metric(t, name, why); n != want {
		t.Errorf("%s{%s} = %v, want %v", name, why, n, want)
	}
}

func TestWaitersAreServedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{MaxConnections: 1, MaxWaiting: 10}, &script{}).start(t)
		var all []net.Conn
		for relay := range byte(6) {
			all = append(all, f.asking(t, 1+relay))
		}
		pass(2 * queryGrace)
		for i, c := range all {
			f.expectMetric(t, MetricWaiting, "", float64(len(all)-1-i))
			f.expectMetric(t, MetricConnections, "", 1)
			f.expectMetric(t, MetricQueries, "", float64(i+1))
			expectAfter(t, c, true, 0)
		}
		f.expectMetric(t, MetricWaitSeconds, "", 5)
		f.expectMetric(t, MetricRefused, "", 0)
		f.stop(t)
	})
}

func TestWaitingIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{MaxConnections: 1, MaxWaiting: 4, MaxWait: 3 * time.Second}, &script{}).start(t)
		running := f.asking(t, 1)
		waiting := []net.Conn{f.asking(t, 2), f.asking(t, 2)}
		expectAfter(t, f.asking(t, 2), false, 0) // it has its half
		waiting = append(waiting, f.asking(t, 3), f.asking(t, 4))
		expectAfter(t, f.asking(t, 5), false, 0)
		f.expectMetric(t, MetricRefused, refusedLimit, 2)
		expectAfter(t, waiting[0], false, 3*time.Second)
		f.expectMetric(t, MetricRefused, refusedLimit, 6)
		f.expectMetric(t, MetricWaiting, "", 0)
		expectAfter(t, running, true, 0)
		f.stop(t)
	})
}

func TestWaitersCountForTheLimitOfTheirRequestor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{MaxConnections: 3, MaxConnectionsPerRequestor: 2, MaxWaiting: 10}, &script{}).start(t)
		var running []net.Conn
		for _, relay := range []byte{1, 1, 2} {
			c := f.pipes.dial(relayAt(relay))
			send(t, c, ask(1, 100_000))
			running = append(running, c)
		}
		synctest.Wait()
		waiting := f.asking(t, 2)
		expectAfter(t, f.asking(t, 1), false, 0)
		expectAfter(t, f.asking(t, 2), false, 0)
		f.expectMetric(t, MetricRefused, refusedRequestor, 2)
		for _, c := range running {
			_ = c.Close() // this frees the place
		}
		expectAfter(t, waiting, true, 0)
		f.stop(t)
	})
}

// Connections that ask nothing delay a relay by one grace, however many they are.
func TestIdleConnectionsMakeRoomForWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{MaxConnections: 1, MaxWaiting: 100}, &script{}).start(t)
		for range 20 {
			f.dial()
		}
		expectAfter(t, f.asking(t, 1), true, queryGrace)
		synctest.Wait()
		expectAfter(t, f.asking(t, 2), true, 0)
		f.stop(t)
	})
}

func TestWaitersFollowChangesOfTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{MaxConnections: 1, MaxWaiting: 10}, &script{}).start(t)
		running, admitted, removed, drained, surplus := f.asking(t, 1), f.asking(t, 2), f.asking(t, 200), f.asking(t, 3), f.asking(t, 4)
		f.Reconfigure(Config{MaxConnections: 2, MaxWaiting: 2},
			policyOf(t, leasequery.Requestor{Name: "fewer", Prefixes: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/25")}}))
		expectAfter(t, removed, false, 0)
		expectAfter(t, surplus, false, 0)
		f.expectMetric(t, MetricWaiting, "", 1)
		f.cancel()
		expectAfter(t, drained, false, 0)
		expectAfter(t, running, true, 0)
		expectAfter(t, admitted, true, 0)
		f.stop(t)
		for _, why := range []string{refusedStranger, refusedLimit, refusedDraining} {
			f.expectMetric(t, MetricRefused, why, 1)
		}
	})
}

func TestWaiterPastItsNewLimitHoldsNobodyUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{MaxConnections: 1, MaxWaiting: 10}, &script{}).start(t)
		running, second, other := f.asking(t, 1), f.asking(t, 1), f.asking(t, 2)
		f.Reconfigure(Config{MaxConnections: 2, MaxConnectionsPerRequestor: 1, MaxWaiting: 10},
			policyOf(t, leasequery.Requestor{Name: "all", Prefixes: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/24")}}))
		expectAfter(t, other, true, 0)
		expectAfter(t, second, false, 0)
		expectAfter(t, running, true, 0)
		f.stop(t)
	})
}

// One that is known by its address waits before its handshake, one that is known by its certificate after it.
func TestWaitersWithTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, p := newTLSFixture(t, Config{MaxConnections: 1, MaxWaiting: 10}, &script{})
		f.start(t)
		running := f.dial()
		send(t, running, ask(1, 1))
		var all sync.WaitGroup
		for _, from := range []netip.Addr{stranger, netip.IPv6Loopback(), stranger, netip.IPv6Loopback()} {
			all.Go(func() {
				c := secured(t, f.pipes.dial(from), p.requestor(t, "x.example"))
				send(t, c, ask(2, 1))
				expectAfter(t, c, true, 0)
				_, _ = readAll(c) // its close_notify
			})
			synctest.Wait()
		}
		pass(2 * queryGrace)
		f.expectMetric(t, MetricWaiting, "", 4)
		expectAfter(t, running, true, 0)
		f.expectMetric(t, MetricQueries, "", 5)
		f.stop(t)
		all.Wait()
	})
}

// patientConfig lets connections wait for longer than any test runs.
func patientConfig(c *Config) { c.MaxConnections, c.MaxWaiting, c.MaxWait = 1, 1000, time.Hour }

func (s *served) awaitWaiting(t *testing.T, want float64) {
	t.Helper()
	for end := time.Now().Add(time.Minute); s.metric(t, MetricWaiting, "") != want; pass(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%v connections wait, want %v", s.metric(t, MetricWaiting, ""), want)
		}
	}
}

// occupied is a server whose only place is held by an answer that is not read.
func occupied(t *testing.T) (*served, *wire) {
	var config Config
	patientConfig(&config)
	s := serve(t, large(t), config)
	running := dialWire(t, s.addr)
	running.send(lqMsg(1, lq(qLink, "2001:db8:ffff::1")))
	running.next()
	return s, running
}

func askNobody() []byte { return lqMsg(2, lq(qClientID, "::", opt(optClientID, []byte("nobody")))) }

func TestRule16CrowdWaitsItsTurn(t *testing.T) {
	s, running := occupied(t)
	var crowd []*wire
	for range 200 {
		w := dialWire(t, s.addr)
		w.send(askNobody())
		crowd = append(crowd, w)
	}
	s.awaitWaiting(t, 200)
	_ = running.Close() // this frees the place
	for _, w := range slices.Backward(crowd) {
		w.expect(answerOK(2))
	}
}

func TestRule16WaitingRequestorLeaves(t *testing.T) {
	s, running := occupied(t)
	closed, broken, half := dialWire(t, s.addr), dialWire(t, s.addr), dialWire(t, s.addr)
	broken.send(askNobody())
	half.send(askNobody())
	s.awaitWaiting(t, 3)
	reset(broken.TCPConn)
	for _, err := range []error{half.CloseWrite(), closed.Close(), broken.Close()} {
		errtest.Must(t, err)
	}
	s.awaitWaiting(t, 1)
	_ = running.Close() // this frees the place
	half.expect(answerOK(2))
	half.expectEnd()
}

func TestSubscriptionsLeaveThePlacesToQueries(t *testing.T) {
	s := serveState(t, activeHouse(t), inClear(patientConfig), leasequery.Config{})
	for range 3 { // there is one place
		sub := dialWire(t, s.addr)
		sub.send(subscribe(1))
		sub.expect(subscribed(1, base(0)))
	}
}
