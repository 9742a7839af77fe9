package kea_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// BenchmarkMemfile reads a lease file of a million lines of half as many leases: both passes.
func BenchmarkMemfile(b *testing.B) {
	const leases, writes = 500_000, 2
	path := keatest.WriteLarge(b, leases, writes)
	b.ReportAllocs()
	for b.Loop() {
		m, err := kea.NewMemfile(kea.Config{Files: []string{path}})
		errtest.Must(b, err)
		errtest.Must(b, m.Run(b.Context(), keatest.Nowhere{Time: time.Unix(0, 0)}))
		if got := m.Totals().Leases; got != leases {
			b.Fatalf("%d leases, want %d", got, leases)
		}
	}
	b.ReportMetric(float64(leases*writes*b.N)/b.Elapsed().Seconds(), "rows/s")
}

// untilResync is a sink that drops everything, and ends the run after the first resync.
type untilResync struct{ keatest.Nowhere }

func (untilResync) EndResync(context.Context) error { return io.EOF }

// BenchmarkServerResync reads a million leases from the lease file as a running agent does, from the file to the sink.
func BenchmarkServerResync(b *testing.B) {
	const leases = 1_000_000
	path := keatest.WriteLarge(b, leases, 1)
	b.ReportAllocs()
	for b.Loop() {
		s, err := kea.NewServer(kea.ServerConfig{Leases: path})
		errtest.Must(b, err)
		if err := s.Run(b.Context(), untilResync{keatest.Nowhere{Time: time.Unix(0, 0)}}); !errors.Is(err, io.EOF) {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(leases*b.N)/b.Elapsed().Seconds(), "leases/s")
}
