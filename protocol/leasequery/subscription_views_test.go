package leasequery_test

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// What a subscription found in one view can be wrong in the next: a binding in force must neither be told of as ended nor be left out.

// expectNext is expect for the next message only.
func (p *play) expectNext(want []byte) *play {
	p.Helper()
	out, more, err := p.sub.Next(nil)
	if err != nil || !more {
		p.Fatalf("Next: %v, %v", more, err)
	}
	compare(p.T, [][]byte{out}, [][]byte{want})
	return p
}

// A link-address no longer selects a link on which everything has ended. Before the subscriber has heard of all these ends, a client gets a new
// lease there: the subscriber must not be told that this has ended too.
func TestLinkThatIsUsedAgainBeforeItsEndsAreTold(t *testing.T) {
	via := func(relay string) func(*binding.Binding) {
		return func(b *binding.Binding) { b.LinkName, b.Chain = []byte("one"), chain("", level(0, relay, "fe80::9")) }
	}
	for name, relay := range map[string]func(*binding.Binding){"relayed": via("2001:db8:ffff::7"), "not relayed": on("one")} {
		t.Run(name, func(t *testing.T) {
			p := playing(t)
			p.at(0, p.leased(binding.NA, "2001:db8:1::a", "a", via("2001:db8:ffff::9")), p.leased(binding.NA, "2001:db8:1::b", "b", relay))
			p.subscribe(leasequery.Config{}, nil, active(lq(byLink, "2001:db8:ffff::9"))).expect(subReply(0))
			p.at(1000, p.gone(binding.Released, binding.NA, "2001:db8:1::a", "a"), p.gone(binding.Released, binding.NA, "2001:db8:1::b", "b"))
			p.expectNext(subData(1000, clientData("a", 0, iaAddr("2001:db8:1::a", 0, 0))))
			p.at(1000, p.leased(binding.PD, "2001:db8:1:b00::/56", "b", relay))
			p.expect(subData(2000, status(dataMissing, "the link-address 2001:db8:ffff::9 now selects other links")))
		})
	}
}

// A prefix that its client took along to another link has not ended for who gets it there, however much later that message comes.
func TestSubscriptionDoesNotEndWhatMovesToAnotherLink(t *testing.T) {
	const prefix = "2001:db8:a00::/56"
	one, throughOne := relayAOn("one")
	two, throughTwo := relayAOn("two")
	moved := func(query []byte) *play {
		p := playing(t)
		p.at(0, p.leased(binding.PD, prefix, "client-a", behind(one)))
		p.subscribe(leasequery.Config{}, nil, active(query)).expect(subReply(0))
		p.at(1000, p.leased(binding.PD, prefix, "client-a", behind(two)), p.leased(binding.NA, "2001:db8:1::b", "client-b", behind(one)))
		return p.at(1000, p.leased(binding.PD, prefix, "client-a", behind(two)))
	}
	b, a := subData(1000, clientData("client-b", 0, iaAddr("2001:db8:1::b", 3600, 7200), throughOne)), subData(2000, clientData("client-a", 0, iaPrefix(prefix, 3600, 7200), throughTwo))
	moved(everything).expect(b, a)
	moved(lq(byRelayID, "::", opt(optRelayID, []byte("relay-a")), everything)).expect(b, a)
	moved(lq(byLink, "2001:db8:2::", everything)).expect(a)
	moved(lq(byLink, "2001:db8:1::", everything)).expect(subData(1000, clientData("client-a", 1, iaPrefix(prefix, 0, 0), throughOne)), b)
}

// Some sources tell the relay chain of some bindings of a client only. The others go with it, also when all move to another link.
func TestBindingsWithoutAChainMoveToAnotherLink(t *testing.T) {
	const address, prefix = "2001:db8:9::a", "2001:db8:a00::/56"
	for name, query := range map[string][]byte{
		"relay-id":  lq(byRelayID, "::", opt(optRelayID, []byte("relay-a")), everything),
		"remote-id": lq(byRemoteID, "::", opt(optRemoteID, u32(9), []byte("port-a")), everything),
		"address":   lq(byAddress, "::", iaAddr(address, 0, 0), everything),
	} {
		t.Run(name, func(t *testing.T) {
			p := playing(t)
			both := func(link string) []binding.Change {
				relay, _ := relayAOn(link)
				return []binding.Change{p.leased(binding.PD, prefix, "client-a", on(link)), p.leased(binding.NA, address, "client-a", behind(relay))}
			}
			p.at(0, both("one")...).subscribe(leasequery.Config{}, nil, active(query)).expect(subReply(0))
			p.at(1000, both("two")...)
			_, through := relayAOn("two")
			p.expect(subData(1000, clientData("client-a", 0, iaPrefix(prefix, 3600, 7200), through)),
				subData(1000, clientData("client-a", 0, cat(iaAddr(address, 3600, 7200), iaPrefix(prefix, 3600, 7200)), through)))
		})
	}
}

// Of a client too large for one message the first is sent. Then the binding that the message was about changes, so that the rest is not sent: the
// other ends that belonged to it still are.
func TestEndsOfALargeClientThatChangesMidway(t *testing.T) {
	p := playing(t)
	var all []binding.Change
	for a := netip.MustParseAddr("2001:db8:1::1:0"); len(all) < 3000; a = a.Next() {
		all = append(all, p.leased(binding.NA, a.String(), "large"))
	}
	again := p.leased(binding.NA, "2001:db8:1::2:1", "large")
	p.at(0, append(all, again, p.leased(binding.NA, "2001:db8:1::2:2", "large"))...).subscribe(leasequery.Config{}, nil, active()).expect(subReply(0))
	p.at(1000, p.gone(binding.Released, binding.NA, "2001:db8:1::2:1", "large"), p.gone(binding.Released, binding.NA, "2001:db8:1::2:2", "large"))
	told := false
	for n := 0; n == 0 || !p.sub.Waiting(); {
		out, _, err := p.sub.Next(nil)
		errtest.Must(t, err)
		told = told || bytes.Contains(out, iaAddr("2001:db8:1::2:2", 0, 0))
		if len(out) == 0 {
			continue
		}
		if n++; n == 1 {
			p.at(0, again)
		}
	}
	if !told {
		t.Error("an end was not told")
	}
}

// A binding without a relay chain is told of with those behind the client's only chain. If the client gets a binding behind another chain before
// all were sent, they no longer belong together: none may be left out.
func TestBindingsThatNoLongerBelongTogether(t *testing.T) {
	const prefix, address = "2001:db8:1:a00::/56", "2001:db8:1::a"
	for name, chained := range map[string]binding.Kind{"the chained one first": binding.PD, "the chained one last": binding.NA} {
		t.Run(name, func(t *testing.T) {
			p := playing(t).subscribe(leasequery.Config{}, nil, active(everything)).expect(subReply(0))
			lease := func(kind binding.Kind, prefix string) binding.Change {
				if kind == chained {
					return p.leased(kind, prefix, "client-a", behind(relayA), on("one"))
				}
				return p.leased(kind, prefix, "client-a", on("one"))
			}
			p.at(1000, lease(binding.PD, prefix)).at(1000, p.leased(binding.NA, "2001:db8:1::f", "client-f")).at(1000, lease(binding.NA, address))
			var told []byte
			for n := 0; n == 0 || !p.sub.Waiting(); n++ {
				out, _, err := p.sub.Next(nil)
				errtest.Must(t, err)
				if told = append(told, out...); n == 0 {
					p.at(1000, p.leased(binding.PD, "2001:db8:1:b00::/56", "client-a", behind(relayB), on("one")))
				}
			}
			if !bytes.Contains(told, ip("2001:db8:1:a00::")) || !bytes.Contains(told, ip(address)) || !bytes.Contains(told, throughA) {
				t.Error("a binding in force was left out")
			}
		})
	}
}

// drain is all that the subscription sends until it waits.
func (p *play) drain() (all []byte) {
	p.Helper()
	for n := 0; n == 0 || !p.sub.Waiting(); n++ {
		out, _, err := p.sub.Next(nil)
		if err != nil {
			p.Fatal(err)
		}
		all = append(all, out...)
	}
	return all
}

// The ends of two bindings, one with a relay chain and one without, are told apart when the message about one of them was made while the client
// had another chain, too.
func TestEndThatJoinsAnotherChain(t *testing.T) {
	const a, b, ended, leased = "2001:db8:1::a", "2001:db8:1:b00::/56", "2001:db8:1:c00::/56", "2001:db8:1:d00::/56"
	p := playing(t)
	p.at(0, p.leased(binding.NA, a, "client", behind(relayA), on("one")), p.leased(binding.PD, b, "client", behind(relayB), on("one")), p.leased(binding.PD, ended, "client", on("one")))
	p.subscribe(leasequery.Config{}, nil, active(everything)).expect(subReply(0))
	p.at(1000, p.leased(binding.PD, leased, "client", on("one")), p.leased(binding.NA, a, "client", behind(relayA), on("one")), p.gone(binding.Released, binding.PD, ended, "client"))
	out, _, err := p.sub.Next(nil)
	errtest.Must(t, err)
	p.at(0, p.gone(binding.Released, binding.PD, b, "client"))
	out = append(out, p.drain()...)
	if !bytes.Contains(out, iaPrefix(ended, 0, 0)) {
		t.Error("the end was not told")
	}
	if !bytes.Contains(out, ip("2001:db8:1:d00::")) {
		t.Error("the lease in force was not told")
	}
}

// A binding without a relay chain goes with the others to the client's new relay: the old one hears that it has ended there.
func TestBindingWithoutAChainLeavesARelay(t *testing.T) {
	const address, prefix = "2001:db8:1::a", "2001:db8:1:c00::/56"
	for name, chained := range map[string][]func(*binding.Binding){"still without": nil, "with one": {behind(relayB)}} {
		t.Run(name, func(t *testing.T) {
			p := playing(t).subscribe(leasequery.Config{}, nil, byRelay("relay-a")).expect(subReply(0))
			p.at(1000, p.leased(binding.PD, prefix, "client", on("one")), p.leased(binding.NA, address, "client", behind(relayA), on("one")))
			if !bytes.Contains(p.drain(), iaPrefix(prefix, 3600, 7200)) {
				t.Fatal("the lease was not told")
			}
			p.at(1000, p.leased(binding.PD, prefix, "client", append(chained, on("one"))...), p.leased(binding.NA, address, "client", behind(relayB), on("one")))
			if out := p.drain(); !bytes.Contains(out, iaPrefix(prefix, 0, 0)) || !bytes.Contains(out, iaAddr(address, 0, 0)) {
				t.Error("the old relay still has routes")
			}
		})
	}
}

// A requestor that was away hears that a prefix has ended, though no link holds the address in it that the query names.
func TestSubscriptionByAddressContinuesBehindItsEnd(t *testing.T) {
	const prefix = "2001:db8:a00::/56"
	p := playing(t)
	p.at(0, p.leased(binding.PD, prefix, "client", behind(relayA), on("one"))).at(2000, p.gone(binding.Released, binding.PD, prefix, "client"))
	p.subscribe(leasequery.Config{}, nil, active(start(1000), lq(byAddress, "::", iaAddr("2001:db8:a00::1", 0, 0))))
	p.expect(subReply(2000, clientData("client", 0, iaPrefix(prefix, 0, 0))), subData(2000, status(catchUpComplete, "")))
}
