package leasequery_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// dice draws the inputs of TestAnswersHaveTheirDigests. Unlike rapid, it draws the same from a seed in every version.
type dice struct{ *rand.Rand }

func pick[T any](d dice, from ...T) T { return from[d.IntN(len(from))] }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

func (d dice) drawChain() binding.Chain {
	var levels []binding.Level
	for n := range 1 + d.IntN(2) {
		options := cat(opt(optRelayID, []byte(pick(d, poolRelayIDs...))), opt(optRemoteID, []byte(pick(d, poolRemotes...))))
		levels = append(levels, binding.Level{HopCount: uint8(n), Link: pick(d, poolLinks...), Peer: pick(d, poolRelays...), Options: pick(d, nil, options, options)})
	}
	return binding.AppendChain(nil, pick(d, netip.Addr{}, poolRelays[0]), levels)
}

func (d dice) drawLink() binding.Change {
	n := d.IntN(3)
	return define(fmt.Sprint("net", n), []string{poolPrefixes[1+2*n+d.IntN(2)].String()}, pick(d, poolRelays...).String())
}

func (d dice) drawLease(at binding.Time, chains []binding.Chain) binding.Change {
	kind, prefix := pick(d, binding.NA, binding.NA, binding.TA), pick(d, poolAddrs...).String()
	if d.oneIn(2) {
		kind, prefix = binding.PD, pick(d, poolPDs...).String()
	}
	return upsert(pick(d, poolDUIDs...), kind, prefix, at, func(b *binding.Binding) {
		b.Preferred, b.Valid = 2, pick[uint32](d, 3, 10, 40, 4000, binding.Infinity)
		b.Chain = pick(d, chains...)
		b.LinkName = []byte(pick(d, "", "net0", "net0", "net1"))
		b.Options = pick(d, nil, opt(optFQDN, []byte{0, 1, byte('a' + d.IntN(9)), 0}))
	})
}

func (d dice) drawCodes() []dhcpv6.OptionCode {
	return pick(d, nil, nil, nil, nil, []dhcpv6.OptionCode{pick[dhcpv6.OptionCode](d, optFQDN, optRemoteID, optRelayData)})
}

func (d dice) drawConfig() leasequery.Config {
	return leasequery.Config{RelayData: leasequery.RelayDataMode(d.IntN(3)), RelayDataPlace: leasequery.RelayDataPlace(d.IntN(3)),
		Sensitive: d.drawCodes(), ActiveSensitive: d.drawCodes()}
}

func (d dice) drawRequestor() *leasequery.Requestor {
	if d.oneIn(2) {
		return nil
	}
	c := d.drawConfig()
	r := &leasequery.Requestor{RelayData: c.RelayData, RelayDataPlace: c.RelayDataPlace, Sensitive: c.Sensitive, ActiveSensitive: c.ActiveSensitive}
	r.NoActive = d.oneIn(20)
	if d.oneIn(10) {
		r.QueryTypes = []dhcpv6.QueryType{byAddress, byLink}
	}
	r.Restricted = pick(d, nil, nil, nil, &leasequery.Restriction{}, &leasequery.Restriction{Links: []netip.Prefix{pick(d, poolPrefixes...)}},
		&leasequery.Restriction{RelayIDs: [][]byte{[]byte(pick(d, poolRelayIDs...))}}, &leasequery.Restriction{Addresses: poolRelays[1:3]})
	return r
}

// drawRequest draws a query of one of the kinds. The kind 0 has no OPTION_LQ_QUERY.
func (d dice) drawRequest(message int, times []byte, kinds ...int) leasequery.Request {
	w := watched{kind: pick(d, kinds...), link: netip.IPv6Unspecified()}
	w.address = pick(d, append(addrs("2001:db8:1::7", "2001:db8:8fff::", "fe80::1"), poolAddrs...)...)
	if values := map[int][]string{byClientID: poolDUIDs, byRelayID: poolRelayIDs, byRemoteID: poolRemotes}[w.kind]; values != nil {
		w.value = pick(d, values...)
	}
	if w.kind == byLink || d.oneIn(4) {
		w.link = pick(d, poolLinks...)
	}
	options := oro(pick(d, nil, nil, []int{optRelayData}, []int{optFQDN, optRelayData}, []int{optBaseTime}, []int{optBaseTime, optRelayData})...)
	if w.kind != 0 {
		options = lq(w.kind, w.link.String(), w.subject(), options)
	}
	m := dhcpv6.Message{Type: dhcpv6.MessageType(message), Options: cat(opt(optClientID, requestorID), times, options)}
	m.TransactionID[2] = byte(d.IntN(256))
	return leasequery.Request{Message: m, Peer: relayAddr, Requestor: d.drawRequestor()}
}
