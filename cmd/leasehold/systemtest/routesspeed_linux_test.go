package systemtest

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// BenchmarkRoutes measures `leasehold routes` with 100,000 prefixes from a node on the same machine: its memory as a service, and the time
// from the answer's first octet to the end of --once, beside `ip -batch` with the same routes. It needs root:
//
//	go test -run '^$' -bench '^BenchmarkRoutes$' -benchtime 1x ./cmd/leasehold/systemtest
func BenchmarkRoutes(b *testing.B) {
	const prefixes, pairs = 100_000, 3
	r := newRoutesBench(b)
	metrics := map[string]float64{}
	for _, n := range []int{0, prefixes / 2, prefixes} {
		r.grow(n)
		metrics[fmt.Sprintf("peak-MB-at-%d", n)] = r.memory()
	}
	batch := r.write("batch", r.batch.String())
	var ours, theirs, ratios []float64
	for b.Loop() {
		for range pairs {
			took := r.once().Seconds()
			r.flush()
			begin := time.Now()
			r.host.Run("ip", "-6", "-batch", batch)
			reference := time.Since(begin).Seconds()
			r.flush()
			ours, theirs, ratios = append(ours, took), append(theirs, reference), append(ratios, took/reference)
		}
	}
	b.Logf("seconds: leasehold routes %.2f, ip -batch %.2f", ours, theirs)
	for unit, values := range map[string][]float64{"s": ours, "s-of-ip-batch": theirs, "ratio": ratios} {
		metrics[unit] = slices.Sorted(slices.Values(values))[len(values)/2]
	}
	metrics["ns/op"] = 0 // hides it
	for unit, value := range metrics {
		b.ReportMetric(value, unit)
	}
}

// routesBench is a router with one customer interface, and a node.
type routesBench struct {
	*testing.B
	host        *netlab.Host
	dir, binary string
	leases      int
	batch       strings.Builder // the leases' routes, for ip
}

func newRoutesBench(b *testing.B) *routesBench {
	lab := netlab.New(b)
	r := &routesBench{B: b, host: lab.Host("router"), dir: lab.Dir(), binary: clitest.Binary(b)}
	r.host.Sysctl("net/ipv6/conf/all/forwarding", "1")
	r.host.Run("ip", "-batch", r.write("links", "link add cust1 up type veth peer name peer1\nlink set peer1 up\naddress add 2001:db8:1::1/64 dev cust1 nodad\n"))
	r.host.Start(r.binary, "server", "--config", r.write("node.yaml",
		fmt.Sprintf(`{name: node, data_dir: %q, active: {enabled: true, insecure: true}, requestors: [{name: router, prefixes: ["::1/128"]}]}`, filepath.Join(r.dir, "data"))))
	clitest.Until(b, clitest.Deadline(b, time.Minute), "the node is ready", func() bool {
		_, err := r.host.TryRun(r.binary, "ready", "--http", "127.0.0.1:5473")
		return err == nil
	})
	return r
}

func (r *routesBench) write(name, text string) string {
	errtest.Must(r, os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600))
	return filepath.Join(r.dir, name)
}

// grow adds leases until there are n, each of a client and a next hop of its own.
func (r *routesBench) grow(n int) {
	lines := bytes.NewBufferString(`{"change":"link","link":"cust1","prefixes":["2001:db8:1::/64"]}` + "\n")
	for ; r.leases < n; r.leases++ {
		i := r.leases
		prefix, peer := fmt.Sprintf("2001:db8:%x:%x00::/56", 0x8000+i>>8, i&0xff), fmt.Sprintf("fe80::1:%x:%x", i>>16, i&0xffff)
		fmt.Fprintf(lines, `{"prefix":%q,"duid":"000300010200%08x","iaid":1,"valid":7200,"link":"cust1","relays":[{"link":"2001:db8:1::1","peer":%q}]}`+"\n", prefix, i, peer)
		fmt.Fprintf(&r.batch, "route add %s via %s dev cust1 proto 139 metric 1139\n", prefix, peer)
	}
	r.host.Run("sh", "-c", `exec "$0" feed push --cluster 127.0.0.1 --source bench <"$1"`, r.binary, r.write("leases", lines.String()))
}

// flush checks that every lease has a route, and removes the routes.
func (r *routesBench) flush() {
	if n := strings.Count(r.host.Run("ip", "-6", "route", "show", "proto", "139"), " via fe80::1:"); n != r.leases {
		r.Fatalf("%d routes, want %d", n, r.leases)
	}
	r.host.Run("ip", "-6", "route", "flush", "proto", "139")
}

// memory returns the peak of the service's resident memory, in MB, when it has installed the routes and written its state file.
func (r *routesBench) memory() float64 {
	dir := r.TempDir()
	systemd, err := net.ListenPacket("unixgram", filepath.Join(dir, "notify"))
	errtest.Must(r, err)
	defer systemd.Close()
	state := filepath.Join(dir, "routes.json")
	cmd := exec.Command(r.binary, "routes", "--server", "::1", "--set", "interfaces=[cust1]", "--state-file", state)
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+systemd.LocalAddr().String())
	service := r.host.StartCmd(cmd)
	errtest.Must(r, systemd.SetReadDeadline(time.Now().Add(time.Minute)))
	for message := make([]byte, 4096); !bytes.Contains(message, []byte("READY=1")); {
		if _, _, err := systemd.ReadFrom(message); err != nil {
			r.Fatalf("the service is not ready: %v\n%s", err, service.Output())
		}
	}
	clitest.Until(r, clitest.Deadline(r, time.Minute), "the state file is written", func() bool {
		info, err := os.Stat(state)
		return r.leases == 0 || err == nil && info.Size() > int64(10*r.leases)
	})
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", service.PID()))
	errtest.Must(r, err)
	kB, err := strconv.ParseFloat(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]), 64)
	errtest.Must(r, err)
	service.Stop(time.Minute)
	r.flush()
	return kB * 1024 / 1e6
}

// once returns the time from the answer's first octet, which a proxy sees, to the end of the command.
func (r *routesBench) once() time.Duration {
	listener, err := r.host.Listen("tcp", "[::1]:0")
	errtest.Must(r, err)
	node, err := r.host.Dial(r.Context(), net.Dialer{}, "tcp", "[::1]:547")
	errtest.Must(r, err)
	var proxy sync.WaitGroup
	var first time.Time
	proxy.Go(func() { // if it fails, so does the command
		command, err := listener.Accept()
		if err != nil {
			return
		}
		defer command.Close()
		proxy.Go(func() { _, _ = io.Copy(node, command) })
		_, _ = io.CopyN(command, node, 1)
		first = time.Now()
		_, _ = io.Copy(command, node)
	})
	out, err := r.host.TryRun(r.binary, "routes", "--once", "--server", listener.Addr().String(), "--set", "interfaces=[cust1]")
	end := time.Now()
	_, _ = listener.Close(), node.Close()
	if proxy.Wait(); err != nil {
		r.Fatalf("%v: %s", err, out)
	}
	return end.Sub(first)
}
