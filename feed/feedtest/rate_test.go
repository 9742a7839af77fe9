//go:build linux

package feedtest

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestRate measures how many clients a second a Kea serves that sends each change to the cluster, against two beside it, in turns: one
// that sends nothing, and one whose backup peer does nothing, which shows what Kea's own HA hook costs. It prints; it asserts only that
// clients are served, and that in the end the cluster has every lease.
//
// The Keas have one processor, the cluster, the agent and the clients the others, as if they were other machines.
func TestRate(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it measures, and takes long")
	threads := func(c KeaConfig) KeaConfig { c.Threads = runtime.NumCPU(); return c } // Kea's own default, of the hook too
	s := newScene(t, func(kea *netlab.Host) KeaConfig { return threads(pushed(kea)) }, func(k *Kea) []string {
		return []string{"--insecure", "--push", k.Host.Addr4.String() + pushPort, "--push-early", "--control", "unix:" + k.Socket}
	})
	alone := NewKea(t, s.cluster.Lab.Host("alone"), threads(KeaConfig{}))
	alone.Start()
	idle := s.cluster.Lab.Host("idle")
	idlePeer(t, idle)
	beside := NewKea(t, idle, threads(pushed(idle)))
	beside.Start()
	if cpus := runtime.NumCPU(); cpus > 1 {
		for _, p := range []*netlab.Process{s.kea.Process, alone.Process, beside.Process} {
			p.Host.Run("taskset", "-a", "-c", "-p", "0", fmt.Sprint(p.PID()))
		}
		for _, p := range []*netlab.Process{s.agent.Process, s.cluster.Nodes[0].Process, s.cluster.Nodes[1].Process, s.cluster.Nodes[2].Process} {
			p.Host.Run("taskset", "-a", "-c", "-p", fmt.Sprintf("1-%d", cpus-1), fmt.Sprint(p.PID()))
		}
	}
	ladder, each := []int{400}, 2*time.Second // exchanges a second that are asked for
	if os.Getenv("LEASEHOLD_LEASES") != "" {
		ladder, each = []int{1000, 2000, 2500, 2750, 3000, 3250, 3500, 3750, 4000, 4500, 5000, 5500, 6000}, 5*time.Second
	}
	generator := s.cluster.Lab.Host("generator")
	all := []*rated{{what: "without a backup peer", kea: alone}, {what: "with one that does nothing", kea: beside}, {what: "with the cluster", kea: s.kea}}
	for _, rate := range ladder {
		for _, r := range all {
			r.climb(t, generator, rate, each)
		}
	}
	for _, r := range all {
		t.Logf("%s: at most %.0f clients a second, %.0f %% of those without a backup peer", r.what, r.best, 100*r.best/all[0].best)
		if r.best == 0 {
			t.Errorf("%s: no client was served at any rate", r.what)
		}
	}
	s.equal("the load")
}

// rated is a Kea whose limit is sought.
type rated struct {
	what string
	kea  *Kea
	best float64 // clients a second that it served
	over bool    // it has its limit behind it
}

// climb has a server serve so many clients a second. Beyond its limit a server has work enough to serve nobody, and a moment's absence of
// the machine looks the same: who misses what was asked is asked once more.
func (r *rated) climb(t *testing.T, generator *netlab.Host, rate int, each time.Duration) {
	for range 2 {
		if r.over {
			return
		}
		before := processorTime(t, r.kea)
		served := PerfDHCP(t, generator, r.kea.Host.Addr, 20_000, rate, each)
		cost := time.Duration(float64(processorTime(t, r.kea)-before) / max(1, served*each.Seconds()))
		t.Logf("of %d clients a second are served %s: %.0f (%v of Kea's processor time each)", rate, r.what, served, cost.Round(time.Microsecond))
		r.best = max(r.best, served)
		if served >= 0.98*float64(rate) {
			return
		}
	}
	r.over = true
}

// idlePeer is a backup peer on a host that says to everything that it is done.
func idlePeer(t *testing.T, host *netlab.Host) {
	l, err := host.Listen("tcp", host.Addr4.String()+pushPort)
	errtest.Must(t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // whoever sends only a part of it gets his answer all the same
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `[{"result":0}]`)
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) }) // ends with Close
	t.Cleanup(func() { _ = server.Close(); serving.Wait() })
}

// processorTime is what a server has used of the processor so far.
func processorTime(t *testing.T, k *Kea) time.Duration {
	t.Helper()
	used, err := readProcessorTime(k.PID())
	errtest.Must(t, err)
	return used
}

// readProcessorTime returns utime and stime of proc(5), which are in hundredths of a second.
func readProcessorTime(pid int) (sum time.Duration, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	for _, f := range strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))[11:13] {
		n, err := strconv.Atoi(f)
		if err != nil {
			return 0, err
		}
		sum += time.Duration(n) * 10 * time.Millisecond
	}
	return sum, nil
}
