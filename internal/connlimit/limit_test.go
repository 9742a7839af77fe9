package connlimit

import (
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestWhichConnectionMakesRoom(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	defer inner.Close()
	var log strings.Builder
	l := New("http", Limit{Total: 4, PerPeer: 3}, slog.New(slog.NewTextHandler(&log, nil)), NewMetrics(prometheus.NewRegistry()))
	var conns []net.Conn
	connect := func(host byte, wantOpen ...int) {
		t.Helper()
		client, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}}).Dial("tcp", inner.Addr().String())
		errtest.Must(t, err)
		c, err := l.Listener(inner).Accept()
		errtest.Must(t, err)
		t.Cleanup(func() { client.Close(); c.Close() })
		conns = append(conns, c)
		var open []int
		for i, c := range conns {
			if !closed(c) {
				open = append(open, i)
			}
		}
		if !slices.Equal(open, wantOpen) {
			t.Fatalf("open: %v, want %v", open, wantOpen)
		}
	}
	busy := func(i int) func() { return l.Busy(conns[i].RemoteAddr().String(), conns[i].LocalAddr().String()) }
	connect(1, 0)
	connect(2, 0, 1)
	connect(2, 0, 1, 2)
	connect(2, 0, 1, 2, 3)
	busy(1)()
	connect(2, 0, 1, 3, 4) // the peer's own that is idle longest
	busy(0)
	connect(3, 0, 1, 4, 5) // of all, but not a busy one
	conns[5].Close()
	connect(3, 0, 1, 4, 6) // one that has ended has left room
	busy(1)
	busy(4)
	busy(6)
	connect(4, 0, 1, 6, 7) // all are busy: the newest of the peer that has most
	if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), "peer=127.0.0.2") {
		t.Errorf("want one line that names the peer:\n%s", &log)
	}
}
