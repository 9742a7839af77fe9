package systemtest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	lq "github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
)

// BenchmarkRoutesOfNewInterfaces starts `leasehold routes` while 100 sessions a second come up, all on one link or each on its own. It
// measures the longest time from an interface to its route, and the command's processor time for 4,000 sessions beside that for 400. It
// needs root:
//
//	go test -run '^$' -bench RoutesOfNewInterfaces -benchtime 1x ./cmd/leasehold/systemtest
func BenchmarkRoutesOfNewInterfaces(b *testing.B) {
	for _, links := range []string{"one-link", "own-links"} {
		b.Run(links, func(b *testing.B) {
			for b.Loop() {
				_, reference := newRoutesBench(b).sessions(400, links == "own-links")
				longest, used := newRoutesBench(b).sessions(4000, links == "own-links")
				b.ReportMetric(longest.Seconds(), "s-longest-delay")
				b.ReportMetric(used.Seconds(), "s-of-processor")
				b.ReportMetric(float64(used)/float64(reference), "ratio")
			}
			b.ReportMetric(0, "ns/op") // hides it
		})
	}
}

// sessions returns the longest delay of a route, and the processor time of the command.
func (r *routesBench) sessions(n int, ownLinks bool) (longest, used time.Duration) {
	address := func(int) string { return "2001:db8:100::1" }
	if ownLinks {
		address = func(i int) string { return fmt.Sprintf("2001:db8:100:%x::1", i) }
	}
	var leases strings.Builder
	for i := range n {
		fmt.Fprintf(&leases, `{"prefix":"2001:db8:%x::/48","duid":"000300010200%08x","iaid":1,"valid":7200,"relays":[{"link":%q,"peer":"fe80::1:%x","interface_id":"%x"}]}`+"\n",
			0x8000+i, i, address(i), i, fmt.Sprint("ppp", i))
	}
	r.host.Run("sh", "-c", `exec "$0" feed push --cluster 127.0.0.1 --source bench <"$1"`, r.binary, r.write("leases", leases.String()))
	ip := exec.Command("ip", "-batch", "-")
	batch, err := ip.StdinPipe()
	errtest.Must(r, err)
	defer r.host.StartCmd(ip).Kill()
	service := r.host.Start(r.binary, "routes", "--server", "::1", "--set", "interfaces=[ppp*]", "--set", "interface_ids.names=true",
		"--state-file", filepath.Join(r.dir, "routes.json"), "--json")
	defer r.host.Run("ip", "link", "delete", "group", "1") // deleting the interfaces one by one would take minutes
	defer service.Kill()

	server, err := r.host.Dial(r.Context(), net.Dialer{}, "udp", "[::1]:547")
	errtest.Must(r, err)
	defer server.Close()
	var tuns []*os.File
	made, routed, read := make([]time.Time, 0, n), make([]bool, n), 0
	ctx, tick := clitest.Deadline(r, 3*time.Minute), time.NewTicker(10*time.Millisecond)
	defer tick.Stop()
	for round := 0; slices.Contains(routed, false); round++ {
		if <-tick.C; ctx.Err() != nil {
			r.Fatalf("session %d has no route:\n%s", slices.Index(routed, false), endOf(service.Output(), 2000))
		}
		if i := len(made); i < n {
			tuns = append(tuns, r.openTun(fmt.Sprint("ppp", i)))
			_, err := fmt.Fprintf(batch, "link set ppp%[1]d group 1 up\naddress add %[2]s/128 dev ppp%[1]d nodad\n"+
				"address add fe80::1 peer fe80::1:%[1]x/128 dev ppp%[1]d nodad\n", i, address(i))
			errtest.Must(r, err)
			made = append(made, time.Now())
		}
		if round%5 != 0 {
			continue
		}
		for i, tun := range tuns {
			if !routed[i] && !exchange(tun, server, i, address(i)) { // repeat the request until there is a route, as a client does
				made[i] = time.Now() // restart the timing: the session is not up, because the kernel is busy with earlier ones
			}
		}
		for line := range strings.Lines(service.Output()[read:]) {
			if !strings.HasSuffix(line, "\n") {
				break
			}
			read += len(line)
			if _, name, ok := strings.Cut(line, `"interface":"ppp`); ok && strings.HasPrefix(line, `{"event":"add"`) {
				i, err := strconv.Atoi(strings.TrimRight(name, "\"}\n"))
				errtest.Must(r, err)
				routed[i], longest = true, max(longest, time.Since(made[i]))
			}
		}
	}
	return longest, processorTime(r.B, service.PID())
}

// openTun creates a TUN interface that stands for a customer's session. The test writes the customer's packets to the returned file.
func (r *routesBench) openTun(name string) (tun *os.File) {
	errtest.Must(r, r.host.Do(func() error {
		request, err := unix.NewIfreq(name)
		if err != nil {
			return err
		}
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		if tun, err = os.OpenFile("/dev/net/tun", os.O_RDWR, 0); err != nil {
			return err
		}
		r.Cleanup(func() { tun.Close() })
		return unix.IoctlIfreq(int(tun.Fd()), unix.TUNSETIFF, request)
	}))
	return tun
}

// exchange sends a customer's Request to the router, and then the server's reply. It returns false if the session's interface is not up yet.
func exchange(tun *os.File, server net.Conn, customer int, link string) bool {
	peer, duid := fmt.Sprintf("fe80::1:%x", customer), lq.Opt(1, []byte{0, 3, 0, 1, 2, 0}, lq.U32(uint32(customer)))
	request := lq.Cat([]byte{3, 1, 2, 3}, duid)
	size := lq.U16(8 + len(request))
	packet := lq.Cat([]byte{0x60, 0, 0, 0}, size, []byte{unix.IPPROTO_UDP, 1}, lq.Addr(peer), lq.Addr("fe80::1"), lq.U16(546), lq.U16(547), size, lq.U16(1), request)
	if _, err := tun.Write(packet); err != nil {
		return false
	}
	prefix := lq.Opt(25, make([]byte, 12), lq.IAPrefix(fmt.Sprintf("2001:db8:%x::/48", 0x8000+customer), 7200, 7200))
	_, _ = server.Write(lq.Cat([]byte{13, 0}, lq.Addr(link), lq.Addr(peer), lq.Opt(9, []byte{7, 1, 2, 3}, duid, prefix)))
	return true
}

// processorTime returns how long the threads of a process have run.
func processorTime(b *testing.B, pid int) (used time.Duration) {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	errtest.Must(b, err)
	for _, file := range threads {
		text, err := os.ReadFile(file)
		errtest.Must(b, err)
		var ran time.Duration
		_, err = fmt.Sscan(string(text), &ran)
		errtest.Must(b, err)
		used += ran
	}
	return used
}
