package storetest

import (
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
)

// The number of a Generator's relays, the changes in a batch, and the time of the first batch.
const (
	BenchRelays = 1000
	BenchBatch  = 512
	BenchStart  = binding.Time(1_700_000_000_000)
)

// Generator makes the bindings of clients: an address and a /56 each, relayed with Interface-Id, Remote-Id and Relay-Id.
type Generator struct {
	Changes []binding.Change
	buf     []byte
	options []byte
}

// BenchRelayID returns the Relay-Id of a Generator's relay.
func BenchRelayID(relay int) []byte {
	return binary.BigEndian.AppendUint32([]byte{0, 3, 0, 1, 2, 0, 0, 0, 0, 0}, uint32(relay))
}

// Client appends the two bindings of a client to the batch; their slices hold until Reset.
func (g *Generator) Client(n int, now binding.Time) {
	relay := n % BenchRelays
	r := rand.New(rand.NewPCG(uint64(n), 7))
	from := len(g.buf)
	g.buf = append(g.buf, 0, 1, 0, 1)
	for range 6 + n%9 {
		g.buf = append(g.buf, byte(r.Uint32()))
	}
	duid := g.buf[from:len(g.buf):len(g.buf)]

	o := g.options[:0]
	o = strconv.AppendInt(append(o, 0, 18, 0, 11), int64(10_000_000_000+n), 10)
	o = append(o, 0, 37, 0, 20, 0, 0, 0, 9)
	o = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(o, uint64(n)), r.Uint64())
	id := BenchRelayID(relay)
	o = append(append(o, 0, 53, 0, byte(len(id))), id...)
	g.options = o
	var peer [16]byte
	peer[0], peer[1] = 0xfe, 0x80
	binary.BigEndian.PutUint64(peer[8:], r.Uint64())
	link := netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 0, 1, byte(relay >> 8), byte(relay), 15: 1})
	from = len(g.buf)
	g.buf = binding.AppendChain(g.buf, link, []binding.Level{{Link: link, Peer: netip.AddrFrom16(peer), Options: o}})
	chain := binding.Chain(g.buf[from:len(g.buf):len(g.buf)])

	address := [16]byte{0x20, 1, 0xd, 0xb8, 0, 1, byte(relay >> 8), byte(relay)}
	binary.BigEndian.PutUint64(address[8:], r.Uint64()|1<<63)
	prefix := [16]byte{0x20, 1, 0xd, 0xb9, byte(n >> 16), byte(n >> 8), byte(n)}
	from = len(g.buf)
	g.buf = strconv.AppendInt(g.buf, int64(relay), 10)
	name := g.buf[from:len(g.buf):len(g.buf)]
	b := binding.Binding{Kind: binding.NA, Prefix: netip.PrefixFrom(netip.AddrFrom16(address), 128), DUID: duid, IAID: uint32(n),
		Preferred: 3600, Valid: 7200, LastTransaction: now, Stamp: uint32(now / 1000), LinkName: name, Chain: chain}
	g.Changes = append(g.Changes, binding.Change{Event: binding.Upsert, Binding: b})
	b.Kind, b.Prefix = binding.PD, netip.PrefixFrom(netip.AddrFrom16(prefix), 56)
	g.Changes = append(g.Changes, binding.Change{Event: binding.Upsert, Binding: b})
}

// Reset begins a new batch.
func (g *Generator) Reset() {
	g.Changes, g.buf = g.Changes[:0], g.buf[:0]
}

// BenchLinks defines the links of a Generator's relays.
func BenchLinks(s *store.Store) {
	var changes []binding.Change
	for relay := range BenchRelays {
		n := strconv.Itoa(relay)
		p := netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 0, 1, byte(relay >> 8), byte(relay)}), 64)
		changes = append(changes, binding.Change{Event: binding.DefineLink, Link: &binding.Link{Label: n, Names: []string{n}, Prefixes: []netip.Prefix{p}}})
	}
	s.Apply(store.Batch{Index: 1, Clock: BenchStart, Source: "kea", Changes: changes})
}

// FillStore inserts the clients in random order and returns the time spent in Apply.
func FillStore(tb testing.TB, s *store.Store, bindings int) time.Duration {
	var g Generator
	var spent time.Duration
	clients := bindings / 2
	for i := range clients {
		g.Client(int(uint64(i)*1_000_000_007%uint64(clients)), BenchStart) // all, in an order without pattern, as long as it is no multiple
		if len(g.Changes) == BenchBatch || i == clients-1 {
			begin := CPU(tb)
			s.Apply(store.Batch{Index: uint64(i + 2), Clock: BenchStart, Source: "kea", Changes: g.Changes})
			spent += CPU(tb) - begin
			g.Reset()
		}
	}
	return spent
}

// CPU is the processor time that the process has used: the other clock would measure the machine's other work, too.
func CPU(tb testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		tb.Skip(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// Delegated is the n-th prefix of a client that has very many.
func Delegated(n int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, byte(n >> 16), byte(n >> 8), byte(n)}), 56)
}

// NewAtNewestLevel returns an empty store with the rules that clusters use.
func NewAtNewestLevel() *store.Store {
	s := store.New()
	s.SetLevel(level.Max)
	return s
}

// CrowdedClient is a store in which one client has that many addresses and prefixes without a relay.
func CrowdedClient(leases int) *store.Store {
	s := NewAtNewestLevel()
	for n := range leases {
		address := [16]byte{0x20, 1, 0xd, 0xb8}
		binary.BigEndian.PutUint32(address[12:], uint32(n))
		s.Apply(store.Batch{Index: Context(s).Index + 1, Clock: Context(s).Clock + 1, Source: "kea", Changes: []binding.Change{
			{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.NA, DUID: []byte("duid"), Prefix: netip.PrefixFrom(netip.AddrFrom16(address), 128), Valid: 7200}},
			{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD, DUID: []byte("duid"), Prefix: Delegated(n), Valid: 7200}},
		}})
	}
	return s
}

// ApplyClients applies the two bindings of some clients, as they are at a time.
func ApplyClients(s *store.Store, now binding.Time, change func(*binding.Change), clients ...int) {
	var g Generator
	for _, n := range clients {
		g.Client(n, now)
	}
	for i := range g.Changes {
		change(&g.Changes[i])
	}
	s.Apply(store.Batch{Index: Context(s).Index + 1, Clock: now, Source: "kea", Changes: g.Changes})
}

// AsIs changes nothing, for ApplyClients.
func AsIs(*binding.Change) {}

// Write lets clients come, renew and go.
func Write(s *store.Store, clients, rounds int) {
	r := rand.New(rand.NewPCG(8, 9))
	var g Generator
	for round := range rounds {
		now := BenchStart + binding.Time(round)*10_000
		for range 40 {
			g.Client(r.IntN(clients), now)
		}
		for i := range g.Changes {
			if r.IntN(4) == 0 {
				g.Changes[i].Event, g.Changes[i].Reason = binding.End, binding.Released
			}
		}
		s.Apply(store.Batch{Index: uint64(round + 2), Clock: now, Source: "kea", Changes: g.Changes})
		g.Reset()
		s.Maintain(uint64(round+2), now, 10)
	}
}
