package systemtest

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const growthLeases, growthRenewals, growthBatch = 300_000, 10, 100

// growth is a source of new leases, each followed by ten renewals of earlier ones.
type growth struct {
	clients *synthetic.Source
	pace    *rate.Limiter // of new leases
	done    chan (<-chan struct{})
}

func (s *growth) Run(ctx context.Context, sink feed.Sink) error {
	err := cmp.Or(sink.BeginResync(ctx, feed.Statement{}), sink.EndResync(ctx))
	var leases []*ingestv1.Change
	for i := 0; i < growthLeases && err == nil; i++ {
		c := s.clients.Client(i)
		leases = append(leases, &ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: &ingestv1.Lease{Kind: ingestv1.Kind_KIND_NA, Address: c.Address.AsSlice(), PrefixLength: 128,
			Duid: c.DUID, Preferred: 3600, Valid: 7200, Relays: []*ingestv1.RelayLevel{{LinkAddress: s.clients.Relay(c.Relay).Link.AsSlice(), PeerAddress: c.Peer.AsSlice(),
				Options: slices.Concat([]byte{0, 18, 0, byte(len(c.InterfaceID))}, c.InterfaceID, []byte{0, 37, 0, byte(len(c.RemoteID))}, c.RemoteID)}}}}})
		for n := range 1 + growthRenewals {
			l := leases[i-i*n/(1+growthRenewals)]
			l.GetUpsert().Stamp++
			err = cmp.Or(err, sink.Change(ctx, l))
		}
		if i%growthBatch == 0 {
			err = cmp.Or(err, sink.Flush(ctx), s.pace.WaitN(ctx, growthBatch))
		}
	}
	receipt, noReceipt := sink.Receipt(ctx)
	if err = cmp.Or(err, noReceipt); err == nil {
		s.done <- receipt
		<-ctx.Done()
	}
	return err
}

// BenchmarkIngestWithArchive feeds three nodes with and without an archive: 5,000 new leases and 50,000 renewals a second, and the same mix
// at full speed. Run it with -benchtime 1x.
func BenchmarkIngestWithArchive(b *testing.B) {
	for name, pace := range map[string]rate.Limit{"paced": 5000, "full": rate.Inf} {
		for _, with := range slices.Repeat([]bool{false, true}, 3) {
			b.Run(fmt.Sprintf("%s/archive=%v", name, with), func(b *testing.B) { measureGrowth(b, pace, with) })
		}
	}
}

func measureGrowth(b *testing.B, pace rate.Limit, withArchive bool) {
	c, path := startCluster(b, 3), filepath.Join(b.TempDir(), "history.db")
	ctx, cancel := context.WithCancel(clitest.Deadline(b, 5*time.Minute))
	var feeding sync.WaitGroup
	defer feeding.Wait()
	defer cancel()
	if withArchive {
		inBackground(b, "archive", "--file", path, "--keep", "1d", "--cluster", strings.Join(c.GRPC(), ","))
	}
	clients, err := synthetic.New(synthetic.Config{Leases: 2 * growthLeases, Relays: 1000, Seed: 1})
	errtest.Must(b, err)
	source := &growth{clients, rate.NewLimiter(pace, 10*growthBatch), make(chan (<-chan struct{}), 1)}
	agent, began := newAgent(b, c, "growth", source), time.Now()
	feeding.Go(func() { _ = agent.Run(ctx) }) // it is cancelled
	<-<-source.done
	ended := time.Now()
	if b.ReportMetric(growthLeases*(1+growthRenewals)/ended.Sub(began).Seconds(), "changes/s"); !withArchive {
		return
	}
	file, err := archive.Open(path)
	errtest.Must(b, err)
	defer file.Close()
	ask := func(client int) archive.Answer {
		a, err := file.Address(ctx, netip.PrefixFrom(clients.Client(client).Address, 128), began.Add(2*archive.Exactness), time.Time{})
		errtest.Must(b, err)
		return a
	}
	clitest.Until(b, ctx, "the archive has the last lease", func() bool { return len(ask(growthLeases-1).Holders) > 0 })
	b.ReportMetric(time.Since(ended).Seconds(), "s-behind")
	first := ask(0)
	b.ReportMetric(float64(len(first.Gaps)+len(first.Bridged)), "gaps")
}
