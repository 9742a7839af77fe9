package store_test

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/test/rapidtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestPlainClientsAreThoseOfNext: a walk that AppendPlain and Next share comes to the same clients as one of Next alone, also where places
// and relay-ids have the same hashes.
func TestPlainClientsAreThoseOfNext(t *testing.T) {
	slowtest.Skip(t)
	plain := 0
	rapidtest.CheckUntil(t, func() bool { return plain > 0 }, func(t *rapid.T) {
		s := store.NewWithHasher(record.Hasher{Values: rapid.SampledFrom([]uint32{0, 2}).Draw(t, "hashes")})
		clock := binding.Time(1_000_000)
		for n := range uint64(rapid.IntRange(1, 30).Draw(t, "entries")) {
			clock += 500
			s.Apply(store.Batch{Index: n + 1, Clock: clock, Source: "kea", Changes: []binding.Change{storetest.DrawChange(t, clock)}})
		}
		v := s.View()
		defer v.Release()
		for _, q := range []binding.Query{{}, {By: binding.ByRelayID, Value: []byte(storetest.WorldIDs[0])}, {By: binding.ByRemoteID, Value: []byte(storetest.WorldIDs[1])},
			{By: binding.ByLinkAddress, Links: []binding.LinkID{1, 3}}, {By: binding.ByRelayID, Value: []byte(storetest.WorldIDs[0]), Links: []binding.LinkID{2}}} {
			var want []string
			var client binding.Client
			for c := v.Walk(q); c.Next(&client); {
				want = append(want, string(client.DUID))
			}
			head, buffer := []byte("head"), make([]byte, 0, 4*store.PlainRoom)
			for c := v.Walk(q); ; {
				b, clients, bindings := c.AppendPlain(buffer, rapid.IntRange(0, 500).Draw(t, "stop"), head, clock)
				plain += clients
				for ; len(b) > 0; clients-- {
					n := 2 + int(binary.BigEndian.Uint16(b))
					duid := b[2+len(head)+8:][:binary.BigEndian.Uint16(b[2+len(head)+6:])]
					if len(want) == 0 || want[0] != string(duid) {
						t.Fatalf("%+v: AppendPlain tells of %q, want %q", q, duid, want)
					}
					want, b = want[1:], b[n:]
				}
				if clients != 0 || bindings < 0 {
					t.Fatalf("%d messages fewer than it said", clients)
				}
				if !c.Next(&client) {
					break
				}
				if len(want) == 0 || want[0] != string(client.DUID) {
					t.Fatalf("%+v: Next tells of %q, want %q", q, client.DUID, want)
				}
				want = want[1:]
			}
			if len(want) > 0 {
				t.Fatalf("%+v: %q are missing", q, want)
			}
		}
	})
	if plain == 0 {
		t.Error("nobody was plain")
	}
}

// TestPrefixOfEveryLength writes OPTION_IAPREFIX (RFC 8415 21.22). Nothing of the octets in front of the prefix may get into it.
func TestPrefixOfEveryLength(t *testing.T) {
	for bits := range uint8(129) {
		prefix := netip.PrefixFrom(netip.MustParseAddr("a1a3:a5a7:a9ab:adaf:b1b3:b5b7:b9bb:bdbf"), int(bits)).Masked().Addr().AsSlice()
		entry := append(bytes.Repeat([]byte{0xff}, record.EntryHead), prefix[:record.AddressOctets(bits)]...)
		var got [store.PrefixOption]byte
		store.PutPrefix(&got, (*[16]byte)(entry[len(entry)-16:]), bits, 1<<32|2)
		if want := append([]byte{0, 26, 0, 25, 0, 0, 0, 1, 0, 0, 0, 2, bits}, prefix...); !bytes.Equal(got[:], want) {
			t.Errorf("length %d: %x, want %x", bits, got, want)
		}
	}
}
