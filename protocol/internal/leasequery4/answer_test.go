package leasequery4_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/internal/leasequery4"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

func request(t testing.TB, query []byte) leasequery4.Request {
	var m dhcpv4.Message
	errtest.Must(t, m.Parse(query))
	return leasequery4.Request{Message: &m, Server: netip.MustParseAddr("127.0.0.67"), Requestor: &anybody}
}

func begin(t testing.TB, w *world, query message) *leasequery4.Answer {
	a, err := leasequery4.Begin(t.Context(), leasequery.New(leasequery.Config{}, w), request(t, query.octets()))
	errtest.Must(t, err)
	t.Cleanup(a.Close)
	return a
}

func TestMessagesAllocateNothing(t *testing.T) {
	w := huge(t).put("kea", crowd(1000)...)
	batch, out := leasequery4.NewBatch(leasequery.New(leasequery.Config{}, w)), make([]byte, 0, 64<<10)
	errtest.Must(t, batch.Prove(t.Context(), nil, time.Second))
	errtest.Must(t, batch.Open(t.Context()))
	defer batch.Close()
	for _, q := range []message{byAddress("198.51.100.9"), byAddress("198.51.100.8"), byAddress("192.0.2.1"), byMAC(1), {htype: 6, chaddr: mac(9)}, byClientID("anna"), byRemoteID("crowd")} {
		r := request(t, q.octets())
		if n := testing.AllocsPerRun(20, func() { out, _ = batch.Answer(out[:0], r) }); n > 0 || len(out) == 0 {
			t.Errorf("%+v: %v allocations for %d octets", q, n, len(out))
		}
	}
	a := begin(t, w, forAll.with(opt(55, []byte{152, 153, 156})))
	for _, about := range []string{"leases", "free addresses"} {
		if n := testing.AllocsPerRun(20, func() { out, _ = a.Run(out[:0], 32<<10) }); n > 0 || len(out) < 32<<10 {
			t.Errorf("%s: %v allocations for %d octets", about, n, len(out))
		}
		a.Run(nil, 2<<20)
	}
}

// Whatever is asked, an answer can be read, fits, and never denies a lease.
func FuzzAnswers(f *testing.F) {
	for _, q := range []message{byAddress("198.51.100.9"), byMAC(1), byClientID("anna"), byRemoteID("line-1"), byRelayID("cmts"), forAll.with(opt(154, u32(1)), opt(55, []byte{152, 156}))} {
		f.Add(q.octets())
	}
	engine := leasequery.New(leasequery.Config{}, town(f))
	f.Fuzz(func(t *testing.T, query []byte) {
		var m dhcpv4.Message
		if m.Parse(query) != nil {
			return
		}
		r, n, batch := request(t, query), &node{t: t}, leasequery4.NewBatch(engine)
		check := func(b []byte) {
			if got := n.short(b); len(b) > 1472 || got == "unassigned 198.51.100.9" || got == "unknown 198.51.100.9" || string(b[4:8]) != string(query[4:8]) {
				t.Errorf("%s, in %d octets", got, len(b))
			}
		}
		errtest.Must(t, batch.Open(t.Context()))
		defer batch.Close()
		if b, _ := batch.Answer(nil, r); len(b) > 0 {
			check(b)
		}
		leasequery4.Describe(&m)
		a, err := leasequery4.Begin(t.Context(), engine, r)
		errtest.Must(t, err)
		defer a.Close()
		for more := true; more; {
			var b []byte
			b, more, err = a.Next(nil)
			errtest.Must(t, err)
			check(b)
		}
	})
}

func BenchmarkByAddress(b *testing.B) {
	batch, out := leasequery4.NewBatch(leasequery.New(leasequery.Config{}, town(b))), make([]byte, 0, 1500)
	errtest.Must(b, batch.Open(b.Context()))
	defer batch.Close()
	query := byAddress("198.51.100.9").octets()
	r := request(b, query)
	for b.Loop() {
		errtest.Must(b, r.Message.Parse(query))
		out, _ = batch.Answer(out[:0], r)
	}
}
