//go:build linux

package bulk

import (
	"bufio"
	"bytes"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// outage is for how long the path is interrupted: LEASEHOLD_OUTAGE, or longer than keepalive would need to find nobody. If the pauses between
// the kernel's tries were not bounded, these would come after 13 s and after 25 s: long after the path is back.
func outage(t *testing.T) time.Duration {
	text := os.Getenv("LEASEHOLD_OUTAGE")
	if text == "" {
		return 15 * time.Second
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("LEASEHOLD_OUTAGE: %v", err)
	}
	return d
}

// interrupted is a server and its relays, which only receive: without keepalive, with small buffers.
type interrupted struct {
	t      *testing.T
	lab    *netlab.Lab
	server *netlab.Host
	relay  *netlab.Host
	steady bool // whether the kernel takes a bound for its pauses
}

func (i *interrupted) dial() *wire {
	i.t.Helper()
	d := net.Dialer{KeepAlive: -1, Control: func(_, _ string, raw syscall.RawConn) (err error) {
		if failed := raw.Control(func(fd uintptr) {
			err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 4096)
			_, unknown := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_RTO_MAX_MS)
			i.steady = unknown == nil
		}); failed != nil {
			err = failed
		}
		return err
	}}
	c, err := i.relay.Dial(i.t.Context(), d, "tcp", i.server.AddrPort(547))
	errtest.Must(i.t, err)
	i.t.Cleanup(func() { _ = c.Close() }) // the test is over
	return &wire{t: i.t, TCPConn: c.(*net.TCPConn), in: bufio.NewReaderSize(c, 32<<10), out: c}
}

// hears wants a subscriber to be told of a client within so long. Before it may come what tells only that the connection is alive.
func (i *interrupted) hears(w *wire, duid string, within time.Duration) {
	i.t.Helper()
	errtest.Must(i.t, w.SetReadDeadline(time.Now().Add(within)))
	for !bytes.Contains(w.next(), opt(optClientID, []byte(duid))) {
	}
}

// TestInterruptedPath: the way to relays that only receive drops everything for a while. Whatever they were waiting for comes soon after
// it is back: the rest of an answer, the answer to a query on a connection that was idle, what has changed meanwhile and what changes then.
func TestInterruptedPath(t *testing.T) {
	t.Parallel()
	const clients = 20_000
	lasts := outage(t)
	i := &interrupted{t: t, lab: netlab.New(t)}
	i.server, i.relay = i.lab.Host("server"), i.lab.Host("relay")
	l, err := i.server.Listen("tcp", i.server.AddrPort(547))
	errtest.Must(t, err)
	m, p := newMoving().put(t, 0, link("one", []string{"2001:db8:1::/48"}, "2001:db8:1::1"), link("two", []string{"2001:db8:2::/48"}, "2001:db8:2::1")), newPKI(t)
	all := make([]binding.Change, clients)
	for n := range all {
		all[n] = leaseOf(n)
	}
	m.put(t, 0, all...)
	config := inClear(func(c *Config) { c.TLS = TLS{Mode: starttls.Optional, Credentials: p.creds} })
	serveListener(t, l, m, config, leasequery.Config{},
		leasequery.Requestor{Name: "lab", Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8:547::/64")}})

	between, answer, quiet, clear, secure := i.dial(), i.dial(), i.dial(), i.dial(), i.dial()
	between.expectOpen()
	secure.startTLS()
	if _, err := secure.secure(p.requestor(t, "relay.example")); err != nil {
		t.Fatal(err)
	}
	for w, options := range map[*wire][]byte{quiet: lq(qLink, "2001:db8:2::1"), clear: nil, secure: nil} {
		w.send(subscribe(1, options))
		w.expect(subscribed(1, base(0)))
	}
	answer.send(lqMsg(2, lq(qLink, "2001:db8:1::1")))
	for range clients / 10 { // then it reads nothing, until its window is closed
		answer.next()
	}

	i.lab.CutBoth(i.server, i.relay)
	back := time.After(lasts)
	rest := make(chan int, 1)
	go func() { // that the window has opened is lost on the way
		got := clients / 10
		for b, err := answer.frame(); err == nil && b[2] != msgDone; b, err = answer.frame() {
			got++
		}
		rest <- got
	}()
	m.put(t, 1000, leaseOf(clients))
	<-back
	i.lab.Heal()

	start := time.Now()
	soon := 8 * time.Second // a second between two tries, and the machine may be busy
	late := soon
	if !i.steady {
		late += lasts
	}
	m.put(t, 1000, lease(binding.NA, "2001:db8:2::2", "newcomer", nil))
	i.hears(quiet, "newcomer", soon)
	between.expectOpen()
	for _, w := range []*wire{clear, secure} {
		i.hears(w, "client"+string(u32(clients)), late)
		i.hears(w, "newcomer", late)
	}
	t.Logf("subscribers know all after %v", time.Since(start).Round(time.Millisecond))
	select {
	case got := <-rest:
		t.Logf("the answer has gone on, and ended after %v", time.Since(start).Round(time.Millisecond))
		if got != clients {
			t.Errorf("%d clients, want %d", got, clients)
		}
	case <-time.After(lasts + late):
		t.Error("the answer does not go on")
		_ = answer.Close() // ends its reader
		<-rest
	}
}
