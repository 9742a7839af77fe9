package kea

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// newPair makes two Keas of one hot-standby pair, each with the HA hook's own listener, on loopback. The one that is held, if any, stays in
// state waiting until it is told ha-continue.
func newPair(t *testing.T, held int) (keas [2]*keaProcess, urls [2]string) {
	t.Helper()
	names := [2]string{"a", "b"}
	var peers []any
	for i, role := range []string{"primary", "standby"} {
		urls[i] = fmt.Sprintf("http://127.0.0.1:%d/", freePort(t))
		peers = append(peers, map[string]any{"name": names[i], "url": urls[i], "role": role})
	}
	for i := range keas {
		ha := map[string]any{
			"this-server-name": names[i], "mode": "hot-standby", "heartbeat-delay": 300, "max-response-delay": 2000, "max-unacked-clients": 0, "peers": peers,
			"multi-threading": map[string]any{"enable-multi-threading": true, "http-dedicated-listener": true, "http-listener-threads": 2, "http-client-threads": 2},
		}
		if leasetest.FindKea(t).Release >= 300 {
			ha["restrict-commands"] = false // the tests ask at the hook's listener
		}
		if i == held {
			ha["state-machine"] = map[string]any{"states": []any{map[string]any{"state": "waiting", "pause": "once"}}}
		}
		keas[i] = newKea(t, map[string]any{
			"multi-threading": map[string]any{"enable-multi-threading": true},
			"hooks-libraries": []any{
				map[string]any{"library": leasetest.FindKea(t).Hook("lease_cmds")},
				map[string]any{"library": leasetest.FindKea(t).Hook("ha"), "parameters": map[string]any{"high-availability": []any{ha}}},
			},
		})
	}
	return keas, urls
}

// TestWalkOfAPair goes through what an agent beside a standby sees: it begins, fetches its primary's leases, and has them all.
func TestWalkOfAPair(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	keas, urls := newPair(t, 1)
	primary, standby := keas[0], keas[1]
	primary.start()
	primary.until("serves alone", func() bool {
		var heartbeat struct{ State string }
		return primary.command("ha-heartbeat", nil, &heartbeat) == nil && heartbeat.State == "partner-down"
	})
	primary.addMany(0, 300)
	b := &book{}
	w, _ := follow(t, pages.PageReaderConfig{Kea: stateOf(newTestControl(t, control.ControlConfig{URL: urls[1]})), Page: 100, Lag: time.Millisecond}, b)
	waittest.Until(t, "trouble: the standby is not there", func() bool { return w.Problems().Trouble() != "" })
	standby.start()
	if got := b.complete(t, 1); len(got) > 0 {
		t.Errorf("a standby that is waiting has %d leases", len(got))
	}
	standby.must("ha-continue", nil, nil)
	waittest.Until(t, "a list after the synchronization", func() bool { return get(b, func() int { return len(b.whole) }) >= 300 })
	if want, got := primary.all(), b.complete(t, 1); len(want) != 300 || !maps.Equal(want, got) {
		t.Errorf("(-primary +walk of the standby):\n%.3000s", cmp.Diff(want, got))
	}
	if !get(b, func() bool { return b.linked }) {
		t.Error("the links are not known")
	}
}

// TestWalkOfAServerThatNeverSynchronised: it was away, its partner served, and is not there when it comes back.
func TestWalkOfAServerThatNeverSynchronised(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	keas, urls := newPair(t, 0)
	b := &book{}
	_, ring := follow(t, pages.PageReaderConfig{Kea: stateOf(newTestControl(t, control.ControlConfig{URL: urls[0]}))}, b)
	keas[0].start()
	waittest.Until(t, "it is seen waiting", func() bool { return get(b, func() int { return b.begins }) > 0 })
	keas[0].must("ha-continue", nil, nil)
	keas[0].until("serves alone", func() bool {
		var heartbeat struct{ State string }
		return keas[0].command("ha-heartbeat", nil, &heartbeat) == nil && heartbeat.State == "partner-down"
	})
	keas[0].addMany(0, 10)
	ring <- struct{}{}
	waittest.Until(t, "a list of its leases ends", func() bool { return get(b, func() int { return len(b.whole) }) == 10 })
}
