package upstream

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// lent is a binding of the linear model: whose it is, by which relay, since when.
type lent struct {
	client string
	relay  int
	last   uint32
	first  uint32 // since when the client has had it, by whichever relay
}

// world is a server with a subscription for each of two relays, whose messages wait to be taken. Each client has one address at a time.
type world struct {
	now     uint32
	lent    map[netip.Addr]lent
	waiting [2][]said
}

// tell has a relay's subscription tell that a client has an address, or with valid 0 that it has not any more.
func (w *world) tell(a netip.Addr, l lent, valid int) {
	c := with(of(l.client, w.now-l.last), a, valid/2, valid)
	w.waiting[l.relay] = append(w.waiting[l.relay], said{q: l.relay, at: w.now, live: true, c: c})
}

// set gives an address to a client, behind a relay, or with no client to nobody.
func (w *world) set(a netip.Addr, l lent) {
	old, was := w.lent[a]
	if was && (old.client != l.client || old.relay != l.relay) {
		w.tell(a, old, 0)
	}
	if l.first = l.last; was && old.client == l.client {
		l.first = old.first
	}
	if delete(w.lent, a); l.client != "" {
		w.lent[a] = l
		w.tell(a, l, 7200)
	}
}

// Two subscriptions tell of clients that come, renew, move between what they are about, hand on their addresses and go. In whatever order
// the messages of the two come, no end is stated of what a client still has, and in the end what is stated is what the server has. What a bulk
// answer says then is no news.
func TestOrderBetweenSubscriptionsDoesNotMatter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := struct{ rapid.TB }{t} // a *testing.T would be asked for its deadline, which a bubble has not
		rapid.Check(plain, func(rt *rapid.T) { checkOrder(t, rt) })
	})
}

func checkOrder(t *testing.T, rt *rapid.T) {
	s, err := New(twoRelays)
	errtest.Must(rt, err)
	m := newModel(t)
	teller, err := s.begin(context.Background(), m)
	errtest.Must(rt, err)
	defer func() {
		if err := teller.close(); err != nil {
			rt.Error(err)
		}
	}()
	take := func(x said) {
		x.c.HasBaseTime, x.c.BaseTime = true, noon+x.at
		errtest.Must(rt, teller.handleClient(&x.c, answerSource{query: x.q, link: noLink, live: x.live}))
	}
	w := &world{lent: map[netip.Addr]lent{}}
	var heard [2]uint32
	seen := 0                // how many of m.lines
	deliver := func(q int) { // the next message of a subscription: an idle one if nothing has changed
		if heard[q] = w.now; len(w.waiting[q]) > 0 {
			heard[q] = w.waiting[q][0].at
			take(w.waiting[q][0])
			w.waiting[q] = w.waiting[q][1:]
		}
		teller.recordEvent(q, &requestor.Event{Kind: requestor.EventCatchUpComplete, HasBaseTime: true, BaseTime: noon + heard[q]})
		<-time.After(2 * maxReportDelay)
		synctest.Wait()
		m.mu.Lock()
		defer m.mu.Unlock()
		lines := m.lines[seen:]
		seen = len(m.lines)
		for a, l := range w.lent { // a client that has come back is known when both have told of that time
			if l.first < min(heard[0], heard[1]) && slices.Contains(lines, fmt.Sprintf("%v/128 is not %s's: REASON_DELETED", a, l.client)) {
				rt.Errorf("%s still has %v", l.client, a)
			}
		}
	}
	for range rapid.IntRange(1, 60).Draw(rt, "steps") {
		w.now += 3
		address := netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 15: byte(rapid.IntRange(1, 3).Draw(rt, "address"))})
		client := rapid.SampledFrom([]string{"", "c", "d", "e"}).Draw(rt, "client") + fmt.Sprint(address.As16()[15])
		if len(client) == 1 {
			client = ""
		}
		w.set(address, lent{client: client, relay: rapid.IntRange(0, 1).Draw(rt, "relay"), last: w.now})
		for range rapid.IntRange(0, 3).Draw(rt, "messages") {
			deliver(rapid.IntRange(0, 1).Draw(rt, "subscription"))
		}
	}
	w.now += 3
	for len(w.waiting[0])+len(w.waiting[1]) > 0 {
		deliver(0)
		deliver(1)
	}
	deliver(0)
	deliver(1)
	requireHas(rt, m, w)
	news := m.news
	for a, l := range w.lent {
		shift := rapid.Uint32Range(0, 1).Draw(rt, "rounding")
		take(said{q: l.relay, at: w.now + 100, c: with(requestor.Client{DUID: []byte(l.client), LastTransaction: w.now + 100 - l.last - shift}, a,
			3600-int(w.now+100-l.last-shift), 7200-int(w.now+100-l.last-shift))})
	}
	if requireHas(rt, m, w); m.news != news {
		rt.Errorf("%d changes in what has not changed", m.news-news)
	}
}

func requireHas(rt *rapid.T, m *model, w *world) {
	if len(m.held) != len(w.lent) {
		rt.Errorf("%d bindings, want %d", len(m.held), len(w.lent))
	}
	for a, l := range w.lent {
		h := m.held[keyOf(netip.PrefixFrom(a, 128), false)]
		if h.duid != l.client || h.valid != 7200 || h.preferred != 3600 || h.stamp != epoch2000+noon+l.last {
			rt.Errorf("%v: %+v, want %+v", a, h, l)
		}
	}
}
