package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/porttest"
)

// findPort returns a free port, as text.
func findPort(t *testing.T) string { return strconv.Itoa(int(porttest.Reserve(t).Port())) }

func TestNodeGetsItsPortDuringACheck(t *testing.T) {
	for _, network := range []string{"tcp", "udp"} {
		for _, host := range []string{"127.0.0.1", "::1"} {
			address := net.JoinHostPort(host, findPort(t))
			for range 20 {
				errtest.Must(t, listenDuringChecks(network, address))
			}
		}
	}
}

// listenDuringChecks opens a port while another goroutine checks that port again and again.
func listenDuringChecks(network, address string) error {
	ctx, stop := context.WithCancel(context.Background())
	var checks sync.WaitGroup
	checked := make(chan struct{})
	markChecked := sync.OnceFunc(func() { close(checked) })
	checks.Go(func() {
		for ctx.Err() == nil {
			_ = checkPort(network, address) // the port is free at first, and then taken
			markChecked()
		}
	})
	<-checked
	socket, err := listen(network, address)
	stop()
	checks.Wait()
	if err != nil {
		return err
	}
	return socket.Close()
}

func TestTakenPortIsFound(t *testing.T) {
	for _, network := range []string{"tcp", "udp"} {
		for _, c := range []struct {
			other, node string
			want        error
		}{
			{"127.0.0.1", "127.0.0.1", syscall.EADDRINUSE},
			{"127.0.0.1", "", syscall.EADDRINUSE},
			{"127.0.0.1", "::", syscall.EADDRINUSE},
			{"::1", "::1", syscall.EADDRINUSE},
			{"::1", "::", syscall.EADDRINUSE},
			{"::", "::1", syscall.EADDRINUSE},
			{"127.0.0.1", "127.0.0.2", nil},
			{"127.0.0.1", "::1", nil},
			{"127.0.0.1", "192.0.2.1", syscall.EADDRNOTAVAIL},
		} {
			port := findPort(t)
			other, err := listen(network, net.JoinHostPort(c.other, port))
			errtest.Must(t, err)
			err = checkPort(network, net.JoinHostPort(c.node, port))
			if !errors.Is(err, c.want) || err != nil && !strings.Contains(err.Error(), port) {
				t.Errorf("%s, another program at %q, the node at %q: %v, want %v", network, c.other, c.node, err, c.want)
			}
			errtest.Must(t, other.Close())
		}
	}
}

func TestPortOfAConnectionIsTaken(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	defer server.Close()
	client, err := net.Dial("tcp", server.Addr().String())
	errtest.Must(t, err)
	defer client.Close()
	if err := checkPort("tcp", client.LocalAddr().String()); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v", err)
	}
}

func TestPortsForRelaysAreChecked(t *testing.T) {
	for _, c := range []struct{ network, host, setting, want string }{
		{"udp4", "127.0.0.1", `listen_ipv4: "127.0.0.1:PORT"`, "leasequery.listen_ipv4"},
		{"tcp4", "127.0.0.1", `listen_ipv4: "127.0.0.1:PORT"`, "leasequery.listen_ipv4"},
		{"tcp4", "127.0.0.1", `listen_ipv4: "192.0.2.1:PORT"`, ""},
		{"tcp4", "127.0.0.1", `also_tcp: ["127.0.0.1:PORT"]`, "leasequery.also_tcp"},
		{"udp6", "::1", `listen: "[::]:PORT"`, "leasequery.listen"},
		{"udp4", "127.0.0.1", `listen: "[::]:PORT"`, ""},
	} {
		port := findPort(t)
		cfg := config.Config{UDP: config.UDP{Enabled: true}}
		cfg.Leasequery.Listen = netip.MustParseAddrPort("[::1]:0")
		errtest.Must(t, yaml.Unmarshal([]byte(strings.Replace(c.setting, "PORT", port, 1)), &cfg.Leasequery))
		other, err := listen(c.network, net.JoinHostPort(c.host, port))
		errtest.Must(t, err)
		var e examination
		e.checkPorts(&cfg)
		got := ""
		for _, f := range e.findings {
			got += f.GetSubject()
		}
		if got != c.want {
			t.Errorf("%s, and another program at %s %s: findings about %q, want %q", c.setting, c.network, c.host, got, c.want)
		}
		errtest.Must(t, other.Close())
	}
}

func TestStartingNodeIsNotBlamedForItsPorts(t *testing.T) {
	for _, starts := range []bool{false, true} {
		raft, grpc, http, dir := porttest.Reserve(t), porttest.Reserve(t), porttest.Reserve(t), t.TempDir()
		file := filepath.Join(dir, "leasehold.yaml")
		errtest.Must(t, os.WriteFile(file, fmt.Appendf(nil, "{name: a, data_dir: %q, raft: {listen: '%v'}, grpc: {listen: '%v'}, http: {listen: '%v'}, leasequery: {listen: '[::1]:%s'}}",
			dir, raft, grpc, http, findPort(t)), 0o600))
		open := func(at netip.AddrPort) {
			l, err := net.Listen("tcp", at.String())
			if err != nil {
				t.Error(err)
				return
			}
			t.Cleanup(func() { l.Close() })
		}
		open(raft)
		// The node opens its other ports just after doctor's first connection was refused.
		start := sync.OnceFunc(func() {
			if starts {
				open(grpc)
				open(http)
			}
		})
		e := examination{last: true}
		e.checkNode(httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{ConnectDone: func(_, _ string, _ error) { start() }}), file)
		if blamed := slices.ContainsFunc(e.findings, func(f *diagnose.Finding) bool { return f.GetId() == diagnose.PortTaken }); blamed == starts {
			t.Errorf("the node starts: %v; findings: %v", starts, e.findings)
		}
	}
}
