package udp

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// Another policy and another rate count from the next datagram on; what New alone is told stays.
func TestReconfigure(t *testing.T) {
	stranger := loopback()
	stranger.Prefixes = []netip.Prefix{netip.MustParsePrefix("2001:db8::/32")}
	s := serve(t, house(t), Config{RelayPort: 1547}, stranger)
	w := s.dial(t)
	query, want := ask(1, byAddress("::", "2001:db8:1::c")), answer(1, clientBOn1)
	w.send(query)
	waittest.Until(t, "the stranger is counted", func() bool { return s.metric(MetricDiscarded, discardStranger) == 1 })
	policy, err := leasequery.NewPolicy([]leasequery.Requestor{loopback()})
	errtest.Must(t, err)
	s.Reconfigure(Config{Rate: 0.001, Burst: 1}, policy)
	w.send(query)
	w.expect(want)
	w.send(query)
	waittest.Until(t, "the rate counts", func() bool { return s.metric(MetricDiscarded, discardRate) == 1 })
	if port := s.config().RelayPort; port != 1547 {
		t.Errorf("RelayPort is %d now", port)
	}
}

// Only who asks for leases is named in the log: where multicast is on, every client's Solicit and what relays carry of them come, too.
func TestOnlyAskingStrangersAreNamed(t *testing.T) {
	query, solicit := ask(1, byAddress("::", "2001:db8:1::c")), msg(1, 1)
	relayedQuery, _ := nested(query, nil, 3)
	relayedSolicit, _ := nested(solicit, nil, 3)
	for name, tc := range map[string]struct {
		octets []byte
		want   bool
	}{"query": {query, true}, "relayed query": {relayedQuery, true}, "solicit": {solicit, false}, "relayed solicit": {relayedSolicit, false},
		"nothing": {nil, false}, "a broken relay's": {relayedQuery[:40], false}} {
		if _, got := new(ipv6).describe(tc.octets); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}
