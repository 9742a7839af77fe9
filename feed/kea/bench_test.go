package kea

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// BenchmarkParse parses the lines of the sample of Kea 3.3, all its relay data included.
func BenchmarkParse(b *testing.B) {
	text, err := os.ReadFile("testdata/kea-3.3/kea-leases6.csv")
	errtest.Must(b, err)
	rows := bytes.Split(bytes.TrimSpace(text), []byte{'\n'})
	var p record.Parser
	if p.Columns, err = record.ParseHeader(rows[0]); err != nil {
		b.Fatal(err)
	}
	rows = rows[1:]
	b.SetBytes(int64(len(text) / len(rows)))
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		errtest.Must(b, p.Parse(rows[i%len(rows)]))
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "rows/s")
}

// nowhere is a feed.Sink that drops everything.
type nowhere struct{ now time.Time }

func (nowhere) Expect(int64)                            {}
func (n nowhere) Now() time.Time                        { return n.now }
func (nowhere) BeginResync(context.Context, bool) error { return nil }
func (nowhere) EndResync(context.Context) error         { return nil }

// Receipt is of nobody: what is recorded is as good as acknowledged.
func (nowhere) Receipt(context.Context) (<-chan struct{}, error) {
	c := make(chan struct{})
	close(c)
	return c, nil
}

func (nowhere) Flush(context.Context) error                    { return nil }
func (nowhere) Change(context.Context, *ingestv1.Change) error { return nil }

// BenchmarkMemfile reads a lease file of a million lines of half as many leases: both passes.
func BenchmarkMemfile(b *testing.B) {
	const leases, writes = 500_000, 2
	path := writeLarge(b, leases, writes)
	b.ReportAllocs()
	for b.Loop() {
		m, err := NewMemfile(Config{Files: []string{path}})
		errtest.Must(b, err)
		errtest.Must(b, m.Run(b.Context(), nowhere{time.Unix(0, 0)}))
		if got := m.Totals().Leases; got != leases {
			b.Fatalf("%d leases, want %d", got, leases)
		}
	}
	b.ReportMetric(float64(leases*writes*b.N)/b.Elapsed().Seconds(), "rows/s")
}

// writeLarge writes a file of lines like the sample's, each lease several times.
func writeLarge(b testing.TB, leases, writes int) string {
	b.Helper()
	file, err := os.Create(b.TempDir() + "/kea-leases6.csv")
	errtest.Must(b, err)
	out := newRowWriter(file)
	for range writes {
		for i := range leases {
			out.write(i)
		}
	}
	errtest.Must(b, out.close())
	return file.Name()
}

// untilResync is a sink that drops everything, and ends the run after the first resync.
type untilResync struct{ nowhere }

func (untilResync) EndResync(context.Context) error { return io.EOF }

// BenchmarkServerResync reads a million leases from the lease file as a running agent does, from the file to the sink.
func BenchmarkServerResync(b *testing.B) {
	const leases = 1_000_000
	path := writeLarge(b, leases, 1)
	b.ReportAllocs()
	for b.Loop() {
		s, err := NewServer(ServerConfig{Leases: path})
		errtest.Must(b, err)
		if err := s.Run(b.Context(), untilResync{nowhere{time.Unix(0, 0)}}); !errors.Is(err, io.EOF) {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(leases*b.N)/b.Elapsed().Seconds(), "leases/s")
}
