package leasequery_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/rapidtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// TestSubscriptionOfExcerptsTellsTheSame: a subscription that leaves out ends of clients, whatever happened, and one that always reads them
// whole have the same messages, octet for octet, at each call.
func TestSubscriptionOfExcerptsTellsTheSame(t *testing.T) {
	slowtest.Skip(t)
	messages, left := 0, 0
	rapidtest.CheckUntil(t, func() bool { return messages > 0 && left > 0 }, func(t *rapid.T) {
		h, nodes, clock := drawWorld(t)
		n := nodes[0]
		news := func() {
			clock = drawEntry(t, h, clock)
			for i := range h.entries[len(h.entries)-1].changes { // chains that some bindings of a client have, and others not
				if c := &h.entries[len(h.entries)-1].changes[i]; c.Link == nil && rapid.IntRange(0, 5).Draw(t, "no chain") == 0 {
					c.Binding.Chain = nil
				}
			}
			n.follow(1)
		}
		n.follow(1)
		for range rapid.IntRange(0, 40).Draw(t, "entries before") {
			news()
		}
		w := drawWatched(t)
		var subs [2]*leasequery.Subscription
		from := nowBase + rapid.Uint32Range(0, 60).Draw(t, "start")
		for i, whole := range []int{rapid.IntRange(0, 2).Draw(t, "read whole"), math.MaxInt / 8} {
			subs[i] = n.subscribe(t, w.config, w.requestor, w.message(from))
			subs[i].ReadWhole(whole)
			defer subs[i].Close()
		}
		var out [2][]byte
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 9).Draw(t, "step") {
			case 0, 1:
				news()
			case 2:
				out = [2][]byte{}
			default:
				var more [2]bool
				var err [2]error
				before := len(out[0])
				for i, s := range subs {
					out[i], more[i], err[i] = s.Next(out[i])
				}
				if !bytes.Equal(out[0], out[1]) || more[0] != more[1] || err[0] != err[1] || subs[0].Waiting() != subs[1].Waiting() {
					n.show(t, w)
					t.Fatalf("%v: from excerpts\n%x (more %v, %v)\nfrom whole clients\n%x (more %v, %v)", w, out[0][before:], more[0], err[0], out[1][before:], more[1], err[1])
				}
				if !more[0] {
					return
				}
				if len(out[0]) > before {
					messages++
				}
				left += subs[0].LeftOut()
			}
		}
	})
	if messages == 0 || left == 0 {
		t.Errorf("%d messages, %d ends left out", messages, left)
	}
}

// wanderer is a node with a client that had so many addresses, one a second, and has the last; with each come so many other clients. news
// gives it one more.
func wanderer(addresses, others int) (n *node, news func()) {
	h := &history{window: 1000 * time.Hour}
	n = h.node(100)
	h.add(now, "kea", define("one", []string{"2001:db8::/32"}, "2001:db8:ffff::1"))
	address := func(net string, i int) string {
		a := [16]byte(ip(net))
		binary.BigEndian.PutUint32(a[12:], uint32(i))
		return netip.AddrFrom16(a).String() + "/128"
	}
	i := 0
	news = func() {
		at := now + binding.Time(i)*1000
		changes := []binding.Change{upsert("wanderer", binding.NA, address("2001:db8:1::", i), at, behind(relayA), lasting(1<<30, 1<<30))}
		if i > 0 {
			changes = append(changes, end(binding.Released, "wanderer", binding.NA, address("2001:db8:1::", i-1), at))
		}
		for o := range others {
			changes = append(changes, upsert(fmt.Sprint("other", i*others+o), binding.NA, address("2001:db8:2::", i*others+o), at, behind(relayA), lasting(1<<30, 1<<30)))
		}
		h.add(at, "kea", changes...)
		n.follow(len(h.entries))
		i++
	}
	for range addresses {
		news()
	}
	return n, news
}

// spent is the processor time of this process so far.
func spent(b *testing.B) time.Duration {
	var u syscall.Rusage
	errtest.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// readAll reads all there is, in writes of 8 KiB as a connection makes them, and tells how many messages that was.
func readAll(b *testing.B, s *leasequery.Subscription, buf []byte) (messages int) {
	for out := buf; ; {
		before := len(out)
		var err error
		if out, _, err = s.Next(out); err != nil {
			b.Fatal(err)
		}
		if len(out) > before {
			messages++
		} else if s.Waiting() {
			return messages
		}
		if len(out) > 8<<10 {
			out = out[:0]
		}
	}
}

// BenchmarkSubscriptionManyAddresses is what a message costs when a client has had many addresses, alone and among others: catching up with
// all of its changes, and following when it gets one more. It is processor time.
func BenchmarkSubscriptionManyAddresses(b *testing.B) {
	buf := make([]byte, 0, 128<<10)
	for _, others := range []int{0, 20} {
		for _, addresses := range []int{1000, 4000, 16_000} {
			b.Run(fmt.Sprintf("%d addresses, %d others each", addresses, others), func(b *testing.B) {
				n, news := wanderer(addresses, others)
				begin, messages := spent(b), 0
				for b.Loop() {
					s := n.subscribe(b, leasequery.Config{}, nil, active(oro(optRelayData), start(0)))
					messages += readAll(b, s, buf)
					s.Close()
				}
				b.ReportMetric(float64((spent(b)-begin).Nanoseconds())/float64(messages), "cpu-ns/message")
				s := n.subscribe(b, leasequery.Config{}, nil, active(oro(optRelayData)))
				defer s.Close()
				begin, messages = 0, 0
				for i := range 520 {
					if news(); i < 20 { // it has to read the client once
						readAll(b, s, buf)
						continue
					}
					before := spent(b)
					messages += readAll(b, s, buf)
					begin += spent(b) - before
				}
				b.ReportMetric(float64(begin.Nanoseconds())/float64(messages), "cpu-ns/message-following")
			})
		}
	}
}
