package kea_test

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/internal/test/alloctest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestCostOfALease counts what the agent allocates from the lease file to its sink. Most of the octets are the index of the addresses.
func TestCostOfALease(t *testing.T) {
	const leases = 50_000
	path, sink := keatest.WriteLarge(t, leases, 1), keatest.Nowhere{Time: time.Unix(0, 0)}
	once, err := kea.NewMemfile(kea.Config{Files: []string{path}})
	errtest.Must(t, err)
	alloctest.Require(t, leases, alloctest.Cost{Allocations: 0.05, Octets: 100}, func() { errtest.Must(t, once.Run(t.Context(), sink)) })
	if got := once.Totals().Leases; got != leases {
		t.Errorf("%d leases were sent", got)
	}

	running, err := kea.NewServer(kea.ServerConfig{Leases: path})
	errtest.Must(t, err)
	alloctest.Require(t, leases, alloctest.Cost{Allocations: 4.1, Octets: 550}, func() {
		if err := running.Run(t.Context(), untilResync{sink}); !errors.Is(err, io.EOF) {
			t.Error(err)
		}
	})
}
