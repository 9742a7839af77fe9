package leasequery_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/rapidtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// sleeper is a follower that reads only after it was woken, as a connection does.
type sleeper struct {
	*follower
	awake bool
}

func (s *sleeper) read(most int) {
	for ; s.awake && most > 0; most-- {
		s.awake = false
		if s.step(false); !s.sub.Waiting() {
			s.awake = true
		}
	}
}

// Subscribers that read only when the dispatcher has woken them end with what a look at every binding gives, however late either runs.
func TestDispatchWakesWhomAChangeConcerns(t *testing.T) {
	slowtest.Skip(t)
	counts := map[string]int{}
	rapidtest.CheckUntil(t, rapidtest.Counted(counts, "clients", "ends", "data missing", "slept"), func(t *rapid.T) {
		h, nodes, clock := drawWorld(t)
		n := nodes[0]
		n.follow(1)
		var all []*sleeper
		for range rapid.IntRange(1, 4).Draw(t, "subscribers") {
			s := &sleeper{&follower{t: t, rule: drawWatched(t), table: map[string]word{}, base: nowBase, counts: counts}, true}
			if s.rule.kind == byAddress && !n.known(s.rule.address) {
				continue
			}
			accepted := s.subscribe(n)
			defer s.sub.Close()
			if accepted {
				s.sub.WakeWith(func() { s.awake = true })
				all = append(all, s)
			}
		}
		apply := func() {
			n.follow(1)
			for _, s := range all {
				s.rule.note(n)
			}
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch step := rapid.IntRange(0, 2).Draw(t, "step"); {
			case step == 0:
				clock = drawEntry(t, h, clock)
				apply()
			case step == 1:
				n.engine(leasequery.Config{}).Dispatch()
			case len(all) > 0:
				rapid.SampledFrom(all).Draw(t, "who").read(rapid.SampledFrom([]int{1, 2, 1000}).Draw(t, "messages"))
			}
		}
		h.add(clock+1, "")
		apply()
		for _, s := range all {
			s.sub.Pause()
			s.read(100_000)
		}
		n.engine(leasequery.Config{}).Dispatch()
		for _, s := range all {
			if !s.awake {
				counts["slept"]++
			}
			s.read(100_000)
			s.compare("in the end")
		}
	})
}

// Subscriptions that copy each other's messages send the same octets as those that make them.
func TestSharedMessagesAreTheSame(t *testing.T) {
	slowtest.Skip(t)
	counts := map[string]int{}
	rapidtest.CheckUntil(t, rapidtest.Counted(counts, "copied"), func(t *rapid.T) {
		h, nodes, clock := drawWorld(t)
		kinds := []*watched{drawWatched(t), {oro: []int{optRelayData}}, {}}
		nodes[1] = h.node(nodes[0].feed.Size()) // the same, for those that share nothing
		nodes[1].recall = nodes[0].recall
		nodes[0].follow(1)
		nodes[1].follow(1)
		type twins struct {
			subs [2]*leasequery.Subscription
			out  [2][]byte
		}
		all := make([]*twins, 4)
		for i := range all {
			w := rapid.SampledFrom(kinds).Draw(t, "kind")
			all[i] = new(twins)
			for k := range all[i].subs {
				all[i].subs[k] = nodes[k].subscribe(t, w.config, w.requestor, w.message(nowBase))
				defer all[i].subs[k].Close()
			}
			all[i].subs[1].ShareNothing()
		}
		for range rapid.IntRange(1, 100).Draw(t, "steps") {
			if rapid.IntRange(0, 5).Draw(t, "step") == 0 {
				clock = drawEntry(t, h, clock)
				nodes[0].follow(1)
				nodes[1].follow(1)
				continue
			}
			p := rapid.SampledFrom(all).Draw(t, "who")
			for range rapid.IntRange(1, 6).Draw(t, "messages") {
				for k, s := range p.subs {
					p.out[k], _, _ = s.Next(p.out[k]) // one that was refused appends nothing more
				}
			}
			if !bytes.Equal(p.out[0], p.out[1]) {
				t.Fatalf("shared\n%x\nnot shared\n%x", p.out[0], p.out[1])
			}
			if p.subs[0].Copied() {
				counts["copied"]++
			}
		}
	})
}

// Each view waits for the entry that is being applied, so a dispatcher that took many would fall behind a resync.
func TestDispatchReadsABacklogWithFewViews(t *testing.T) {
	h := &history{window: time.Hour}
	h.add(now, "")
	n := h.node(0)
	w := watched{kind: byClientID, link: netip.IPv6Unspecified(), value: "client 3000"}
	s := n.subscribe(t, leasequery.Config{}, nil, w.message(nowBase))
	defer s.Close()
	s.WakeWith(func() {})
	for !s.Waiting() {
		_, _, err := s.Next(nil)
		errtest.Must(t, err)
	}
	for i := range 5000 {
		h.add(now+1, "kea", upsert(fmt.Sprint("client ", i), binding.NA, fmt.Sprintf("2001:db8:1::%x/128", i+1), now))
	}
	n.follow(len(h.entries))
	n.latest.Store(0)
	if woken := n.engine(leasequery.Config{}).Dispatch(); woken != 1 || n.latest.Load() > 2 {
		t.Errorf("%d subscriptions were woken, with %d views", woken, n.latest.Load())
	}
}
