package leasequery_test

import (
	"bytes"
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// A node that is too busy to prove that it is up to date lets its subscribers catch up: what it owes them was proven when it accepted them,
// and they would lose all that they were sent (RFC 7653 8.4.1). Then it ends the subscription, and they continue behind it.
func TestSubscriptionCatchesUpWhileTheNodeIsBusy(t *testing.T) {
	const stale = "this server is not up to date; ask another"
	begin := func() *play {
		p := playing(t)
		p.at(0, p.leased(binding.NA, "2001:db8:1::a", "client-a")).at(1000, p.leased(binding.NA, "2001:db8:1::b", "client-b")).at(1000)
		return p.subscribe(leasequery.Config{MaxStaleness: time.Second}, nil, active(start(0)))
	}
	a, b := clientData("client-a", 2, iaAddr("2001:db8:1::a", 3598, 7198)), clientData("client-b", 1, iaAddr("2001:db8:1::b", 3599, 7199))
	p := begin()
	p.node.age = time.Hour
	p.expect(subReply(2000, a), subData(2000, b), subData(2000, status(catchUpComplete, "")), subDone(2000, status(terminated, stale)))

	p = begin()
	p.node.fresh = false // it has taken itself out: nothing that it has may be sent
	p.expect(subReply(2000, a), subDone(2000, status(terminated, stale)))
}

// A client that needs several messages is sent with the base time of its change, also when nothing has changed since: a requestor that has
// only some of the messages must get the others when it continues from there.
func TestLargeClientsAreNotSkippedByTheBaseTime(t *testing.T) {
	p := playing(t).subscribe(leasequery.Config{}, nil, active()).expect(subReply(0))
	var all []binding.Change
	for a := netip.MustParseAddr("2001:db8:1::1:0"); len(all) < 3000; a = a.Next() {
		all = append(all, p.leased(binding.NA, a.String(), "large"))
	}
	p.at(0, all...).pass(5000)
	var out []byte
	for len(out) == 0 {
		var err error
		if out, _, err = p.sub.Next(nil); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.HasPrefix(out, subData(0)) {
		t.Errorf("the first of several messages begins with %x, want %x", out[:12], subData(0))
	}
}

// A link is selected because of one binding behind the link-address. Once that has ended, subscribers by this link-address hear no more of the
// link: least of all that the other leases of a client have ended, which gave one back.
func TestLinkThatIsNoLongerSelected(t *testing.T) {
	behind := func(relay string) func(*binding.Binding) {
		return func(b *binding.Binding) { b.LinkName, b.Chain = []byte("one"), chain("", level(0, relay, "fe80::9")) }
	}
	p := playing(t)
	p.at(0, p.leased(binding.NA, "2001:db8:1::a", "a", behind("2001:db8:ffff::9")))
	p.subscribe(leasequery.Config{}, nil, active(lq(byLink, "2001:db8:ffff::9"))).expect(subReply(0))
	p.at(1000, p.gone(binding.Released, binding.NA, "2001:db8:1::a", "a"))
	p.expect(subData(1000, clientData("a", 0, iaAddr("2001:db8:1::a", 0, 0))))
	p.at(1000, p.leased(binding.NA, "2001:db8:1::b", "b", behind("2001:db8:ffff::7")), p.leased(binding.PD, "2001:db8:1:b00::/56", "b", behind("2001:db8:ffff::7")))
	p.expect()
	p.at(1000, p.gone(binding.Released, binding.NA, "2001:db8:1::b", "b"))
	p.expect()
}

// All leases behind a relay end while its subscription is interrupted. Its link-address then selects no link, but it still has to hear of the ends.
func TestSubscriptionResumesByALinkAddressWithoutLeases(t *testing.T) {
	behind := func(b *binding.Binding) {
		b.LinkName, b.Chain = []byte("one"), chain("", level(0, "2001:db8:ffff::9", "fe80::9"))
	}
	ask := func(ms int) []byte { return active(start(ms), lq(byLink, "2001:db8:ffff::9")) }
	p := playing(t)
	p.at(0, p.leased(binding.NA, "2001:db8:1::a", "a", behind), p.leased(binding.NA, "2001:db8:1::c", "c", on("one")))
	p.at(1000, p.gone(binding.Released, binding.NA, "2001:db8:1::a", "a"), p.gone(binding.Released, binding.NA, "2001:db8:1::c", "c"))
	p.subscribe(leasequery.Config{}, nil, ask(1000))
	p.expect(subReply(1000, clientData("a", 0, iaAddr("2001:db8:1::a", 0, 0))), subData(1000, status(catchUpComplete, "")))
	p.at(1000, p.leased(binding.NA, "2001:db8:1::b", "b", behind)).expect(subData(2000, clientData("b", 0, iaAddr("2001:db8:1::b", 3600, 7200))))

	p.at(1000, p.gone(binding.Released, binding.NA, "2001:db8:1::b", "b"))
	p.subscribe(leasequery.Config{}, nil, active(lq(byLink, "2001:db8:ffff::9"))).expect(
		subReply(3000, status(notConfigured, "no link has the link-address 2001:db8:ffff::9"))) // it has never had a lease from here
	others := &leasequery.Requestor{Restricted: &leasequery.Restriction{RelayIDs: [][]byte{[]byte("relay-a")}}}
	p.subscribe(leasequery.Config{}, others, ask(1000)).expect(subReply(3000), subData(3000, status(catchUpComplete, "")))
}

// What gives a subscriber DataMissing must also do so if it happens while the subscriber is away.
func TestSubscriptionResumesAfterItsSelectionHasChanged(t *testing.T) {
	const link, otherLinks = "2001:db8:ffff::1", "the link-address 2001:db8:ffff::1 may have selected other links at the start time"
	defining := func(links ...binding.Change) func(*play) { return func(p *play) { p.at(0, links...) } }
	for name, c := range map[string]struct {
		change  func(*play)
		missing string
	}{
		"policy":                {func(p *play) { p.node.policyAt = p.now }, "the policy has changed since the start time"},
		"relay address removed": {defining(define("one", []string{"2001:db8:1::/48"})), otherLinks},
		"relay address added":   {defining(define("two", []string{"2001:db8:2::/48"}, link)), otherLinks},
		"other subnets":         {defining(define("one", []string{"2001:db8:1::/64"}, link)), otherLinks},
		"new link":              {defining(define("three", []string{"2001:db8:3::/48"}, "2001:db8:ffff::3")), ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := playing(t)
			p.at(0, p.leased(binding.NA, "2001:db8:1:1::a", "a"), p.leased(binding.NA, "2001:db8:2::b", "b"))
			c.change(p.pass(2000))
			caughtUp := [][]byte{subReply(4000), subData(4000, status(catchUpComplete, ""))}
			want := caughtUp
			if c.missing != "" {
				want = [][]byte{subReply(4000, status(dataMissing, c.missing))}
			}
			p.pass(2000).subscribe(leasequery.Config{}, nil, active(start(1000), lq(byLink, link))).expect(want...)
			p.subscribe(leasequery.Config{}, nil, active(start(3000), lq(byLink, link))).expect(caughtUp...)
		})
	}
}
