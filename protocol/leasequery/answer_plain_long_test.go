package leasequery_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/worldtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// crowded is a store of plain clients on four links, with DUIDs and prefixes of all lengths. The first and third link have relay-1 alone, the
// second relay-2 alone; on the fourth, one client in a hundred is behind relay-2.
func crowded(t *testing.T, r *rand.Rand, clients int) stored {
	s := stored{Store: worldtest.NewStore(), now: now}
	for n := range clients {
		link, id := n%4, "relay-1"
		if link == 1 || link == 3 && r.IntN(100) == 0 {
			id = "relay-2"
		}
		at := fmt.Sprintf("2001:db8:%d::1", link+1)
		var prefix [16]byte
		for i := range prefix {
			prefix[i] = byte(r.IntN(256))
		}
		prefix[0] = 0x20 | prefix[0]&0x1f
		duid := binary.BigEndian.AppendUint16(bytes.Repeat([]byte{0xee}, r.IntN(40)*r.IntN(4)), uint16(n))
		c := binding.Change{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD, Prefix: netip.PrefixFrom(netip.AddrFrom16(prefix), 8+n%121).Masked(),
			DUID: duid, IAID: 1, Preferred: 3600, Valid: 7200, LastTransaction: now - binding.Time(r.IntN(100_000)),
			Chain: chain(at, level(0, at, "fe80::c", opt(optRelayID, []byte(id))))}}
		errtest.Must(t, c.Validate())
		s.Apply(store.Batch{Index: uint64(n + 1), Clock: now, Source: "kea", Changes: []binding.Change{c}})
	}
	return s
}

// TestRunGoesFarWithoutTheIndex is TestRunSaysWhatNextSays where a relay's clients fill many pages: Run then takes them as they lie, and must
// stop at another relay and at another link, and find its place in the index again.
func TestRunGoesFarWithoutTheIndex(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 3))
	e := leasequery.New(leasequery.Config{}, crowded(t, r, 8000))
	for name, query := range map[string][]byte{
		"relay-1":           relayQuery("::", "relay-1"),
		"relay-2":           relayQuery("::", "relay-2"),
		"relay-1 on a link": relayQuery("2001:db8:3::1", "relay-1"),
		"a link of a relay": linkQuery("2001:db8:1::1"),
		"a link of both":    linkQuery("2001:db8:4::1"),
	} {
		m, err := dhcpv6.ParseMessage(query)
		errtest.Must(t, err)
		request := leasequery.Request{Message: m, Peer: relayAddr, Over: leasequery.TCP}
		want, _ := stream(t, e, request, 64<<10, false)
		for _, full := range []int{1, 700, 20_000, 1 << 20} {
			if got, ran := stream(t, e, request, full, true); !bytes.Equal(got, want) || ran < 1800 {
				t.Errorf("%s, buffers of %d octets: Run gave %d messages; the answer has %d octets, by Next alone %d", name, full, ran, len(got), len(want))
			}
		}
	}
}
