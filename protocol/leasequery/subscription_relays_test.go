package leasequery_test

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/internal/test/rapidtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// TestSubscriptionsThatShareWhatTheySawTellTheSame: subscriptions by relay-id, which skip what others have found to be another relay's, have the
// same messages, octet for octet, as those that look at every change.
func TestSubscriptionsThatShareWhatTheySawTellTheSame(t *testing.T) {
	slowtest.Skip(t)
	messages, skipped := 0, 0
	rapidtest.CheckUntil(t, func() bool { return messages > 0 && skipped > 0 }, func(t *rapid.T) {
		h, nodes, clock := drawWorld(t)
		nodes[1] = h.node(nodes[0].feed.Size()) // the same, for those that look at every change
		nodes[1].recall = nodes[0].recall
		news := func() {
			clock = drawEntry(t, h, clock)
			for i := range h.entries[len(h.entries)-1].changes { // chains that some bindings of a client have, and others not
				if c := &h.entries[len(h.entries)-1].changes[i]; c.Link == nil && rapid.IntRange(0, 5).Draw(t, "no chain") == 0 {
					c.Binding.Chain = nil
				}
			}
			nodes[0].follow(1)
			nodes[1].follow(1)
		}
		nodes[0].follow(1)
		nodes[1].follow(1)
		for range rapid.IntRange(0, 20).Draw(t, "entries before") {
			news()
		}
		type twins struct {
			w    *watched
			subs [2]*leasequery.Subscription
			out  [2][]byte
		}
		all := make([]*twins, rapid.IntRange(2, 4).Draw(t, "subscribers"))
		for i := range all {
			w := drawWatched(t)
			w.kind, w.value = byRelayID, rapid.SampledFrom(poolRelayIDs).Draw(t, "relay-id")
			all[i] = &twins{w: w}
			from := nowBase + rapid.Uint32Range(0, 60).Draw(t, "start")
			for k := range all[i].subs {
				all[i].subs[k] = nodes[k].subscribe(t, w.config, w.requestor, w.message(from))
				defer all[i].subs[k].Close()
			}
			all[i].subs[1].LookAtAll()
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			if rapid.IntRange(0, 4).Draw(t, "step") == 0 {
				news()
				continue
			}
			p := rapid.SampledFrom(all).Draw(t, "who")
			if p.subs[0].Failed() {
				continue
			}
			before := len(p.out[0])
			var more [2]bool
			for k, s := range p.subs {
				var err error
				if p.out[k], more[k], err = s.Next(p.out[k]); err != nil {
					t.Fatal(err)
				}
			}
			if !bytes.Equal(p.out[0], p.out[1]) || more[0] != more[1] || p.subs[0].Waiting() != p.subs[1].Waiting() {
				nodes[0].show(t, p.w)
				t.Fatalf("%v: shared\n%x (more %v)\nnot shared\n%x (more %v)", p.w, p.out[0][before:], more[0], p.out[1][before:], more[1])
			}
			if len(p.out[0]) > before {
				messages++
			}
		}
		for _, p := range all {
			skipped += p.subs[0].Skips()
		}
	})
	if messages == 0 || skipped == 0 {
		t.Errorf("%d messages, %d changes skipped", messages, skipped)
	}
}
