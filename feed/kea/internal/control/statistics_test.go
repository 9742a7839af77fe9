package control_test

import (
	"context"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestStatisticsOfKea: the count is that of leases that Kea has in all subnets, and stays when its database loses them.
func TestStatisticsOfKea(t *testing.T) {
	t.Parallel()
	k := keatest.NewKea(t, nil)
	k.Start()
	k.AddMany(0, 20)
	asked := k.Asks()
	w := pages.NewPageReader(pages.PageReaderConfig{Kea: keatest.NewState(asked), Page: 7})
	count := w.NewTotalCheck(t.Context())
	tally, err := w.ReadPages(t.Context(), func(context.Context, input.Snapshot) error { return nil })
	errtest.Must(t, err)
	if lacks := count(t.Context(), tally.Listed); tally.Listed != 20 || lacks != "" {
		t.Errorf("%d leases: %s", tally.Listed, lacks)
	}
	if lacks := count(t.Context(), tally.Listed-1); !strings.Contains(lacks, "Kea counts 20 leases") {
		t.Errorf("one is missing: %q", lacks)
	}
	links, _, err := w.Subnets.Read(t.Context())
	errtest.Must(t, err)
	first, second := asked.LoadMemory(t.Context(), links), asked.LoadMemory(t.Context(), links)
	k.Must("config-reload", nil, nil)
	if third := asked.LoadMemory(t.Context(), links); first == 0 || first != second || third == 0 || third == first {
		t.Errorf("memory %d, %d, and %d after Kea has loaded its leases", first, second, third)
	}
}
