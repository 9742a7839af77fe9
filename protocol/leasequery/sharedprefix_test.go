package leasequery_test

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// Two DHCP servers serve one subnet, which only one of them has in a shared network: these are two links. A link-address in the subnet selects
// both, so no server's clients are missing.
func TestLinkAddressSelectsEveryLinkWithItsPrefix(t *testing.T) {
	p := playing(t)
	p.at(0, define("shared", []string{"2001:db8:1:a::/64", "2001:db8:1:b::/64"}))
	p.at(0, p.leased(binding.NA, "2001:db8:1:b::a", "client-a", behind(relayA), on("shared")), p.leased(binding.NA, "2001:db8:1:b::c", "both", on("shared")))
	p.log.add(p.now, "kea-b", define("plain", []string{"2001:db8:1:b::/64"}))
	p.log.add(p.now, "kea-b", upsert("client-b", binding.NA, "2001:db8:1:b::b", p.now, behind(relayA), on("plain")),
		upsert("both", binding.NA, "2001:db8:1:b::d", p.now, on("plain")))
	p.node.follow(2)
	lease := func(duid, address string) []byte { return clientData(duid, 0, iaAddr(address, 3600, 7200)) }
	a, b := lease("client-a", "2001:db8:1:b::a"), lease("client-b", "2001:db8:1:b::b")
	both, both2 := lease("both", "2001:db8:1:b::c"), lease("both", "2001:db8:1:b::d")

	p.expectBulk(linkQuery("2001:db8:1:b::1"), reply(a), data(both), data(b), data(both2), done())
	p.expectBulk(relayQuery("2001:db8:1:b::1", "relay-a"), reply(a), data(b), done())
	p.expectBulk(remoteQuery("2001:db8:1:b::1", cat(u32(9), []byte("port-a"))), reply(a), data(b), done())
	p.expectBulk(clientQuery("2001:db8:1:b::1", "client-b"), reply(b), done())
	p.expectBulk(clientQuery("2001:db8:1:b::1", "both"), reply(both), data(both2), done())
	p.expectBulk(addressQuery("2001:db8:1:b::1", "2001:db8:1:b::b"), reply(b), done())
	p.expectBulk(linkQuery("2001:db8:1:a::1"), reply(a), data(both), done())

	for _, c := range []struct{ ask, want []byte }{
		{clientQuery("2001:db8:1:b::1", "client-b"), reply(b)},
		{addressQuery("2001:db8:1:b::1", "2001:db8:1:b::b"), reply(b)},
		{clientQuery("::", "both"), reply(opt(optClientLink, ip("2001:db8:1:a::"), ip("2001:db8:1:b::")))},
		{clientQuery("2001:db8:1:a::", "both"), reply(both)}, // a reply over UDP has room for one link; TCP tells of both
		{clientQuery("2001:db8:1:b::", "both"), reply(both2)},
	} {
		request := parsed(t, c.ask, nil)
		request.Over = leasequery.UDP
		answer, err := leasequery.New(leasequery.Config{}, p.node).Begin(t.Context(), request)
		errtest.Must(t, err)
		compare(t, read(t, answer), [][]byte{c.want})
		answer.Close()
	}

	p.subscribe(leasequery.Config{}, nil, active(lq(byLink, "2001:db8:1:b::1"))).expect(subReply(0))
	p.log.add(p.now+1000, "kea-b", end(binding.Released, "client-b", binding.NA, "2001:db8:1:b::b", p.now+1000))
	p.node.follow(1)
	p.expect(subData(1000, clientData("client-b", 0, iaAddr("2001:db8:1:b::b", 0, 0))))
}
