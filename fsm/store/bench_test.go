package store_test

import (
	"bytes"
	"flag"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// benchBindings is how many bindings the benchmarks' store has.
var benchBindings = flag.Int("bindings", 200_000, "bindings in the store of a benchmark")

// rss is the resident memory of the process in octets.
func rss(tb testing.TB) int64 {
	b, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		tb.Skip(err)
	}
	pages, err := strconv.ParseInt(strings.Fields(string(b))[1], 10, 64)
	errtest.Must(tb, err)
	return pages * int64(os.Getpagesize())
}

// benchStore is a filled store, made once for all benchmarks of a run.
type benchStore struct {
	store  *store.Store
	insert time.Duration
	rss    int64
	heap   uint64
}

func newBenchStore(tb testing.TB) *benchStore {
	runtime.GC()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	resident := rss(tb)
	s := storetest.NewAtNewestLevel()
	storetest.BenchLinks(s)
	b := &benchStore{store: s, insert: storetest.FillStore(tb, s, *benchBindings)}
	b.rss = rss(tb) - resident
	runtime.GC()
	runtime.ReadMemStats(&after)
	b.heap = after.HeapAlloc - before.HeapAlloc
	return b
}

// BenchmarkStore measures one store through its life. The unit of every figure is one binding.
func BenchmarkStore(b *testing.B) {
	x := newBenchStore(b)
	n := float64(x.store.Len())
	b.Run("insert", func(b *testing.B) {
		for b.Loop() {
		}
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(n/x.insert.Seconds(), "bindings/s")
		b.ReportMetric(float64(x.rss)/n, "RSS-B/binding")
		b.ReportMetric(float64(x.heap)/n, "heap-B/binding")
	})
	b.Run("renew", func(b *testing.B) { benchRenew(b, x.store) })
	b.Run("renew under view", func(b *testing.B) {
		v := x.store.View()
		defer v.Release()
		benchRenew(b, x.store)
		b.ReportMetric(float64(v.Pinned())/n, "pinned-B/binding")
	})
	b.Run("view after inserts", func(b *testing.B) { benchView(b, x.store) })
	b.Run("relays", func(b *testing.B) { benchRelaysScan(b, x.store) })
	b.Run("plain messages", func(b *testing.B) { benchPlain(b, x.store) })
	b.Run("everything", func(b *testing.B) { benchScan(b, x.store, binding.Query{}) })
	b.Run("address", func(b *testing.B) { benchFind(b, x.store) })
	b.Run("addresses one by one", func(b *testing.B) { benchFindMany(b, x.store, false) })
	b.Run("addresses together", func(b *testing.B) { benchFindMany(b, x.store, true) })
	b.Run("snapshot", func(b *testing.B) { benchSnapshot(b, x.store) })
	b.Run("hash", func(b *testing.B) {
		v := x.store.View()
		defer v.Release()
		begin := storetest.CPU(b)
		for b.Loop() {
			v.Hash()
		}
		perSecond(b, b.N*int(v.Len()), storetest.CPU(b)-begin)
	})
}

func perSecond(b *testing.B, bindings int, spent time.Duration) {
	b.ReportMetric(float64(bindings)/spent.Seconds(), "bindings/s")
}

func benchRenew(b *testing.B, s *store.Store) {
	r := rand.New(rand.NewPCG(3, 4))
	clients := int(s.Len() / 2)
	var g storetest.Generator
	var spent time.Duration
	now := storetest.Context(s).Clock
	for b.Loop() {
		now += 1000
		for len(g.Changes) < storetest.BenchBatch {
			g.Client(r.IntN(clients), now)
		}
		begin := storetest.CPU(b)
		c := s.Apply(store.Batch{Index: storetest.Context(s).Index + 1, Clock: now, Source: "kea", Changes: g.Changes})
		spent += storetest.CPU(b) - begin
		if c.Changed < storetest.BenchBatch*9/10 {
			b.Fatalf("%+v", c)
		}
		g.Reset()
	}
	b.ReportMetric(float64(b.N*storetest.BenchBatch)/spent.Seconds(), "bindings/s")
}

// benchView takes views while as many pairs as possible wait for the indexes.
func benchView(b *testing.B, s *store.Store) {
	var g storetest.Generator
	var spent time.Duration
	n := *benchBindings / 2
	for b.Loop() {
		for range btree.LeftWaiting {
			g.Client(n, storetest.Context(s).Clock)
			n++
		}
		s.Apply(store.Batch{Index: storetest.Context(s).Index + 1, Clock: storetest.Context(s).Clock, Source: "kea", Changes: g.Changes})
		g.Reset()
		begin := storetest.CPU(b)
		v := s.View()
		spent += storetest.CPU(b) - begin
		v.Release()
	}
	b.ReportMetric(float64(spent.Microseconds())/float64(b.N), "cpu-µs/view")
}

func benchRelaysScan(b *testing.B, s *store.Store) {
	v := s.View()
	defer v.Release()
	relay, n := 0, 0
	b.ReportAllocs()
	var c binding.Client
	begin := storetest.CPU(b)
	for b.Loop() {
		relay++
		for cur := v.Walk(binding.Query{By: binding.ByRelayID, Value: storetest.BenchRelayID(relay % storetest.BenchRelays)}); cur.Next(&c); {
			n += len(c.Entries)
		}
	}
	perSecond(b, n, storetest.CPU(b)-begin)
}

// benchPlain writes the messages of answers by relay-id.
func benchPlain(b *testing.B, s *store.Store) {
	v := s.View()
	defer v.Release()
	buffer, head := make([]byte, 0, 260<<10), make([]byte, 4)
	n, begin := 0, storetest.CPU(b)
	for relay := 0; b.Loop(); relay++ {
		cursor := v.Walk(binding.Query{By: binding.ByRelayID, Value: storetest.BenchRelayID(relay % storetest.BenchRelays)})
		for bindings := -1; bindings != 0; n += bindings {
			_, _, bindings = cursor.AppendPlain(buffer, 256<<10, head, v.Clock())
		}
	}
	perSecond(b, n, storetest.CPU(b)-begin)
}

func benchScan(b *testing.B, s *store.Store, q binding.Query) {
	v := s.View()
	defer v.Release()
	n := 0
	b.ReportAllocs()
	var c binding.Client
	begin := storetest.CPU(b)
	for b.Loop() {
		for cur := v.Walk(q); cur.Next(&c); {
			n += len(c.Entries)
		}
	}
	perSecond(b, n, storetest.CPU(b)-begin)
}

func benchFind(b *testing.B, s *store.Store) {
	v := s.View()
	defer v.Release()
	var g storetest.Generator
	for n := range 1000 {
		g.Client(n*7%int(s.Len()/2), storetest.BenchStart)
	}
	i := 0
	for b.Loop() {
		k := g.Changes[i%len(g.Changes)].Binding.Key()
		if _, ok := v.FindActive(k); !ok {
			b.Fatal(k)
		}
		i += 2
	}
}

// benchFindMany looks up 64 of many addresses together, like a node that answers 64 queries at the same time.
func benchFindMany(b *testing.B, s *store.Store, together bool) {
	v := s.View()
	defer v.Release()
	var g storetest.Generator
	var addresses []netip.Addr
	clients := int(s.Len() / 2)
	for n := range min(clients, 1<<17) {
		g.Client(int(uint64(n)*1_000_000_007%uint64(clients)), storetest.BenchStart)
		addresses = append(addresses, g.Changes[0].Binding.Prefix.Addr())
		g.Reset()
	}
	i := 0
	begin := storetest.CPU(b)
	for b.Loop() {
		next := addresses[i : i+64]
		if together {
			v.FetchAddresses(next)
		}
		for _, a := range next {
			if _, _, ok := v.FindAddress(a); !ok {
				b.Fatal(a)
			}
		}
		if i += 64; i+64 > len(addresses) {
			i = 0
		}
	}
	b.ReportMetric(float64(storetest.CPU(b)-begin)/float64(b.N)/64, "ns/address")
}

func benchSnapshot(b *testing.B, s *store.Store) {
	v := s.Snapshot()
	defer v.Release()
	var written, read time.Duration
	var size int64
	for b.Loop() {
		var buf bytes.Buffer
		begin := storetest.CPU(b)
		n, err := v.WriteTo(io.Writer(&buf))
		written += storetest.CPU(b) - begin
		errtest.Must(b, err)
		size = n
		begin = storetest.CPU(b)
		r, err := store.Restore(&buf)
		read += storetest.CPU(b) - begin
		if err != nil || r.Len() != s.Len() {
			b.Fatal(err)
		}
	}
	n := float64(b.N) * float64(v.Len())
	b.ReportMetric(n/written.Seconds(), "written/s")
	b.ReportMetric(n/read.Seconds(), "restored/s")
	b.ReportMetric(float64(size)/float64(v.Len()), "B/binding")
}
