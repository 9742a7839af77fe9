package leasequery_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/worldtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// stream is a whole answer over TCP, as frames, gathered in buffers of full octets: by Run where it can, or by Next alone. ran is how many
// messages came from Run.
func stream(t fataler, e *leasequery.Engine, r leasequery.Request, full int, runs bool) (all []byte, ran int) {
	t.Helper()
	a, err := e.Begin(context.Background(), r)
	errtest.Must(t, err)
	defer a.Close()
	buffer := make([]byte, 0, full+2+dhcpv6.MaxFrame)
	for more := true; more; {
		if len(buffer) >= full {
			all, buffer = append(all, buffer...), buffer[:0]
		}
		if runs {
			n := 0
			buffer, n = a.Run(buffer, full)
			if ran += n; len(buffer) >= full {
				continue
			}
		}
		b, mark := dhcpv6.OpenFrame(buffer)
		if b, more, err = a.Next(b); err != nil {
			t.Fatal(err)
		}
		if buffer, err = dhcpv6.CloseFrame(b, mark); err != nil {
			t.Fatal(err)
		}
	}
	return append(all, buffer...), ran
}

type fataler interface {
	Helper()
	Fatal(...any)
}

// motley is a store of clients of all kinds: with one binding or with dozens, behind one of two relays, both or none, in force, run out,
// ended and moved.
func motley(t *testing.T, r *rand.Rand, clients int) stored {
	chains := []binding.Chain{nil}
	for _, id := range []string{"relay-1", "relay-2"} {
		chains = append(chains, chain("2001:db8:ffff::1", level(0, "2001:db8:ffff::1", "fe80::c", opt(optInterfaceID, []byte("ge-0/0/1")),
			opt(optRelayID, []byte(id)), opt(optRemoteID, u32(9), []byte("port-1")))))
	}
	s := stored{Store: worldtest.NewStore(), now: now}
	for n := range clients {
		duid := binary.BigEndian.AppendUint32([]byte("client"), uint32(n))
		usual := 1 + r.IntN(2)
		var changes []binding.Change
		for i := range []int{1, 2, 2, 2, 2, 2, 3, 5, 9, 60}[r.IntN(10)] {
			through := chains[usual]
			if r.IntN(12) == 0 {
				through = chains[r.IntN(3)]
			}
			address := [16]byte(ip("2001:db8:1::"))
			binary.BigEndian.PutUint32(address[8:], uint32(n+1))
			address[15] = byte(i)
			b := binding.Binding{Kind: []binding.Kind{binding.NA, binding.NA, binding.TA}[r.IntN(3)], Prefix: netip.PrefixFrom(netip.AddrFrom16(address), 128),
				DUID: duid, IAID: uint32(i), Preferred: uint32(r.IntN(200)), Valid: []uint32{200, 7200, 7200, 7200, binding.Infinity}[r.IntN(5)],
				LastTransaction: now - binding.Time(r.IntN(220_000)-10_000), Chain: through}
			if i%2 == 1 {
				prefix := [16]byte(ip("2001:db8:8000::"))
				binary.BigEndian.PutUint32(prefix[4:], 0x80000000|uint32(n)<<7|uint32(i))
				b.Kind, b.Prefix = binding.PD, netip.PrefixFrom(netip.AddrFrom16(prefix), 64)
			}
			changes = append(changes, binding.Change{Event: binding.Upsert, Binding: b})
			if r.IntN(15) == 0 {
				changes = append(changes, binding.Change{Event: binding.End, Reason: binding.Released, Binding: b})
			}
		}
		for i := range changes {
			errtest.Must(t, changes[i].Validate())
		}
		s.Apply(store.Batch{Index: uint64(n + 1), Clock: now, Source: "kea", Changes: changes})
	}
	return s
}

// TestRunSaysWhatNextSays: the short way and the long one give the same octets, whatever is asked and wherever a buffer ends.
func TestRunSaysWhatNextSays(t *testing.T) {
	slowtest.Skip(t)
	remote := cat(u32(9), []byte("port-1"))
	restricted := &leasequery.Requestor{Restricted: &leasequery.Restriction{RelayIDs: [][]byte{[]byte("relay-1")}}}
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 1))
		state := motley(t, r, 2000)
		e := leasequery.New(leasequery.Config{}, state)
		for name, tc := range map[string]struct {
			query []byte
			who   *leasequery.Requestor
			plain bool // whether Run has something to do
		}{
			"relay-id":         {relayQuery("::", "relay-1"), nil, true},
			"relay-id on link": {relayQuery("2001:db8:ffff::1", "relay-2"), nil, true},
			"remote-id":        {remoteQuery("::", remote), nil, true},
			"link":             {linkQuery("2001:db8:ffff::1"), nil, true},
			"base time":        {linkQuery("2001:db8:ffff::1", oro(optBaseTime)), nil, true},
			"relay data":       {linkQuery("2001:db8:ffff::1", oro(optRelayData)), nil, false},
			"options":          {linkQuery("2001:db8:ffff::1", oro(optFQDN)), nil, false},
			"restricted":       {linkQuery("2001:db8:ffff::1"), restricted, false},
			"span of time":     {linkQuery("2001:db8:ffff::1", opt(optStartTime, u32(nowBase-10))), nil, false},
			"client-id":        {clientQuery("::", "client\x00\x00\x00\x07"), nil, false},
		} {
			m, err := dhcpv6.ParseMessage(tc.query)
			errtest.Must(t, err)
			request := leasequery.Request{Message: m, Peer: relayAddr, Requestor: tc.who, Over: leasequery.TCP}
			want, _ := stream(t, e, request, 64<<10, false)
			for range 5 {
				full := 1 + r.IntN(10_000)
				if got, ran := stream(t, e, request, full, true); !bytes.Equal(got, want) || (ran > 200) != tc.plain {
					t.Errorf("%s, seed %d, buffers of %d octets: Run gave %d messages; the answer has %d octets, by Next alone %d",
						name, seed, full, ran, len(got), len(want))
				}
			}
		}
	}
}

// TestRunEndsAnywhere is TestRunSaysWhatNextSays for each size of the buffer that a message can end at.
func TestRunEndsAnywhere(t *testing.T) {
	e := leasequery.New(leasequery.Config{}, motley(t, rand.New(rand.NewPCG(9, 9)), 40))
	m, err := dhcpv6.ParseMessage(relayQuery("::", "relay-1"))
	errtest.Must(t, err)
	request := leasequery.Request{Message: m, Peer: relayAddr, Over: leasequery.TCP}
	want, _ := stream(t, e, request, 64<<10, false)
	for full := 1; full <= len(want)+1; full++ {
		if got, _ := stream(t, e, request, full, true); !bytes.Equal(got, want) {
			t.Fatalf("buffers of %d octets: %d octets by Run and not the same %d by Next", full, len(got), len(want))
		}
	}
}

// TestRunAnswersAnyQuestion is TestRunSaysWhatNextSays for what nobody thought of: small states, and requestors with any rights.
func TestRunAnswersAnyQuestion(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawScene(t)
		state := s.store(t)
		for range questions {
			s.drawQuestion(t)
			m, err := dhcpv6.ParseMessage(s.message())
			errtest.Must(t, err)
			e := leasequery.New(s.config, state)
			request := leasequery.Request{Message: m, Peer: relayAddr, Requestor: s.requestor, Over: leasequery.TCP}
			want, _ := stream(t, e, request, 64<<10, false)
			if got, _ := stream(t, e, request, 300, true); !bytes.Equal(got, want) {
				t.Fatalf("by Run\n%x, by Next\n%x", got, want)
			}
		}
	})
}
