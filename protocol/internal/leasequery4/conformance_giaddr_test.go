package leasequery4_test

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/udp"
)

func TestRFC4388OnlyQueriesUseUpTheRate(t *testing.T) {
	n := serve(town(t), leasequery.Requestor{Rate: 0.001, Burst: 1})
	n.silent(n.relay, message{kind: 1}.octets(), leasequery.DiscardType)
	n.says(byAddress("198.51.100.9"), "active 198.51.100.9")
	n.silent(n.relay, byAddress("198.51.100.9").octets(), "rate")
}

func TestRFC4388RateHoldsForEachGiaddr(t *testing.T) {
	n, query := serve(town(t), leasequery.Requestor{Rate: 0.001, Burst: 1}), byAddress("198.51.100.9").octets()
	n.send(listen(t, "127.0.0.2:0"), query)
	n.receive(n.relay)
	n.silent(listen(t, "127.0.0.3:0"), query, "rate")
	n.says(byAddress("198.51.100.10"), "active 198.51.100.10") // the others have not used up the rate of its own queries
}

func TestRFC4388GiaddrOfTheSameRelay(t *testing.T) {
	n, sender, query := serve(town(t), anybody), listen(t, "127.0.0.17:0"), byAddress("198.51.100.9").octets()
	n.silent(sender, query, "foreign-giaddr")
	relay := []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32"), netip.MustParsePrefix("127.0.0.17/32")}
	n.udp.Reconfigure(udp.Config{}, policyOf(t, anybody).WithRelays([][]netip.Prefix{relay}))
	n.send(sender, query)
	n.receive(n.relay)
}

func TestRFC8357SourcePortIsOnlyForTheSender(t *testing.T) {
	n := serve(town(t), anybody)
	n.send(listen(t, "127.0.0.2:0"), byAddress("198.51.100.9").with(opt(82, opt(19))).octets())
	n.receive(n.relay)
}
