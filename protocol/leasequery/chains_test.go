package leasequery_test

import (
	"bytes"
	"context"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
)

// port is a port of a relay, as the relay chain of a lease and in OPTION_LQ_RELAY_DATA.
func port(relay, name string) (binding.Chain, []byte) {
	options := cat(opt(optInterfaceID, []byte(name)), opt(optRelayID, []byte(relay)), opt(optRemoteID, u32(9), []byte(relay+name)))
	return chain("2001:db8:ffff::1", level(0, "2001:db8:ffff::1", "fe80::1", options)),
		opt(optRelayData, ip("2001:db8:ffff::1"), relayForw(0, "2001:db8:ffff::1", "fe80::1", options))
}

var (
	port1, through1     = port("aa", "port1")
	port2, through2     = port("aa", "port2")
	otherPort, throughO = port("bb", "port1")
)

// RFC 8987 3.4, RFC 5007 4.1.2.4: devices with one DUID on one link have a message each, with the port that they are at and their own
// CLT_TIME. A relay routes a prefix to the port that stands beside it.
func TestAMessageForEachRelayChain(t *testing.T) {
	w := newWorld([]leasequerytest.Link{netLink(1, []string{"2001:db8::/32"})},
		lease(1, binding.NA, "2001:db8::1", "c", through(port1), spoke(300)),
		lease(1, binding.PD, "2001:db8:a1::/56", "c", through(port1), spoke(300)),
		lease(1, binding.PD, "2001:db8:a2::/56", "c", through(port2), spoke(200)),
		lease(1, binding.PD, "2001:db8:b1::/56", "c", through(otherPort), spoke(10)),
		lease(1, binding.PD, "2001:db8:a3::/56", "c", through(port1), ended(binding.Moved), spoke(1)))
	told := func(relays bool) (p, q, r []byte) {
		say := func(clt uint32, bindings, relay []byte) []byte {
			if !relays {
				relay = nil
			}
			return clientData("c", clt, bindings, relay)
		}
		return say(300, cat(iaAddr("2001:db8::1", 3300, 6900), iaPrefix("2001:db8:a1::/56", 3300, 6900)), through1),
			say(200, iaPrefix("2001:db8:a2::/56", 3400, 7000), through2), say(10, iaPrefix("2001:db8:b1::/56", 3590, 7190), throughO)
	}
	for _, relays := range []bool{true, false} {
		p, q, r := told(relays)
		asked := oro()
		if relays {
			asked = oro(optRelayData)
		}
		for name, tc := range map[string]struct {
			query []byte
			want  [][]byte
		}{
			"relay-id of two ports": {relayQuery("::", "aa", asked), [][]byte{reply(p), data(q), done()}},
			"another relay-id":      {relayQuery("::", "bb", asked), [][]byte{reply(r), done()}},
			"remote-id":             {remoteQuery("::", cat(u32(9), []byte("aaport2")), asked), [][]byte{reply(q), done()}},
			"client-id":             {clientQuery("::", "c", asked), [][]byte{reply(p), data(q), data(r), done()}},
			"link":                  {linkQuery("2001:db8::", asked), [][]byte{reply(p), data(q), data(r), done()}},
			"address":               {addressQuery("::", "2001:db8:a1::5", asked), [][]byte{reply(p), done()}},
		} {
			t.Run(name, func(t *testing.T) { w.expect(t, tc.query, tc.want...) })
		}
	}
	t.Run("UDP", func(t *testing.T) {
		p, _, r := told(true)
		w.expectUDP(t, addressQuery("::", "2001:db8:a1::5", oro(optRelayData)), reply(p))
		w.expectUDP(t, clientQuery("::", "c", oro(optRelayData)), reply(r))
		all := reply(clientData("c", 10, cat(iaAddr("2001:db8::1", 3300, 6900), iaPrefix("2001:db8:a1::/56", 3300, 6900),
			iaPrefix("2001:db8:a2::/56", 3400, 7000), iaPrefix("2001:db8:b1::/56", 3590, 7190))))
		w.expectUDP(t, addressQuery("::", "2001:db8:a1::5"), all)
		w.expectUDP(t, clientQuery("::", "c"), all)
	})
	t.Run("restricted to one port", func(t *testing.T) {
		r := &leasequery.Requestor{Restricted: &leasequery.Restriction{RelayIDs: [][]byte{[]byte("bb")}}}
		_, _, want := told(true)
		compare(t, w.ask(t, leasequery.TCP, r, clientQuery("::", "c", oro(optRelayData))), [][]byte{reply(want), done()})
		compare(t, w.ask(t, leasequery.UDP, r, clientQuery("::", "c", oro(optRelayData))), [][]byte{reply(want)})
	})
}

// A binding of which the source has not told the relays goes with the client's only chain; where there are several it stands by itself.
func TestBindingsWithoutARelayChain(t *testing.T) {
	plain, first := lease(1, binding.NA, "2001:db8::1", "c"), lease(1, binding.PD, "2001:db8:1::/56", "c", through(port1))
	w := newWorld([]leasequerytest.Link{netLink(1, []string{"2001:db8::/32"})}, plain, first)
	both := cat(leasedAddr("2001:db8::1"), leasedPrefix("2001:db8:1::/56"))
	for _, q := range [][]byte{clientQuery("::", "c", oro(optRelayData)), relayQuery("::", "aa", oro(optRelayData)),
		linkQuery("2001:db8::", oro(optRelayData)), addressQuery("::", "2001:db8::1", oro(optRelayData))} {
		w.expect(t, q, reply(clientData("c", 100, both, through1)), done())
	}
	w.expectUDP(t, addressQuery("::", "2001:db8::1", oro(optRelayData)), reply(clientData("c", 100, both, through1)))
	w.SetBindings(lease(1, binding.NA, "2001:db8::1", "c", spoke(10)), first)
	w.expect(t, relayQuery("::", "aa", oro(optRelayData)), reply(clientData("c", 10, cat(iaAddr("2001:db8::1", 3590, 7190), leasedPrefix("2001:db8:1::/56")), through1)), done())
	// RFC 5007 4.1.2.4: the client has last spoken to the server itself.
	w.expect(t, clientQuery("::", "c", oro(optRelayData)), reply(clientData("c", 10, cat(iaAddr("2001:db8::1", 3590, 7190), leasedPrefix("2001:db8:1::/56")))), done())

	w.SetBindings(plain, first, lease(1, binding.PD, "2001:db8:2::/56", "c", through(port2)))
	one, two := clientData("c", 100, leasedPrefix("2001:db8:1::/56"), through1), clientData("c", 100, leasedPrefix("2001:db8:2::/56"), through2)
	w.expect(t, clientQuery("::", "c", oro(optRelayData)), reply(clientData("c", 100, leasedAddr("2001:db8::1"))), data(one), data(two), done())
	w.expect(t, relayQuery("::", "aa", oro(optRelayData)), reply(one), data(two), done())
	w.expect(t, addressQuery("::", "2001:db8::1", oro(optRelayData)), reply(clientData("c", 100, leasedAddr("2001:db8::1"))), done())
}

// threePorts is a client with a lease at each of three ports, of two relays.
func threePorts(t *testing.T) *play {
	p := playing(t)
	at := func(prefix string, c binding.Chain) binding.Change {
		return p.leased(binding.PD, prefix, "c", behind(c), on("one"))
	}
	return p.at(0, at("2001:db8:a1::/56", port1)).at(1000, at("2001:db8:a2::/56", port2)).at(1000, at("2001:db8:b1::/56", otherPort))
}

// RFC 7653 8.4: a subscriber is told of what changes behind its relay, beside the port that it is at, live and when it catches up.
func TestSubscriptionFollowsRelayChains(t *testing.T) {
	renewed := func(p *play, prefix string, c binding.Chain) binding.Change {
		return p.leased(binding.PD, prefix, "c", behind(c), on("one"))
	}
	whole := func(prefix string) []byte { return iaPrefix(prefix, 3600, 7200) }
	p := threePorts(t).subscribe(leasequery.Config{}, nil, byRelay("aa")).expect(subReply(2000))
	p.at(1000, renewed(p, "2001:db8:b1::/56", otherPort)).expect()
	p.at(1000, renewed(p, "2001:db8:a2::/56", port2)).expect(subData(4000, clientData("c", 0, whole("2001:db8:a2::/56"), through2)))
	p.at(1000, renewed(p, "2001:db8:a1::/56", otherPort)).expect(subData(5000, clientData("c", 5, iaPrefix("2001:db8:a1::/56", 0, 0), through1)))
	p.at(1000, p.gone(binding.Released, binding.PD, "2001:db8:a2::/56", "c")).expect(subData(6000, clientData("c", 0, iaPrefix("2001:db8:a2::/56", 0, 0), through2)))
	p.at(1000, renewed(p, "2001:db8:a1::/56", port1)).expect(subData(7000, clientData("c", 0, whole("2001:db8:a1::/56"), through1)))

	for _, feed := range []int{0, 1} { // the feed, and the state where the feed does not reach back
		p := threePorts(t)
		p.at(1000, renewed(p, "2001:db8:b1::/56", otherPort))
		p.node = p.log.node(feed)
		p.node.follow(len(p.log.entries))
		p.subscribe(leasequery.Config{}, nil, active(start(2000), lq(byRelayID, "::", opt(optRelayID, []byte("aa")), everything)))
		p.expect(subReply(3000), subData(3000, status(catchUpComplete, "")))
		p.subscribe(leasequery.Config{}, nil, active(start(1000), lq(byRelayID, "::", opt(optRelayID, []byte("aa")), everything)))
		p.expect(subReply(3000, clientData("c", 2, iaPrefix("2001:db8:a2::/56", 3598, 7198), through2)), subData(3000, status(catchUpComplete, "")))
	}
}

// A binding without a relay chain is told of with the client's only one. When a second one comes it stays with whoever was told of it, and its
// end is told to them.
func TestSubscriptionTellsOfBindingsWithoutARelayChain(t *testing.T) {
	p := playing(t)
	at := func(prefix string, c binding.Chain) binding.Change {
		return p.leased(binding.PD, prefix, "c", behind(c), on("one"))
	}
	p.at(0, at("2001:db8:a1::/56", port1)).subscribe(leasequery.Config{}, nil, byRelay("aa")).expect(subReply(0))
	p.at(1000, at("2001:db8:c1::/56", nil))
	p.expect(subData(1000, clientData("c", 0, cat(iaPrefix("2001:db8:a1::/56", 3599, 7199), iaPrefix("2001:db8:c1::/56", 3600, 7200)), through1)))
	p.at(1000, at("2001:db8:b1::/56", otherPort)).expect()
	p.at(1000, at("2001:db8:b1::/56", otherPort)).expect()
	p.at(1000, p.gone(binding.Released, binding.PD, "2001:db8:c1::/56", "c"))
	p.expect(subData(4000, clientData("c", 0, cat(iaPrefix("2001:db8:a1::/56", 3596, 7196), iaPrefix("2001:db8:c1::/56", 0, 0)), through1)))
}

// A lease that goes from one port to another is never told as ended to who is told of both.
func TestSubscriptionTellsOfAChangeOfPort(t *testing.T) {
	for name, query := range map[string][]byte{"of the same relay": byRelay("aa"), "of everything": active(everything)} {
		t.Run(name, func(t *testing.T) {
			p := threePorts(t).subscribe(leasequery.Config{}, nil, query).expect(subReply(2000))
			p.at(1000, p.leased(binding.PD, "2001:db8:a1::/56", "c", behind(port2), on("one")))
			p.expect(subData(3000, clientData("c", 0, cat(iaPrefix("2001:db8:a1::/56", 3600, 7200), iaPrefix("2001:db8:a2::/56", 3598, 7198)), through2)))
		})
	}
}

// Rule 26: with times each relay chain has its own newest change, and the ends behind it.
func TestBulkOfASpanFollowsRelayChains(t *testing.T) {
	p := threePorts(t)
	p.at(1000, p.leased(binding.PD, "2001:db8:a1::/56", "c", behind(otherPort), on("one")))
	ask := func(relay string, from int, want ...[]byte) {
		t.Helper()
		r := parsed(t, query(start(from), lq(byRelayID, "::", opt(optRelayID, []byte(relay)), everything)), nil)
		r.Over = leasequery.TCP
		a, err := leasequery.New(leasequery.Config{}, p.node).Begin(t.Context(), r)
		errtest.Must(t, err)
		defer a.Close()
		var got [][]byte
		for more := true; more; {
			var m []byte
			if m, more, err = a.Next(nil); err != nil {
				t.Fatal(err)
			}
			got = append(got, m)
		}
		compare(t, got, want)
	}
	ask("aa", 2000, reply(clientData("c", 3, iaPrefix("2001:db8:a1::/56", 0, 0), through1)), done())
	ask("aa", 4000, reply())
	ask("bb", 3000, reply(clientData("c", 0, cat(iaPrefix("2001:db8:a1::/56", 3600, 7200), iaPrefix("2001:db8:b1::/56", 3599, 7199)), throughO)), done())
}

// Clients of several relay chains cost no allocation either.
func TestRelayChainsAllocateNothing(t *testing.T) {
	const clients = 500
	var bindings []leasequerytest.Binding
	for n := range clients {
		for k, c := range []binding.Chain{port1, port2, otherPort, port1} {
			b := lease(1, binding.PD, "2001:db8::/64", "client"+string([]byte{byte(n >> 8), byte(n)}), through(c))
			b.Prefix = leasequerytest.Prefix("2001:db8:" + hexOf(k+1) + ":" + hexOf(n) + "::/64")
			bindings = append(bindings, b)
		}
	}
	w := newWorld([]leasequerytest.Link{netLink(1, []string{"2001:db8::/32"})}, bindings...)
	m, err := dhcpv6.ParseMessage(linkQuery("2001:db8::", oro(optRelayData)))
	errtest.Must(t, err)
	a, err := leasequery.New(leasequery.Config{}, w).Begin(context.Background(), leasequery.Request{Message: m, Peer: relayAddr})
	errtest.Must(t, err)
	defer a.Close()
	buf := make([]byte, 0, 4096)
	next := func() {
		if out, more, err := a.Next(buf); err != nil || !more || !bytes.Contains(out, []byte("client")) {
			t.Fatalf("%x, more %v, %v", out, more, err)
		}
	}
	for range 3 {
		next()
	}
	if allocs := testing.AllocsPerRun(3*clients-5, next); allocs != 0 {
		t.Errorf("%v allocations a message", allocs)
	}
}
