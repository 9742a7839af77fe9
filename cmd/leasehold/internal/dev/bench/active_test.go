package bench

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// TestWindows: what subscribers hear counts for the window in which it was fed, from its acknowledgement on, and the slowest is named.
func TestWindows(t *testing.T) {
	begin := time.Now()
	batches := make([]batchTimes, 4)
	for i := range batches {
		batches[i].sent.Store(int64(i) * 100)
		batches[i].acknowledged.Store(int64(i)*100 + 10)
	}
	early := &follower{name: "a", arrivals: []arrival{{at: 5, batch: 0}, {at: 115, batch: 1}}}
	late := &follower{name: "b", arrivals: []arrival{{at: 212, batch: 2}, {at: 390, batch: 3}}}
	w := splitIntoWindows([]*follower{early, late}, batches, begin, 2)
	if len(w) != 2 || w[0].slowest != 5 || w[0].took[0] != 0 || w[1].slowest != 80 || w[1].server != "b" || !w[1].at.Equal(begin.Add(390)) || percentile(w[1].acks, 100) != 10 {
		t.Errorf("%+v", w)
	}
	if !w[1].from.Equal(begin.Add(200)) || !w[1].to.Equal(begin.Add(310)) {
		t.Errorf("the second window is from %v to %v", w[1].from.Sub(begin), w[1].to.Sub(begin))
	}
	if all := mergeWindows(w); all.slowest != 80 || len(all.took) != 4 || all.quantile(50) != 2 {
		t.Errorf("together: %+v", all)
	}
}

// TestLaterSubscribersAreWorse: the comparison with a baseline finds subscribers that are told later, also if the median from the
// acknowledgement was 0 and so has no ratio. A slower disk makes the acknowledgement later too, and is not worse.
func TestLaterSubscribersAreWorse(t *testing.T) {
	measure := func(acknowledged, seen time.Duration) []Row {
		batches := make([]batchTimes, 1)
		batches[0].acknowledged.Store(int64(acknowledged))
		all := splitIntoWindows([]*follower{{arrivals: []arrival{{at: seen}}}}, batches, time.Now(), 1)[0]
		return all.figures(quantiles{p50: 20 * time.Microsecond, p99: 50 * time.Microsecond})
	}
	const disk = 2 * time.Millisecond
	baseline := measure(disk, disk)
	if err := Write(filepath.Join(t.TempDir(), "figures.json"), baseline); err != nil {
		t.Errorf("a median of 0: %v", err)
	}
	if worse := Compare(measure(2*disk, 2*disk), baseline); len(worse) != 0 {
		t.Errorf("with a slower disk: %+v", worse)
	}
	if worse := Compare(measure(disk, disk+disk/4), baseline); len(worse) != 1 || worse[0].Key != "subscriptions.sent" {
		t.Errorf("told later: %+v", worse)
	}
}

// TestFollowedDUIDs: a subscriber recognises the clients that are meant for it, and no others.
func TestFollowedDUIDs(t *testing.T) {
	run, batch, number, ok := parseFollowedDUID(followedDUID(513, 99_999, 49))
	if run != 513 || batch != 99_999 || number != 49 || !ok {
		t.Errorf("%d %d %d %v", run, batch, number, ok)
	}
	if _, _, _, ok := parseFollowedDUID([]byte("\x00\x03\x00\x01another one")); ok {
		t.Error("takes another client for its own")
	}
}

// TestHearingAllocatesNothing: a subscriber that gets memory while it is measured is late, and the nodes would be blamed.
func TestHearingAllocatesNothing(t *testing.T) {
	const batches = 100
	var clients []dhcpv6.Options
	for i := range batches * followBatch {
		client, err := dhcpv6.AppendOption(nil, dhcpv6.OptionClientID, followedDUID(1, i/followBatch, i%followBatch))
		errtest.Must(t, err)
		clients = append(clients, client)
	}
	f := &follower{run: 1, want: len(clients)}
	f.reserve(len(clients))
	allocs := testing.AllocsPerRun(1, func() { // it runs twice, and counts the second time
		for _, c := range clients[f.count:][:len(clients)/2] {
			f.recordArrival(c)
		}
	})
	if allocs != 0 || len(f.arrivals) != len(clients) {
		t.Errorf("%v allocations for %d of %d clients", allocs, len(f.arrivals), len(clients))
	}
}
