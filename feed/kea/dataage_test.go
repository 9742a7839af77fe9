package kea_test

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// datedSink counts the resyncs that have data with an age.
type datedSink struct {
	*leasetest.Sink
	dated atomic.Int32
}

func (s *datedSink) DataSince(oldest int64) {
	if oldest > 0 {
		s.dated.Add(1)
	}
}

func TestEachListOfKeaHasTheAgeOfItsFile(t *testing.T) {
	t.Parallel()
	k, _ := startKea4(t)
	sink := &datedSink{Sink: leasetest.NewSink(time.Time{})}
	s, err := kea.NewServer(kea.ServerConfig{Control: k.Asks(), Leases: filepath.Join(k.Dir, "leases.csv"), Resync: 100 * time.Millisecond})
	errtest.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, sink) }()
	defer func() { cancel(); <-done }()
	waittest.Until(t, "the first list", func() bool { return sink.Seen().Resyncs > 0 })
	k.Add4(1)
	waittest.Until(t, "three lists with an age", func() bool { return sink.dated.Load() >= 3 })
}
