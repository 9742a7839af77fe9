package leasequery_test

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// bulk begins the answer to a query over TCP.
func (p *play) bulk(message []byte) *leasequery.Answer {
	p.Helper()
	request := parsed(p.T, message, nil)
	request.Over = leasequery.TCP
	a, err := leasequery.New(leasequery.Config{}, p.node).Begin(p.Context(), request)
	if err != nil {
		p.Fatal(err)
	}
	p.Cleanup(a.Close)
	return a
}

// expectBulk asks over TCP, and compares all messages of the answer.
func (p *play) expectBulk(message []byte, want ...[]byte) {
	p.Helper()
	compare(p.T, read(p.T, p.bulk(message)), want)
}

// A requestor fills a gap by START_TIME and END_TIME while it has a subscription. That may have told it already that another client has an address
// or prefix: then nothing may tell of the former owner's end alone, which would seem to be that of the new lease.
func TestBulkKeepsALeaseThatAnotherClientHasNow(t *testing.T) {
	const prefix, address = "2001:db8:a00::/56", "2001:db8:1::b"
	gap := cat(start(1000), opt(optEndTime, secondsAt(3000)))
	throughRelayA := func(times []byte) []byte {
		return query(times, lq(byRelayID, "::", opt(optRelayID, []byte("relay-a"))))
	}
	ended := clientData("client-a", 3, iaPrefix(prefix, 0, 0))
	renew := func(p *play) { p.at(2000, p.leased(binding.PD, prefix, "client-b", behind(relayA), on("one"))) }
	for name, c := range map[string]struct {
		relay binding.Chain // of the new owner
		since func(*play)   // after END_TIME
		ask   []byte
		want  [][]byte
	}{
		"renewed since": {relayA, renew, throughRelayA(gap), [][]byte{reply()}},
		"one more lease since": {relayA, func(p *play) { p.at(2000, p.leased(binding.NA, address, "client-b", behind(relayA), on("one"))) },
			throughRelayA(gap), [][]byte{reply()}},
		"not changed since": {relayA, func(p *play) { p.pass(2000) }, throughRelayA(gap),
			[][]byte{reply(ended), data(clientData("client-b", 2, iaPrefix(prefix, 3598, 7198))), done()}},
		"renewed since, no END_TIME": {relayA, renew, throughRelayA(start(1000)),
			[][]byte{reply(ended), data(clientData("client-b", 0, iaPrefix(prefix, 3600, 7200))), done()}},
		"renewed since, behind another relay": {relayB, func(p *play) { p.at(2000, p.leased(binding.PD, prefix, "client-b", behind(relayB), on("one"))) },
			throughRelayA(gap), [][]byte{reply(ended), done()}},
		"renewed since, by client-id": {relayA, renew, query(gap, lq(byClientID, "::", opt(optClientID, []byte("client-a")))), [][]byte{reply(ended), done()}},
	} {
		t.Run(name, func(t *testing.T) {
			p := playing(t)
			p.at(0, p.leased(binding.PD, prefix, "client-a", behind(relayA), on("one")))
			p.at(2000, p.gone(binding.Released, binding.PD, prefix, "client-a"))
			p.at(1000, p.leased(binding.PD, prefix, "client-b", behind(c.relay), on("one")))
			c.since(p)
			p.expectBulk(c.ask, c.want...)
		})
	}
}

// A bulk query by address selects one prefix, but a subscription by address gets every prefix that contains the address. So the answer must not
// report an old end of another such prefix that is leased again: the requestor would think that the new lease has ended.
func TestBulkByAddressOmitsTheEndOfANestedPrefixThatIsLeasedAgain(t *testing.T) {
	const outer, inner, unrelated = "2001:db8:a00::/48", "2001:db8:a00::/56", "2001:db8:b00::/56"
	ask := query(cat(start(1000), opt(optEndTime, secondsAt(3000))), lq(byAddress, "::", iaAddr("2001:db8:a00::2", 0, 0)))
	for name, c := range map[string]struct {
		kept, released string // prefixes of client-a
		firstLink      string // where client-a has the kept prefix at first; then it has both on link two
		owner          string // gets the released prefix on link one, after END_TIME
		want           []byte
	}{
		"inner prefix":                      {outer, inner, "two", "client-b", clientData("client-a", 4, iaPrefix(outer, 3596, 7196))},
		"inner prefix, outer one has moved": {outer, inner, "one", "client-b", clientData("client-a", 4, iaPrefix(outer, 3596, 7196))},
		"outer prefix":                      {inner, outer, "two", "client-b", clientData("client-a", 4, iaPrefix(inner, 3596, 7196))},
		"outer prefix, same client":         {inner, outer, "two", "client-a", clientData("client-a", 4, iaPrefix(inner, 3596, 7196))},
		"prefix that does not have the address": {outer, unrelated, "two", "client-b",
			clientData("client-a", 3, cat(iaPrefix(outer, 3596, 7196), iaPrefix(unrelated, 0, 0)))},
	} {
		t.Run(name, func(t *testing.T) {
			p := playing(t)
			p.at(0, p.leased(binding.PD, c.kept, "client-a", on(c.firstLink)))
			p.at(1000, p.leased(binding.PD, c.kept, "client-a", on("two")), p.leased(binding.PD, c.released, "client-a", on("two")))
			p.at(1000, p.gone(binding.Released, binding.PD, c.released, "client-a"))
			p.at(3000, p.leased(binding.PD, c.released, c.owner, on("one")))
			p.expectBulk(ask, reply(c.want), done())
		})
	}
}
