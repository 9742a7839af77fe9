package leasequery4_test

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
)

func (n *node) bulkExactly(query message, answers ...message) {
	n.t.Helper()
	var want [][]byte
	for _, m := range answers {
		m.op = 2
		want = append(want, m.octets())
	}
	if got := n.bulk(query); !bytes.Equal(cat(got...), cat(want...)) {
		n.t.Errorf("answer\n%x, want\n%x", got, want)
	}
}

func TestRFC6926Messages(t *testing.T) {
	w := town(t)
	n := serve(w, anybody)
	lease, stored := message{kind: 13, ciaddr: "198.51.100.10", htype: 1, chaddr: mac(2), options: serverID}, opt(82, info("line-1", "bng-1"))
	w.pass(10 * time.Second)
	n.bulkExactly(byMAC(2), lease.with(opt(51, u32(3390)), opt(91, u32(210)), stored), message{kind: 15})
	base := opt(152, u32(uint32(start/1000))) // of the view, which is 10 s old
	n.bulkExactly(byMAC(2).with(opt(55, []byte{152, 153, 156, 157, 92})),
		lease.with(opt(51, u32(3400)), opt(91, u32(200)), base, opt(153, u32(200)), opt(156, []byte{2}), stored), message{kind: 15, options: base})
	n.bulkExactly(byMAC(9), message{kind: 15, options: serverID})
	n.until("the answers are counted", func() bool {
		return n.counted(bulk.MetricQueriesIPv4, "mac") == 3 && n.counted(bulk.MetricLeasesIPv4, "mac") == 2
	})
}

func TestRFC6926Keys(t *testing.T) {
	n := serve(town(t), anybody)
	n.lists(byMAC(1), "active 198.51.100.9", "active 203.0.113.9", "done")
	n.lists(message{htype: 6, chaddr: mac(2)}, "active 198.51.100.10", "done")
	n.lists(byClientID("anna"), "active 198.51.100.9", "active 203.0.113.9", "done")
	n.lists(byRemoteID("line-1"), "active 198.51.100.9", "active 198.51.100.10", "done")
	n.lists(byRelayID("cmts"), "active 203.0.113.9", "done")
	n.lists(byRelayID("line-1"), "done")
	n.lists(byRelayID("cmts").with(opt(221, []byte{254})), "active 203.0.113.9", "done")
}

func TestRFC6926AllAddresses(t *testing.T) {
	w := town(t).put("kea", ended(ben, binding.Released, start), ended(annaCable, binding.Declined, start))
	w.state("away", false, subnet("192.0.2.0/24", "192.0.2.8/30"), grant("192.0.2.9", 1, binding.Lease4{HardwareAddress: mac(4)}))
	n := serve(w, anybody)
	all := forAll.with(opt(55, []byte{156}))
	// The source "away" is in doubt, so its free addresses are not listed.
	others := []string{"active 192.0.2.9 2", "unassigned 198.51.100.8 1", "unassigned 198.51.100.10 4", "unassigned 198.51.100.11 1", "unassigned 203.0.113.8 1", "unassigned 203.0.113.9 5", "done 2"}
	n.lists(all, append(others, "active 198.51.100.9 2", "active 198.51.100.200 2")...)
	w.pass(3550 * time.Second)
	n.lists(all, append(others, "unassigned 198.51.100.9 3")...)
}

func TestRFC6926Refusals(t *testing.T) {
	w := town(t)
	n := serve(w, anybody)
	n.bulkExactly(byAddress("198.51.100.9"), message{kind: 15}.with(serverID, opt(151, []byte("\x03ciaddr, yiaddr and siaddr must be zero; a query by address needs UDP"))))
	conn := n.dial("127.0.0.1")
	yiaddr, siaddr := forAll.frame(), forAll.frame()
	yiaddr[2+19], siaddr[2+23] = 1, 1
	for want, all := range map[string][][]byte{
		"done 3": {yiaddr, siaddr, byClientID("").frame(), byRelayID("").frame(), forAll.with(opt(82, []byte{2})).frame(), forAll.with(opt(154, []byte{1})).frame(),
			forAll.with(opt(154, u32(1)), opt(154, u32(1))).frame(), forAll.with(opt(154, u32(2)), opt(155, u32(1))).frame()},
		"done 4": {byMAC(1).with(opt(61, []byte("anna"))).frame(), forAll.with(opt(82, info("line-1", "bng-1"))).frame()},
	} {
		for _, frame := range all { // on one connection, which goes on; also after messages that get no answer
			n.write(conn, []byte{0, 5, 1, 2, 3, 4, 5}, message{kind: 10, ciaddr: "198.51.100.9"}.frame(), message{op: 2}.frame(), frame)
			if got := n.short(n.read(conn)); got != want {
				t.Errorf("%x: %s, want %s", frame[242:], got, want)
			}
		}
	}
	if framing, types := n.counted(bulk.MetricDiscarded, "option-framing"), n.counted(bulk.MetricDiscarded, "message-type"); framing != 10 || types != 20 {
		t.Errorf("%d malformed messages and %d of other types were counted", framing, types)
	}
	w.cutOff.Store(true)
	for from, want := range map[string]string{"127.0.0.99": "done 4", "127.0.0.1": "done 2"} {
		conn := n.dial(from)
		n.write(conn, byMAC(1).frame())
		got := n.short(n.read(conn))
		if _, err := conn.Read(make([]byte, 1)); got != want || !errors.Is(err, io.EOF) {
			t.Errorf("from %s: %s, and then %v; want %s and the end", from, got, err, want)
		}
	}
	n.remembers(querylog.Refused, "not in the server's configuration")
}

func TestRFC6926NotCompleteBeforeAFullStatement(t *testing.T) {
	n := serve(newWorld(t).put("kea", subnet("198.51.100.0/24", "198.51.100.8/30"), anna), anybody)
	n.lists(forAll, "active 198.51.100.9", "done 2")
	n.lists(byMAC(9), "done 2")
}

func TestRFC6926Times(t *testing.T) {
	w := town(t)
	w.BeginHistory(start)
	n, second := serve(w, anybody), uint32(start/1000)
	w.pass(10 * time.Second)
	w.put("kea", ended(ben, binding.Released, w.Now()))
	w.pass(10 * time.Second)
	w.put("kea", grant("198.51.100.9", -20, binding.Lease4{HardwareAddress: mac(1)}))
	from, to := func(s uint32) []byte { return opt(154, u32(second+s)) }, func(s uint32) []byte { return opt(155, u32(second+s)) }
	n.lists(forAll.with(from(10)), "unassigned 198.51.100.10", "active 198.51.100.9", "done")
	n.lists(forAll.with(from(11)), "active 198.51.100.9", "done")
	n.lists(forAll.with(from(10), to(10)), "unassigned 198.51.100.10", "done")
	n.lists(forAll.with(from(21)), "done")
	n.lists(byMAC(1).with(to(19)), "active 203.0.113.9", "done")
	// Anna's lease on the cable was given 50 s before the cluster stored it.
	n.lists(byMAC(1).with(opt(154, u32(second-60)), opt(155, u32(second-40))), "active 203.0.113.9", "done")
	conn := n.dial("127.0.0.1")
	n.write(conn, forAll.with(from(10), to(10), opt(55, []byte{91})).frame())
	if got := n.decode(n.read(conn)).Options[91]; !bytes.Equal(got, u32(10)) {
		t.Errorf("option 91 of an address that was released 10 s ago: %v", got)
	}
	// Before the history, any free address may have had a lease.
	n.lists(forAll.with(opt(154, u32(1)), to(9)), "active 203.0.113.9", "active 198.51.100.200", "unassigned 198.51.100.8", "unassigned 198.51.100.11", "unassigned 203.0.113.8", "done")
}

// huge has a pool of 16 million addresses. Its answer for all is 4 GB, so it runs until the test ends it.
func huge(t *testing.T) *world { return town(t).put("kea", subnet("10.0.0.0/8", "10.0.0.0/8")) }

func TestRFC6926SeveralQueriesAtOnce(t *testing.T) {
	n := serve(huge(t), anybody)
	conn := n.dial("127.0.0.1")
	in, long, short := bufio.NewReader(conn), forAll, byMAC(2)
	long.xid, short.xid = 0x01000007, 0x02000007 // they differ only in the octet that DHCPv6 does not have
	n.write(conn, long.frame(), short.frame())
	for messages := 0; messages < 2; {
		if b := n.read(in); b[4] == 2 {
			messages++
		}
	}
	n.reconfigure(leasequery.Requestor{Prefixes: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/32")}})
	if rest := n.readAnswer(in); n.short(rest[len(rest)-1]) != "done 2" {
		t.Errorf("the answer to a requestor that was removed ends with %s", n.short(rest[len(rest)-1]))
	}
}

func TestRFC6926ConnectionsAreLimited(t *testing.T) {
	n := serve(huge(t), anybody)
	for range bulk.DefaultMaxConnections {
		conn := n.dial("127.0.0.1")
		n.write(conn, forAll.frame())
		n.read(conn)
	}
	if _, err := n.dial("127.0.0.2").Read(make([]byte, 1)); !errors.Is(err, io.EOF) || n.counted(bulk.MetricRefused, "limit") != 1 {
		t.Errorf("one more connection: %v", err)
	}
}

// A requestor reads an answer an hour after it began. Meanwhile one lease was renewed, one has run out, and a free address was leased.
func TestRFC6926LateMessagesAreStillTrue(t *testing.T) {
	for _, cutOff := range []bool{false, true} {
		w := town(t)
		a := begin(t, w, forAll)
		w.pass(3550 * time.Second)
		w.put("kea", grant("198.51.100.9", -3000, binding.Lease4{HardwareAddress: mac(1)}), grant("198.51.100.8", -3000, binding.Lease4{HardwareAddress: mac(8)}))
		w.cutOff.Store(cutOff)
		a.ReadClock()
		got, n := map[string]bool{}, &node{t: t}
		for more := true; more; {
			var b []byte
			b, more, _ = a.Next(nil)
			got[n.short(b)] = true
		}
		want := "active 198.51.100.9,unassigned 198.51.100.10,unassigned 198.51.100.11,unassigned 203.0.113.8,unassigned 203.0.113.9,done"
		if cutOff {
			want = "done 2"
		}
		for m := range strings.SplitSeq(want, ",") {
			if !got[m] || len(got) != strings.Count(want, ",")+1 {
				t.Errorf("cut off %t: %v, want %s", cutOff, got, want)
			}
		}
	}
}
