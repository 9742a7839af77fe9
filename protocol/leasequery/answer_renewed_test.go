package leasequery_test

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// A requestor that reads slowly gets leases that were renewed since its query, although their lifetimes at that time have run out. It does not get
// those that were not renewed.
func TestSlowlyReadAnswerHasWhatWasRenewed(t *testing.T) {
	const address, other = "2001:db8:1::a", "2001:db8:1::b"
	short := lasting(100, 150)
	for name, ask := range map[string][]byte{
		"by address": addressQuery("::", address, everything), "by link": linkQuery("2001:db8:1::", everything), "by relay-id": relayQuery("::", "relay-a", everything),
	} {
		t.Run(name, func(t *testing.T) {
			p := playing(t)
			p.at(0, p.leased(binding.NA, address, "client-a", behind(relayA), short), p.leased(binding.NA, other, "client-b", behind(relayA), short))
			a := p.bulk(ask)
			p.at(100_000, p.leased(binding.NA, address, "client-a", behind(relayA), short)).pass(100_000)
			compare(t, read(t, a), [][]byte{reply(clientData("client-a", 100, iaAddr(address, 0, 50), throughA)), done()})
		})
	}
}

// Devices with one DUID have a message each. A requestor that waits for minutes behind the first message gets what was renewed meanwhile, with
// the relay that it is behind now.
func TestSlowlyReadPartsHaveWhatWasRenewed(t *testing.T) {
	const one, two, three, four = "2001:db8:a01::/56", "2001:db8:a02::/56", "2001:db8:a03::/56", "2001:db8:a04::/56"
	p := playing(t)
	has := func(prefix string, port binding.Chain, valid uint32) binding.Change {
		return p.leased(binding.PD, prefix, "c", behind(port), on("one"), lasting(100, valid))
	}
	p.at(0, has(one, port1, 150), has(two, port2, 150), has(three, otherPort, 150), has(four, otherPort, 1000))
	a := p.bulk(linkQuery("2001:db8:1::", oro(optRelayData)))
	first, _, err := a.Next(nil)
	errtest.Must(t, err)
	compare(t, [][]byte{first}, [][]byte{reply(clientData("c", 0, iaPrefix(one, 100, 150), through1))})
	p.at(100_000, has(two, port1, 150), has(three, otherPort, 150)).pass(100_000)
	compare(t, read(t, a), [][]byte{data(clientData("c", 100, iaPrefix(two, 0, 50), through1)),
		data(clientData("c", 100, cat(iaPrefix(three, 0, 50), iaPrefix(four, 0, 800)), throughO)), done()})
}

// A node loses the cluster while a requestor reads slowly. When a lease runs out, it may have been renewed without this node's knowledge. So the
// answer must not look complete.
func TestSlowlyReadAnswerOfANodeThatIsCutOff(t *testing.T) {
	const first, second = "2001:db8:1::a", "2001:db8:1::b"
	terminated := status(terminated, "this server is not up to date; ask another")
	for name, c := range map[string]struct {
		ask    []byte
		before int // messages that the requestor has read by then
		valid  uint32
		want   [][]byte
	}{
		"before the first message": {linkQuery("2001:db8:1::"), 0, 150, [][]byte{reply(terminated)}},
		"behind the first message": {linkQuery("2001:db8:1::"), 1, 150, [][]byte{msg(msgDone, terminated)}},
		"a span of time":           {query(start(0), lq(byLink, "2001:db8:1::")), 1, 150, [][]byte{msg(msgDone, terminated)}},
		"nothing runs out":         {linkQuery("2001:db8:1::"), 1, 1000, [][]byte{data(clientData("client-a", 200, iaAddr(first, 0, 800))), done()}},
	} {
		t.Run(name, func(t *testing.T) {
			p := playing(t)
			p.at(0, p.leased(binding.NA, first, "client-a", lasting(100, c.valid)), p.leased(binding.NA, second, "client-b", lasting(100, c.valid)))
			a := p.bulk(c.ask)
			for range c.before {
				if _, _, err := a.Next(nil); err != nil {
					t.Fatal(err)
				}
			}
			p.pass(200_000).node.age = time.Minute
			compare(t, read(t, a), c.want)
			if cut := c.valid < 200; a.Failed() != cut {
				t.Errorf("the answer has failed: %v, want %v", a.Failed(), cut)
			}
		})
	}
}

// read is all messages of an answer that are left.
func read(t *testing.T, a *leasequery.Answer) (got [][]byte) {
	t.Helper()
	for more := true; more; {
		var out []byte
		var err error
		if out, more, err = a.Next(nil); err != nil {
			t.Fatal(err)
		}
		got = append(got, out)
	}
	return got
}

// A prefix went from client-a to client-b in the span of time that a requestor asks for, and the lease of client-b in the answer's view runs out
// before the requestor reads on. The end of client-a's lease alone would take the prefix from client-b.
func TestSlowlyReadSpanHasTheLeaseBehindAnEnd(t *testing.T) {
	const prefix = "2001:db8:a00::/56"
	short := lasting(100, 150)
	ended := clientData("client-a", 160, iaPrefix(prefix, 0, 0))
	lease := func(duid string, relay binding.Chain) func(*play) {
		return func(p *play) {
			p.at(80_000, p.leased(binding.PD, prefix, duid, behind(relay), on("one"), short)).pass(70_000)
		}
	}
	byRelay := lq(byRelayID, "::", opt(optRelayID, []byte("relay-a")))
	byLink, withRelay := lq(byLink, "2001:db8:1::"), lq(byLink, "2001:db8:1::", oro(optRelayData))
	for name, c := range map[string]struct {
		happens func(*play)
		ask     []byte
		want    [][]byte
	}{
		"renewed": {lease("client-b", relayA), query(start(5000), byRelay),
			[][]byte{reply(ended), data(clientData("client-b", 70, iaPrefix(prefix, 30, 80))), done()}},
		"renewed, until an end time": {lease("client-b", relayA), query(opt(optEndTime, secondsAt(15_000)), byLink),
			[][]byte{reply(ended), data(clientData("client-b", 70, iaPrefix(prefix, 30, 80))), done()}},
		"renewed, with base time": {lease("client-b", relayA), query(start(5000), oro(optBaseTime), byRelay), [][]byte{
			subReply(20_000, clientData("client-a", 10, iaPrefix(prefix, 0, 0))),
			subData(20_000, clientData("client-b", 10, iaPrefix(prefix, 90, 140))), subDone(20_000)}},
		"renewed behind another relay": {lease("client-b", relayB), query(start(5000), byRelay), [][]byte{reply(ended), done()}},
		"renewed behind another relay, which is told": {lease("client-b", relayB), query(start(5000), withRelay),
			[][]byte{reply(clientData("client-a", 160, iaPrefix(prefix, 0, 0), throughA)), done()}},
		"another client has it now": {lease("client-c", relayA), query(start(5000), byRelay), [][]byte{reply(ended), done()}},
		"not renewed": {func(p *play) { p.pass(150_000) }, query(start(5000), byRelay),
			[][]byte{reply(ended), data(clientData("client-b", 160, iaPrefix(prefix, 0, 0))), done()}},
	} {
		t.Run(name, func(t *testing.T) {
			p := playing(t)
			p.at(0, p.leased(binding.PD, prefix, "client-a", behind(relayA), on("one"), short))
			p.at(10_000, p.gone(binding.Released, binding.PD, prefix, "client-a"), p.leased(binding.PD, prefix, "client-b", behind(relayA), on("one"), short))
			p.pass(10_000)
			a := p.bulk(c.ask)
			c.happens(p)
			compare(t, read(t, a), c.want)
		})
	}
}
