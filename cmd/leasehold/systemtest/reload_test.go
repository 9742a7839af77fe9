package systemtest

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// racingNode runs a node that is fed with the sample. In make faults it is built with the race detector, which compiles everything once more.
func racingNode(t *testing.T, set ...string) *localcluster.Node {
	t.Helper()
	binary := clitest.Binary(t)
	if slowtest.Whole() {
		binary = filepath.Join(t.TempDir(), "leasehold")
		build := exec.Command("go", "build", "-race", "-o", binary, clitest.Program)
		build.Env = append(os.Environ(), "CGO_ENABLED=1")
		runBuild(t, "with the race detector", build)
	}
	n := startConfigured(t, localcluster.Config{Binary: binary, Dir: t.TempDir(), Nodes: 1, Set: set}).Nodes[0]
	t.Cleanup(func() {
		if log := nodeLog(t, n); strings.Contains(log, "DATA RACE") {
			t.Errorf("the race detector found something:\n%s", log)
		}
	})
	feedDev(t, n.GRPC)
	return n
}

func nodeLog(t *testing.T, n *localcluster.Node) string {
	t.Helper()
	log, err := n.Log()
	errtest.Must(t, err)
	return log
}

// reconfigure lays keys over the node's file, or writes text behind it, and sends SIGHUP. It returns what the node logs until it has said
// what it makes of it.
func reconfigure(t *testing.T, n *localcluster.Node, text string, sets ...string) string {
	t.Helper()
	data, err := os.ReadFile(n.Config)
	errtest.Must(t, err)
	changed, err := config.Overlay(data, sets)
	errtest.Must(t, err)
	errtest.Must(t, os.WriteFile(n.Config, append(changed, text...), 0o600))
	before := len(nodeLog(t, n))
	errtest.Must(t, n.Signal(syscall.SIGHUP))
	const taken, refused = "reloaded the configuration", "the configuration has an error"
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the node has read its configuration", func() bool {
		log := nodeLog(t, n)[before:]
		return strings.Contains(log, taken) || strings.Contains(log, refused)
	})
	if text != "" { // the next one begins with a file that is good
		errtest.Must(t, os.WriteFile(n.Config, changed, 0o600))
	}
	return nodeLog(t, n)[before:]
}

// askSample asks for an address that the sample has.
func askSample(ctx context.Context, server string, dial func(context.Context, string) (net.Conn, error)) error {
	c, err := requestor.Dial(ctx, server, requestor.Config{ClientID: cli.NewDUID(), Dial: dial})
	if err != nil {
		return err
	}
	defer c.Close()
	found := 0
	err = c.Query(ctx, requestor.Query{Type: dhcpv6.QueryByAddress, Address: netip.MustParseAddr("2001:db8:1000::1001")},
		func(*requestor.Client) error { found++; return nil })
	if err == nil && found != 1 {
		err = errors.New("no client found")
	}
	return err
}

const (
	nobodyHere = `requestors=[{name: elsewhere, prefixes: ["2001:db8::/32"]}]`
	everybody  = `requestors=[{name: loopback, prefixes: ["::1/128"], relayed: allow}]`
)

// TestReload adds, changes and removes a relay of a node that runs, while others ask all the time.
func TestReload(t *testing.T) {
	t.Parallel()
	n := racingNode(t, nobodyHere, "active.enabled=true", "active.insecure=true")
	ctx := clitest.Deadline(t, 2*time.Minute)
	if err := askSample(ctx, n.LeasequeryTCP, nil); err == nil || !strings.Contains(err.Error(), "NotAllowed") {
		t.Fatalf("a stranger got %v, want NotAllowed", err)
	}
	clitest.Until(t, ctx, "the log names the stranger", func() bool {
		log := nodeLog(t, n)
		return strings.Contains(log, "leasehold relays add") && strings.Contains(log, "requestor=::1")
	})
	if log := reconfigure(t, n, "", everybody, "log.level=debug", "bulk.max_connections=50"); !strings.Contains(log, "changed=\"[bulk.max_connections requestors log.level]\"") {
		t.Errorf("the log does not say what was taken over:\n%s", log)
	}
	if err := askSample(ctx, n.LeasequeryTCP, nil); err != nil {
		t.Errorf("the relay that was added: %v", err)
	}
	clitest.Until(t, ctx, "log.level counts", func() bool { return strings.Contains(nodeLog(t, n), "level=DEBUG") })
	w := startWatch(t, nil, []string{n.LeasequeryTCP}, "link-address", watchedLink, "--full")
	w.until("catch-up-complete", func() bool { return len(w.events(kind("catch-up-complete"))) == 1 })
	awaitAnswers, stop := askAlways(t, n)
	for range 10 {
		reconfigure(t, n, "", "bulk.rate=100000", "udp.rate=0", "bulk.max_queries_per_requestor=7")
		awaitAnswers()
		reconfigure(t, n, "", "bulk.rate=0", "udp.rate=100000", "bulk.max_queries_per_requestor=70")
		awaitAnswers()
	}
	if ended := w.events(kind("terminated")); len(ended) > 0 {
		t.Errorf("a change of limits ended a subscription: %+v", ended)
	}
	for text, says := range map[string]string{
		"log: {level: loud}\n":                         "log",
		"requestor: []\n":                              `\"requestor\" is not known`,
		"sensitive_options: [79]\nrelay_data: never\n": "relay_data: ",
	} {
		if log := reconfigure(t, n, text); !strings.Contains(log, n.Config) || !strings.Contains(log, "line ") || !strings.Contains(log, says) {
			t.Errorf("%s\nis told as\n%s", text, log)
		}
	}
	if log := reconfigure(t, n, "", "cluster.name=other", "server_duid=00010203"); !strings.Contains(log, "cluster.name changed; it takes effect at the next start") ||
		!strings.Contains(log, "server_duid changed; it takes effect only when a cluster is created") {
		t.Errorf("what needs a restart is not told:\n%s", log)
	}
	stop()
	reconfigure(t, n, "", nobodyHere)
	w.until("the subscription of the relay that was removed ends", func() bool { return len(w.events(kind("terminated"))) > 0 })
	if err := askSample(ctx, n.LeasequeryTCP, nil); err == nil {
		t.Error("the relay that was removed is answered")
	}
}

// askAlways asks over TCP, on one connection and on new ones, and over UDP, until stop is called. All must be answered.
// awaitAnswers returns when each of the three has had an answer to a query that began after the call.
func askAlways(t *testing.T, n *localcluster.Node) (awaitAnswers, stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(clitest.Deadline(t, 2*time.Minute))
	var asking sync.WaitGroup
	answered := map[string]*atomic.Int64{}
	loop := func(how string, ask func() error) {
		count := &atomic.Int64{}
		answered[how] = count
		asking.Go(func() {
			for ctx.Err() == nil {
				if err := ask(); err != nil && ctx.Err() == nil {
					t.Errorf("%s, while the configuration changed: %v", how, err)
					return
				}
				count.Add(1)
			}
		})
	}
	loop("on new connections", func() error { return askSample(ctx, n.LeasequeryTCP, nil) })
	open, err := requestor.Dial(ctx, n.LeasequeryTCP, requestor.Config{ClientID: cli.NewDUID()})
	errtest.Must(t, err)
	byLink := requestor.Query{Type: dhcpv6.QueryByLinkAddress, LinkAddress: netip.MustParseAddr(watchedLink)}
	loop("on one connection", func() error { return open.Query(ctx, byLink, func(*requestor.Client) error { return nil }) })
	byAddress := requestor.Query{Type: dhcpv6.QueryByAddress, Address: netip.MustParseAddr("2001:db8:1000::1001")}
	loop("over UDP", func() error {
		return requestor.QueryUDP(ctx, []string{n.LeasequeryUDP}, requestor.Config{ClientID: cli.NewDUID()}, byAddress, func(*requestor.Client) error { return nil })
	})
	stop = sync.OnceFunc(func() {
		cancel()
		asking.Wait()
		open.Close()
	})
	t.Cleanup(stop)
	return func() {
		for how, count := range answered {
			want := count.Load() + 2
			clitest.Until(t, ctx, "queries are answered "+how, func() bool { return count.Load() >= want })
		}
	}, stop
}
