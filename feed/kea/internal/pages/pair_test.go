package pages_test

import (
	"maps"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// TestWalkOfAPair goes through what an agent beside a standby sees: it begins, fetches its primary's leases, and has them all.
func TestWalkOfAPair(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	keas, urls := keatest.NewPair(t, 1)
	primary, standby := keas[0], keas[1]
	primary.Start()
	primary.Until("serves alone", func() bool {
		var heartbeat struct{ State string }
		return primary.Command("ha-heartbeat", nil, &heartbeat) == nil && heartbeat.State == "partner-down"
	})
	primary.AddMany(0, 300)
	b := &keatest.Book{}
	w, _ := keatest.Follow(t, pages.PageReaderConfig{Kea: keatest.NewState(keatest.NewControl(t, control.ControlConfig{URL: urls[1]})), Page: 100, Lag: time.Millisecond}, b)
	waittest.Until(t, "trouble: the standby is not there", func() bool { return w.Problems().Trouble() != "" })
	standby.Start()
	if got := b.Complete(t, 1); len(got) > 0 {
		t.Errorf("a standby that is waiting has %d leases", len(got))
	}
	standby.Must("ha-continue", nil, nil)
	waittest.Until(t, "a list after the synchronization", func() bool { return keatest.Get(b, func() int { return len(b.Whole) }) >= 300 })
	if want, got := primary.All(), b.Complete(t, 1); len(want) != 300 || !maps.Equal(want, got) {
		t.Errorf("(-primary +walk of the standby):\n%.3000s", cmp.Diff(want, got))
	}
	if !keatest.Get(b, func() bool { return b.Linked }) {
		t.Error("the links are not known")
	}
}

// TestWalkOfAServerThatNeverSynchronised: it was away, its partner served, and is not there when it comes back.
func TestWalkOfAServerThatNeverSynchronised(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	keas, urls := keatest.NewPair(t, 0)
	b := &keatest.Book{}
	_, ring := keatest.Follow(t, pages.PageReaderConfig{Kea: keatest.NewState(keatest.NewControl(t, control.ControlConfig{URL: urls[0]}))}, b)
	keas[0].Start()
	waittest.Until(t, "it is seen waiting", func() bool { return keatest.Get(b, func() int { return b.Begins }) > 0 })
	keas[0].Must("ha-continue", nil, nil)
	keas[0].Until("serves alone", func() bool {
		var heartbeat struct{ State string }
		return keas[0].Command("ha-heartbeat", nil, &heartbeat) == nil && heartbeat.State == "partner-down"
	})
	keas[0].AddMany(0, 10)
	ring <- struct{}{}
	waittest.Until(t, "a list of its leases ends", func() bool { return keatest.Get(b, func() int { return len(b.Whole) }) == 10 })
}
