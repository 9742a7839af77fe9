package keatest

import (
	"context"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Nowhere is a feed.Sink that drops everything.
type Nowhere struct {
	feed.Discard
	Time time.Time
}

// Now implements feed.Sink.
func (n Nowhere) Now() time.Time { return n.Time }

// Recorder is a feed.Sink that keeps copies of what it is told.
type Recorder struct {
	feed.Discard

	Time     time.Time
	Expected int64
	Steps    []string // begin, begin+links, end, change
	Leases   []*ingestv1.Lease
	Links    []*ingestv1.Link
}

// Expect implements feed.Sink.
func (r *Recorder) Expect(n int64) { r.Expected = n }

// Now implements feed.Sink.
func (r *Recorder) Now() time.Time { return r.Time }

// BeginResync implements feed.Sink.
func (r *Recorder) BeginResync(_ context.Context, st feed.Statement) error {
	step := "begin"
	if st.Links {
		step = "begin with links"
	}
	r.Steps = append(r.Steps, step)
	return nil
}

// EndResync implements feed.Sink.
func (r *Recorder) EndResync(context.Context) error {
	r.Steps = append(r.Steps, "end")
	return nil
}

// Change implements feed.Sink.
func (r *Recorder) Change(_ context.Context, c *ingestv1.Change) error {
	c = proto.Clone(c).(*ingestv1.Change)
	switch c := c.GetChange().(type) {
	case *ingestv1.Change_Upsert:
		r.Leases = append(r.Leases, c.Upsert)
	case *ingestv1.Change_DefineLink:
		r.Links = append(r.Links, c.DefineLink)
	}
	return nil
}

// Read runs a source over files and gives what it stated. Nothing has run out at the time 0.
func Read(t *testing.T, config kea.Config, now time.Time) (*Recorder, leasefile.Totals) {
	t.Helper()
	r, totals, err := TryRead(t, config, now)
	errtest.Must(t, err)
	return r, totals
}

// TryRead is Read for files that may be refused.
func TryRead(t *testing.T, config kea.Config, now time.Time) (*Recorder, leasefile.Totals, error) {
	t.Helper()
	m, err := kea.NewMemfile(config)
	errtest.Must(t, err)
	r := &Recorder{Time: now}
	err = m.Run(t.Context(), r)
	return r, m.Totals(), err
}
