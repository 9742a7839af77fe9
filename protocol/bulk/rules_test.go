package bulk

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// elsewhere is a stanza that is not about the tests' own address.
var elsewhere = leasequery.Requestor{Name: "elsewhere", Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8::/32")}}

// Another policy counts for the next query of a connection that is open, whoever it adds or takes away.
func TestReconfigureOpenConnections(t *testing.T) {
	s := serve(t, house(t), Config{}, loopback(func(r *leasequery.Requestor) { r.QueryTypes = []dhcpv6.QueryType{qLink} }))
	kept, idle := dialWire(t, s.addr), dialWire(t, s.addr)
	byLink, byClient := lq(qLink, "2001:db8:2::"), lq(qClientID, "::", opt(optClientID, []byte("nobody")))
	for _, w := range []*wire{kept, idle} { // a connection that is accepted only under the last policy is closed without a word
		w.send(lqMsg(1, byLink))
		w.expect(answerOK(1, clientAOn2), done(1))
	}
	kept.send(lqMsg(2, byClient))
	kept.expectStatus(msgAnswer, 2, stNotAllowed)
	s.Reconfigure(Config{}, policyOf(t, loopback(func(r *leasequery.Requestor) { r.QueryTypes = []dhcpv6.QueryType{qClientID} })))
	kept.send(lqMsg(3, byLink))
	kept.expectStatus(msgAnswer, 3, stNotAllowed)
	kept.send(lqMsg(4, byClient))
	kept.expect(answerOK(4))
	s.Reconfigure(Config{}, policyOf(t, elsewhere))
	for _, w := range []*wire{kept, idle} {
		w.send(lqMsg(5, byClient))
		w.expectStatus(msgAnswer, 5, stNotAllowed)
		w.expectEnd()
	}
}

// A subscription goes on if its requestor's rights are as before, and ends if they are others or gone: it could not see otherwise. If they
// are others, it first gets DataMissing: leases that it may see only now may not change for long.
func TestReconfigureSubscriptions(t *testing.T) {
	for name, tc := range map[string]struct {
		to  leasequery.Requestor
		end bool
	}{
		"limits and name":  {loopback(func(r *leasequery.Requestor) { r.Name, r.MaxQueries, r.Rate = "other", 7, 9 }), false},
		"removed":          {elsewhere, true},
		"other options":    {loopback(func(r *leasequery.Requestor) { r.Sensitive = []dhcpv6.OptionCode{39} }), true},
		"restricted":       {loopback(func(r *leasequery.Requestor) { r.Restricted = &leasequery.Restriction{} }), true},
		"no subscriptions": {loopback(func(r *leasequery.Requestor) { r.NoActive = true }), true},
	} {
		t.Run(name, func(t *testing.T) {
			m := activeHouse(t)
			s := serveState(t, m, inClear(), leasequery.Config{}, loopback(func(*leasequery.Requestor) {}))
			w := dialWire(t, s.addr)
			w.send(subscribe(1))
			w.expect(subscribed(1, base(0)))
			s.Reconfigure(inClear(), policyOf(t, tc.to))
			if !tc.end {
				m.put(t, 1500, leaseB)
				w.expect(update(1, base(1500), updateB))
				return
			}
			if name == "removed" {
				w.expectDone(1, stTerminated, base(0))
				return
			}
			missing := opt(optStatus, u16(stDataMissing), []byte("what this requestor may see has changed"))
			terminated := opt(optStatus, u16(stTerminated), []byte("what this requestor may see has changed; subscribe again"))
			w.expect(update(1, base(0), missing), msg(msgDone, 1, base(0), terminated))
			w.expectEnd()
		})
	}
}

// What runs for a requestor that is removed ends; for others it goes on. Limits that are others count for connections that are open.
func TestReconfigureWhatRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{Rate: 0.01, Burst: 1, MaxQueriesPerRequestor: 1}, &script{}).start(t)
		c := f.dial()
		send(t, c, ask(1, 3)) // nobody reads: it runs on
		synctest.Wait()
		f.Reconfigure(Config{Rate: 0.01, Burst: 1}, loopbackPolicy(t))
		frames := dhcpv6.NewReader(c, nil)
		for _, want := range answered(1, 3) {
			if g, err := readOne(frames); err != nil || g != want {
				t.Fatalf("got %v, %v, want %v", g, err, want)
			}
		}
		begun := time.Now()
		send(t, c, ask(2, 0)) // it would wait for 100 s
		synctest.Wait()
		f.Reconfigure(Config{}, loopbackPolicy(t))
		if g, err := readOne(frames); err != nil || g != answered(2, 0)[0] || time.Since(begun) != 0 {
			t.Errorf("got %v, %v after %v, want an answer at once: there is no rate any more", g, err, time.Since(begun))
		}
		send(t, c, ask(3, 3000))
		synctest.Wait()
		f.Reconfigure(Config{}, policyOf(t, elsewhere))
		got, err := readAll(c)
		if last := len(got) - 1; !isEnd(err) || last < 0 || got[last].Status != "QueryTerminated" {
			t.Errorf("a requestor that was removed got %v, %v", got, err)
		}
		f.stop(t)
	})
}

// Times of a new configuration count for a connection that is idle already.
func TestReconfigureTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{IdleTimeout: time.Hour}, &script{}).start(t)
		c, begun := f.dial(), time.Now()
		synctest.Wait()
		f.Reconfigure(Config{IdleTimeout: time.Minute}, loopbackPolicy(t))
		if all, err := readAll(c); len(all) > 0 || !isEnd(err) || time.Since(begun) != time.Minute {
			t.Errorf("closed after %v with %v, %v, want a minute", time.Since(begun), all, err)
		}
		f.stop(t)
	})
}

// What New was given and cannot change stays, however often others are given.
func TestReconfigureKeeps(t *testing.T) {
	f := newFixture(t, Config{SendBuffer: 5000, DrainTimeout: time.Hour, TLS: TLS{MaxStrangers: -1}}, &script{})
	before := *f.config()
	f.Reconfigure(Config{SendBuffer: 1, TLS: TLS{MaxStrangers: 9}}, loopbackPolicy(t))
	if diff := cmp.Diff(before, *f.config()); diff != "" {
		t.Error(diff)
	}
}
