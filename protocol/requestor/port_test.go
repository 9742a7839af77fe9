package requestor

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// aPort is a socket at a port that nobody else has, in place of 546: that is the machine's.
func aPort(t *testing.T) (socket *net.UDPConn, number int) {
	t.Helper()
	c, err := net.ListenUDP("udp6", &net.UDPAddr{IP: net.IPv6loopback})
	errtest.Must(t, err)
	t.Cleanup(func() { _ = c.Close() }) // the test may have been first
	return c, c.LocalAddr().(*net.UDPAddr).Port
}

// answersAt answers as ISC dhcpd does: at one port, whatever port asked; and from a socket of its own, as a server with several addresses may.
func answersAt(t *testing.T, number int) *udpServer {
	from, _ := aPort(t)
	return newUDPServer(t, func(n int, m dhcpv6.Message) [][]byte {
		for _, b := range always(n, m) {
			if _, err := from.WriteToUDP(b, &net.UDPAddr{IP: net.IPv6loopback, Port: number}); err != nil && !errors.Is(err, net.ErrClosed) {
				t.Errorf("answer: %v", err)
			}
		}
		return nil
	})
}

// Servers that answer at the port of clients are heard beside those that answer where the query came from.
func TestUDPAnswersAtThePortOfClients(t *testing.T) {
	free, number := aPort(t)
	errtest.Must(t, free.Close())
	silent, dhcpd, ours := newUDPServer(t, silence), answersAt(t, number), newUDPServer(t, always)
	for name, servers := range map[string][]string{
		"at that port": {dhcpd.addr()}, "behind a silent one": {silent.addr(), dhcpd.addr()}, "where it came from": {silent.addr(), ours.addr()},
	} {
		config, got := quick, []int(nil)
		config.SourcePort = number
		if err := QueryUDP(t.Context(), servers, config, anAddress(), collect(&got)); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if diff := cmp.Diff([]int{1}, got); diff != "" {
			t.Errorf("%s: clients (-want +got):\n%s", name, diff)
		}
	}
}

// Where the port cannot be had the query leaves all the same, and the error of a silence says what may be the matter.
func TestUDPWithoutThePortOfClients(t *testing.T) {
	_, taken := aPort(t)
	dhcpd, ours := answersAt(t, taken), newUDPServer(t, always)
	config := quick
	config.SourcePort, config.Tries = taken, 2
	err := QueryUDP(t.Context(), []string{dhcpd.addr()}, config, anAddress(), collect(new([]int)))
	if !errors.Is(err, ErrSilent) || !strings.Contains(err.Error(), "another program uses it") {
		t.Errorf("the port is taken: %v", err)
	}
	config.SourcePort = 0
	err = QueryUDP(t.Context(), []string{dhcpd.addr()}, config, anAddress(), collect(new([]int)))
	if !errors.Is(err, ErrSilent) || !strings.Contains(err.Error(), "answer only to port 546") {
		t.Errorf("any port: %v", err)
	}
	config.SourcePort, config.Tries = taken, quick.Tries
	if err := QueryUDP(t.Context(), []string{dhcpd.addr(), ours.addr()}, config, anAddress(), collect(new([]int))); err != nil {
		t.Errorf("another server: %v", err)
	}
	config.SourcePort = 1 << 16
	if err := QueryUDP(t.Context(), []string{ours.addr()}, config, anAddress(), collect(new([]int))); !errors.Is(err, ErrQuery) {
		t.Errorf("a port that there is not: %v", err)
	}
}

// Where nobody listens the error says so, rather than that the server is silent for reasons unknown.
func TestUDPSaysThatNobodyListens(t *testing.T) {
	closed, _ := aPort(t)
	errtest.Must(t, closed.Close())
	config := quick
	config.Tries, config.MinBackoff = 1, 200*time.Millisecond
	err := QueryUDP(t.Context(), []string{closed.LocalAddr().String()}, config, anAddress(), collect(new([]int)))
	if !errors.Is(err, ErrSilent) || !strings.Contains(err.Error(), "connection refused") {
		t.Errorf("error %v", err)
	}
}
