//go:build linux

package feedtest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// speedAtOnce is how many clients wait for Kea at most. The loads are renewals, which keep the stores equal in size.
const speedAtOnce = 32

// The figures of a turn.
const (
	figureResync  = "first resync, s"
	figureMemory  = "agent's peak memory in it, MB"
	figureLoad    = "leases a second that Kea has reached"
	figureReply50 = "Reply to subscriber, p50, ms"
	figureReply   = "Reply to subscriber, p99, ms"
	figureRequest = "Renew to subscriber, p99, ms"
	figureAlone   = "renewals a second without an agent"
	figureBeside  = "renewals a second with an agent"
	figureShare   = "with / without"

	figureCostAlone  = "processor time of Kea and database for a renewal, without, ms"
	figureCostBeside = "the same with an agent, ms"
)

// speedLab is one node, and a Kea for each store.
type speedLab struct {
	*testing.B
	cluster *Cluster
	relay   *netlab.Host
	leases  int
	span    time.Duration // of each load
	rate    int           // clients a second, each of which has an address and a prefix
}

// speedStore is a lease file or a database, with its Kea.
type speedStore struct {
	name     string
	kea      *Kea
	database *leasetest.Database // nil: the lease file
	input    []string            // the agent's flags
	air      *Air
	clients  []*Client // of the loads
	probe    *Client   // shows that a subscription has begun
	figures  map[string][]float64
}

// BenchmarkDatabase compares an agent that follows PostgreSQL or MariaDB with one that follows a lease file of the same leases, in three turns.
// It prints the medians, and their ratios to the file's. LEASEHOLD_LEASES is the number of leases (default: a million), LEASEHOLD_LOAD the
// length of each load (default: 8s), and LEASEHOLD_RATE the leases a second at which the delay is measured (default: 1000). If Kea does not reach
// that rate, the machine is saturated and the delays say little. It needs root:
//
//	go test -run '^$' -bench '^BenchmarkDatabase$' -benchtime 1x -timeout 1h -v ./feed/feedtest
func BenchmarkDatabase(b *testing.B) {
	span, err := time.ParseDuration(cmp.Or(os.Getenv("LEASEHOLD_LOAD"), "8s"))
	errtest.Must(b, err)
	rate, err := strconv.Atoi(cmp.Or(os.Getenv("LEASEHOLD_RATE"), "1000"))
	errtest.Must(b, err)
	lab := netlab.New(b)
	l := &speedLab{B: b, cluster: StartCluster(b, lab, program, 1), relay: lab.Host("subscriber"), leases: leases(b, 1_000_000), span: span, rate: rate / 2}
	made := madeUpLeases{l.leases, leasetest.FindKea(b).Release, time.Now().Add(-time.Minute)}
	stores := []*speedStore{l.addStore("file", made), l.addStore(leasetest.PostgreSQL, made), l.addStore(leasetest.MariaDB, made)}
	for turn := range 3 {
		for _, s := range stores {
			l.takeTurn(s, turn)
		}
	}
	b.ReportMetric(0, "ns/op")
	l.printFigures(stores)
}

func (l *speedLab) addStore(name string, made madeUpLeases) *speedStore {
	begin, host := time.Now(), l.cluster.Lab.Host(strings.ToLower(name))
	s := &speedStore{name: name, air: NewAir(l, l.cluster.Lab.Host(host.Name+"r"), host.Addr), figures: map[string][]float64{}}
	config := KeaConfig{Threads: 4, Hold: true}
	if name == "file" {
		s.kea = NewKea(l, host, config)
		made.writeFile(l, s.kea.Leases)
		s.input = []string{"--leases", s.kea.Leases}
	} else {
		settings := map[string][]string{leasetest.PostgreSQL: {"shared_buffers=1GB", "max_wal_size=8GB"}, // the table fits into memory, as the file does
			leasetest.MariaDB: {"innodb-buffer-pool-size=2G", "innodb-log-file-size=1G"}}[name]
		s.database = &leasetest.Database{Program: name, Namespace: host.Namespace(), Address: netip.AddrPortFrom(host.Addr4, 5000), Settings: settings}
		made.fillDatabase(l, s.database.Create(l))
		config.Database = s.database.LeaseDatabase()
		s.kea = NewKea(l, host, config)
		s.input = []string{"--insecure", "--database", s.database.URL(), "--database-password-file", s.database.WritePassword()}
	}
	s.kea.Start()
	all := s.air.Clients(0, int(l.span.Seconds()*float64(l.rate))+1, Single)
	Do(l, all, (*Client).Acquire)
	s.clients, s.probe = all[:len(all)-1], all[len(all)-1]
	l.Logf("%s has %d leases after %v", name, made.count, time.Since(begin).Round(time.Second))
	return s
}

func (l *speedLab) note(s *speedStore, figure string, value float64) {
	s.figures[figure] = append(s.figures[figure], value)
	l.Logf("%s: %s: %.2f", s.name, figure, value)
}

// takeTurn measures a store with a new agent and an empty node. Kea's rate without them comes first in every other turn.
func (l *speedLab) takeTurn(s *speedStore, turn int) {
	node := l.cluster.Nodes[0]
	node.Kill()
	errtest.Must(l, os.RemoveAll(node.DataDir))
	if s.database != nil && turn%2 == 1 {
		l.measureRate(s, figureAlone, figureCostAlone)
	}
	l.cluster.Start()
	agent := l.measureResync(s)
	l.measureDelay(s)
	if s.database != nil {
		l.measureRate(s, figureBeside, figureCostBeside, agent.PID(), node.PID())
	}
	errtest.Must(l, agent.Awake())
	agent.Kill()
	node.Kill()
	if s.database != nil {
		if turn%2 == 0 {
			l.measureRate(s, figureAlone, figureCostAlone)
		}
		l.note(s, figureShare, s.figures[figureBeside][turn]/s.figures[figureAlone][turn])
	}
}

// measureResync starts an agent, and returns it when the cluster has acknowledged all leases.
func (l *speedLab) measureResync(s *speedStore) *Agent {
	probe := &Node{Host: s.kea.Host, HTTP: "127.0.0.1:5474"}
	agent := l.cluster.NewAgent(s.kea.Host, slices.Concat([]string{"kea", "--source", "kea", "--kea-config", s.kea.Config, "--http", probe.HTTP}, s.input)...)
	begin, ticks := time.Now(), time.NewTicker(50*time.Millisecond) // Until would ask too seldom
	defer ticks.Stop()
	for agent.Start(); probe.Ready(l.Context()) != nil; <-ticks.C {
		if err := agent.Awake(); err != nil || time.Since(begin) > Patience {
			l.Fatalf("the agent of %s does not become ready: %v", s.name, err)
		}
	}
	l.note(s, figureResync, time.Since(begin).Seconds())
	node := l.cluster.Nodes[0]
	out, err := l.cluster.command(l.Context(), node, "sources", "--json", "--cluster", node.GRPC)
	errtest.Must(l, err)
	var shown struct{ Sources []struct{ Bindings int } }
	if errtest.Must(l, json.Unmarshal(out, &shown)); len(shown.Sources) != 1 || shown.Sources[0].Bindings < l.leases {
		l.Fatalf("the agent of %s is ready, but the cluster lacks leases: %s", s.name, out)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", agent.PID()))
	errtest.Must(l, err)
	peak, err := strconv.ParseFloat(string(regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(status)[1]), 64)
	errtest.Must(l, err)
	l.note(s, figureMemory, peak*1024/1e6)
	return agent
}

// subscribe returns a function that tells when a subscriber was first told of an address or prefix.
func (l *speedLab) subscribe() (told func(netip.Addr) (time.Time, bool), stop func()) {
	var times sync.Map
	var watcher sync.WaitGroup
	ctx, cancel := context.WithCancel(l.Context())
	config := requestor.Config{ClientID: []byte{0, 3, 0, 1, 2, 0, 0, 0, 0, 1}, Dial: func(ctx context.Context, server string) (net.Conn, error) {
		return l.relay.Dial(ctx, net.Dialer{}, "tcp", server)
	}}
	watcher.Go(func() {
		err := requestor.Watch(ctx, []string{l.cluster.Nodes[0].Leasequery}, config, requestor.ActiveQuery{NoTable: true}, func(e *requestor.Event) error {
			if now := time.Now(); e.Kind == requestor.EventChange {
				for _, a := range e.Client.Addresses {
					times.LoadOrStore(a.Address, now)
				}
				for _, p := range e.Client.Prefixes {
					times.LoadOrStore(p.Prefix.Addr(), now)
				}
			}
			return nil
		})
		if ctx.Err() == nil {
			l.Errorf("the subscription ended: %v", err)
		}
	})
	return func(a netip.Addr) (time.Time, bool) {
		value, _ := times.Load(a)
		at, ok := value.(time.Time)
		return at, ok
	}, func() { cancel(); watcher.Wait() }
}

// measureDelay has Kea renew leases at the rate, or as many as it can. The log may be faster than the Reply; that counts as no delay.
func (l *speedLab) measureDelay(s *speedStore) {
	told, stop := l.subscribe()
	defer stop()
	Until(l, "the subscriber is told of a lease", func(ctx context.Context) error {
		if _, ok := told(s.probe.Address); ok {
			return nil
		}
		return cmp.Or(s.probe.Renew(ctx), ErrSilent)
	})
	ctx, cancel := context.WithTimeout(l.Context(), Patience)
	defer cancel()
	clients, gate := s.clients, make(chan struct{}, speedAtOnce) // a Kea with a long queue would get each message again and again
	begin, asked := time.Now(), make([]time.Time, len(clients))
	errtest.Must(l, Crowd(ctx, clients, l.rate, func(c *Client, ctx context.Context) error {
		gate <- struct{}{}
		defer func() { <-gate }()
		asked[c.Number] = time.Now()
		return c.Renew(ctx)
	}))
	l.note(s, figureLoad, float64(2*len(clients))/time.Since(begin).Seconds())
	var afterReply, afterRequest []float64
	for _, c := range clients {
		for _, a := range []netip.Addr{c.Address, c.Delegated.Addr()} {
			Until(l, "the subscriber is told of each lease", func(context.Context) error {
				at, ok := told(a)
				if !ok {
					return fmt.Errorf("not of %v", a)
				}
				afterReply, afterRequest = append(afterReply, 1000*max(0, at.Sub(c.Replied)).Seconds()), append(afterRequest, 1000*at.Sub(asked[c.Number]).Seconds())
				return nil
			})
		}
	}
	l.note(s, figureReply50, findPercentile(afterReply, 50))
	l.note(s, figureReply, findPercentile(afterReply, 99))
	l.note(s, figureRequest, findPercentile(afterRequest, 99))
}

// measureRate notes how many clients a second Kea can renew, and what each costs. Kea and its database have one processor. The clients and the
// processes in others have the rest, as if they were other machines.
func (l *speedLab) measureRate(s *speedStore, rate, cost string, others ...int) {
	own := []int{s.kea.PID(), s.database.PID()}
	children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", s.database.PID()))
	errtest.Must(l, err)
	for child := range strings.FieldsSeq(string(children)) {
		pid, err := strconv.Atoi(child)
		errtest.Must(l, err)
		own = append(own, pid)
	}
	if cpus := runtime.NumCPU(); cpus > 1 {
		others = append(others, os.Getpid())
		l.pin("0", own)
		l.pin(fmt.Sprint("1-", cpus-1), others)
		defer l.pin(fmt.Sprint("0-", cpus-1), slices.Concat(own, others))
	}
	before := map[int]time.Duration{}
	for _, pid := range own {
		before[pid], _ = readProcessorTime(pid) // a worker of the database may have ended
	}
	ctx, cancel := context.WithTimeout(l.Context(), Patience)
	defer cancel()
	var renewals atomic.Int64
	var askers sync.WaitGroup
	begin := time.Now()
	for share := range slices.Chunk(s.clients, (len(s.clients)+speedAtOnce-1)/speedAtOnce) {
		askers.Go(func() {
			for i := 0; time.Since(begin) < l.span; i++ {
				if err := share[i%len(share)].Renew(ctx); err != nil {
					l.Error(err)
					return
				}
				renewals.Add(1)
			}
		})
	}
	askers.Wait()
	l.note(s, rate, float64(renewals.Load())/time.Since(begin).Seconds())
	var used time.Duration
	for _, pid := range own {
		if now, err := readProcessorTime(pid); err == nil {
			used += now - before[pid]
		}
	}
	l.note(s, cost, 1000*used.Seconds()/float64(renewals.Load()))
}

// pin binds processes to processors.
func (l *speedLab) pin(cpus string, pids []int) {
	for _, pid := range pids {
		if out, err := l.relay.TryRun("taskset", "-a", "-c", "-p", cpus, fmt.Sprint(pid)); err != nil && !strings.Contains(out, "No such process") { // threads end
			l.Errorf("%v: %s", err, out)
		}
	}
}

func findPercentile(values []float64, percent int) float64 {
	return slices.Sorted(slices.Values(values))[len(values)*percent/100]
}

// printFigures prints the medians. The first store is the reference.
func (l *speedLab) printFigures(stores []*speedStore) {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0) // the log of a benchmark is cut
	fmt.Fprintf(w, "\nmedians, %d leases", l.leases)
	for _, s := range stores {
		fmt.Fprint(w, "\t", s.name)
	}
	for _, figure := range []string{figureResync, figureMemory, figureLoad, figureReply50, figureReply, figureRequest, figureAlone, figureBeside, figureShare,
		figureCostAlone, figureCostBeside} {
		fmt.Fprint(w, "\n", figure)
		for i, s := range stores {
			if fmt.Fprint(w, "\t"); s.figures[figure] == nil {
				continue
			}
			median := findPercentile(s.figures[figure], 50)
			if fmt.Fprintf(w, "%.2f", median); i > 0 && stores[0].figures[figure] != nil {
				fmt.Fprintf(w, " (%.2f of the file's)", median/findPercentile(stores[0].figures[figure], 50))
			}
		}
	}
	fmt.Fprintln(w)
	errtest.Must(l, w.Flush())
}
