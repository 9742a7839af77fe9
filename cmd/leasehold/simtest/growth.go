package simtest

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"strings"

	"google.golang.org/grpc"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// turnOver lets links come and go. Each new link has a relay with a new address, which asks every node once.
func (w *world) turnOver() {
	for pause(w.ctx, w.settings.turnover-linkDelivery) {
		var added *link
		w.with(func() { added = w.changeLinks() })
		pause(w.ctx, linkDelivery)
		for _, n := range w.nodes {
			w.judge(w.askByRelayID(n, added))
		}
	}
}

// size is something that must not grow without a bound.
type size struct {
	name  string
	value int
}

// sample is the sizes at one time.
type sample []size

// takeSample measures the whole process, and node1. No other run may go on at the same time.
func (w *world) takeSample() sample {
	n := w.nodes[0]
	runtime.GC()
	runtime.GC() // the first only moves what sync.Pool keeps
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	s := sample{{"heap", int(memory.HeapAlloc)}, {"goroutines", runtime.NumGoroutine()}}
	metrics, err := w.get(n, "/metrics")
	must(err)
	s = append(s, size{"metric series", strings.Count(metrics, "\n") - strings.Count(metrics, "\n#")})
	octets := 0
	_ = filepath.WalkDir(n.dataDir, func(_ string, d fs.DirEntry, _ error) error { // a snapshot may come or go meanwhile
		if info, err := d.Info(); err == nil {
			octets += int(info.Size())
		}
		return nil
	})
	s = append(s, size{"data folder", octets})
	must(w.call(n, func(ctx context.Context, conn *grpc.ClientConn) error {
		links, err := adminv1.NewAdminClient(conn).Links(ctx, &adminv1.LinksRequest{})
		if err != nil {
			return err
		}
		s = append(s, size{"links", len(links.GetLinks())})
		overview, err := adminv1.NewMonitorClient(conn).GetOverview(ctx, &adminv1.GetOverviewRequest{})
		s = append(s, size{"findings", len(overview.GetFindings())})
		return err
	}))
	return s
}

// measure takes a sample, and prints what has grown by more than a fiftieth over all samples before.
func (w *world) measure() (grown []string) {
	now := w.takeSample()
	w.t.Logf("sizes: %v", now)
	for i, s := range now {
		most := 0
		for _, earlier := range w.samples {
			most = max(most, earlier[i].value)
		}
		if len(w.samples) > 0 && s.value > most+most/50+5 {
			grown = append(grown, fmt.Sprint(s.name, " has grown"))
		}
	}
	w.samples = append(w.samples, now)
	return grown
}
