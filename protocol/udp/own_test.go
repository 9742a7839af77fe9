package udp

import (
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

func TestOwnGiaddrOnlyFromThisMachine(t *testing.T) {
	policy, err := leasequery.NewPolicy([]leasequery.Requestor{{Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}})
	errtest.Must(t, err)
	node, alsoNode, relay := netip.MustParseAddr("192.0.2.67"), netip.MustParseAddr("192.0.2.68"), netip.MustParseAddr("192.0.2.1")
	a := ipv4{own: ownAddresses{read: time.Now(), set: map[netip.Addr]bool{node: true, alsoNode: true}}}
	for sender, want := range map[netip.Addr]bool{relay: false, alsoNode: true} {
		q := query{from: datagram.Endpoint{Addr: sender}, arrived: a.own.read}
		q.requestor, _ = policy.Lookup(sender)
		if got := a.mayGoTo(node, &q, policy); got != want {
			t.Errorf("an answer for %v may go to the node: %v, want %v", sender, got, want)
		}
	}
	if !a.own.has(netip.MustParseAddr("127.0.0.1"), a.own.read.Add(time.Second)) {
		t.Error("the addresses were not read again")
	}
}
