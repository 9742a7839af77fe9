package leasequery4_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/udp"
)

var anybody leasequery.Requestor

func TestRFC4388Active(t *testing.T) {
	w := town(t)
	n := serve(w, anybody)
	answer := message{kind: 13, ciaddr: "198.51.100.9", htype: 1, chaddr: mac(1)}.with(serverID, opt(51, u32(3500)), opt(91, u32(100)), opt(61, []byte("anna")))
	stored := opt(82, info("line-1", "bng-1"))
	n.exactly(byAddress("198.51.100.9"), answer.with(stored))
	n.exactly(byAddress("198.51.100.9").with(opt(55, []byte{82, 60, 58, 59, 1, 12, 152})), answer.with(opt(12, []byte("tv")), opt(60, []byte("docsis")), stored))
	n.exactly(byAddress("198.51.100.9").with(opt(54, ip("192.0.2.99")), opt(82, opt(2, []byte("its own")))), answer.with(stored))

	forever := grant("198.51.100.11", 5, binding.Lease4{ClientID: []byte("no chaddr"), RelayAgentInfo: cat(opt(1, make([]byte, 250)), opt(2, make([]byte, 50)))})
	forever.Binding.Valid = binding.Infinity
	w.put("kea", forever)
	long := cat(opt(1, make([]byte, 250)), opt(2, make([]byte, 50)))
	n.exactly(byClientID("no chaddr"), message{kind: 13, ciaddr: "198.51.100.11"}.with(serverID, opt(51, u32(1<<32-1)), opt(91, u32(5)), opt(61, []byte("no chaddr")),
		opt(82, long[:255]), opt(82, long[255:])))
	if got := n.counted(udp.MetricAnswersIPv4, "active"); got != 4 {
		t.Errorf("%d answers were counted, want 4", got)
	}
}

func TestRFC4388Keys(t *testing.T) {
	n := serve(town(t), anybody)
	n.says(byMAC(2), "active 198.51.100.10")
	n.says(byMAC(1), "active 203.0.113.9 +203.0.113.9 +198.51.100.9")
	n.says(byClientID("anna"), "active 203.0.113.9 +203.0.113.9 +198.51.100.9")
	n.says(byClientID("an").with(opt(61, []byte("na"))), "active 203.0.113.9 +203.0.113.9 +198.51.100.9")
	n.says(byClientID("ann"), "unknown")
	n.says(message{htype: 6, chaddr: mac(2)}, "active 198.51.100.10")
	n.says(message{ciaddr: "198.51.100.200", htype: 1, chaddr: make([]byte, 6)}, "active 198.51.100.200")
	n.says(message{ciaddr: "198.51.100.200", htype: 1, chaddr: mac(2), options: opt(61, []byte("anna"))}, "active 198.51.100.200")
	n.says(byMAC(2).with(opt(61, []byte("nobody"))), "unknown")
	n.silent(n.relay, message{htype: 1, chaddr: make([]byte, 6)}.octets(), "malformed-query")
}

func TestRFC4388NoLease(t *testing.T) {
	w := town(t)
	n := serve(w, anybody)
	asking := opt(55, []byte{51, 82, 91})
	n.exactly(byAddress("198.51.100.8").with(asking), message{kind: 11, ciaddr: "198.51.100.8", options: serverID})
	n.exactly(byAddress("198.51.100.77").with(asking), message{kind: 12, ciaddr: "198.51.100.77", options: serverID})
	n.exactly(byMAC(9).with(asking), message{kind: 12, htype: 1, chaddr: mac(9), options: serverID})
	for _, a := range []string{"192.0.2.1", "255.255.255.255", "224.0.0.1"} {
		n.says(byAddress(a), "unknown "+a)
	}
	moved := grant("198.51.100.9", 1, binding.Lease4{HardwareAddress: mac(1), RelayAgentInfo: info("line-2", "bng-1")})
	w.put("kea", ended(ben, binding.Released, start), moved)
	n.says(byAddress("198.51.100.10"), "unassigned 198.51.100.10")
	n.says(byMAC(2), "unknown")
	n.says(byAddress("198.51.100.9"), "active 198.51.100.9")
	n.says(byRemoteID("line-1"), "unknown")
	w.pass(3598 * time.Second)
	n.says(byAddress("198.51.100.9"), "active 198.51.100.9")
	w.pass(time.Second)
	n.says(byAddress("198.51.100.9"), "unassigned 198.51.100.9")
}

func TestRFC4388SilenceInDoubt(t *testing.T) {
	w := newWorld(t).put("kea", subnet("198.51.100.0/24", "198.51.100.8/30"), anna)
	n := serve(w, anybody)
	n.says(byAddress("198.51.100.9"), "active 198.51.100.9")
	for _, q := range []message{byAddress("198.51.100.8"), byAddress("192.0.2.1"), byMAC(9), {htype: 6, chaddr: mac(9)}, byClientID("x"), byRemoteID("x")} {
		n.silent(n.relay, q.octets(), "in-doubt")
	}
	w.state("kea", false, subnet("198.51.100.0/24", "198.51.100.8/30"), anna)
	n.silent(n.relay, byAddress("198.51.100.8").octets(), "in-doubt")
	n.silent(n.relay, byMAC(9).octets(), "in-doubt")
	w.pass(time.Hour) // Anna may have renewed
	for _, q := range []message{byAddress("198.51.100.9"), byMAC(1), {htype: 6, chaddr: mac(1)}, byClientID("anna"), byRemoteID("line-1")} {
		n.silent(n.relay, q.octets(), "in-doubt")
	}
	w.state("kea", true, subnet("198.51.100.0/24", "198.51.100.8/30"))
	n.says(byAddress("198.51.100.9"), "unassigned 198.51.100.9")
	n.says(byMAC(1), "unknown")
	w.cutOff.Store(true)
	n.silent(n.relay, byAddress("198.51.100.9").octets(), "not-up-to-date")
	n.remembers(querylog.Unanswered, `source "kea" is in doubt`)
}

// remembers waits until the log of queries has an outcome.
func (n *node) remembers(end querylog.End, reason string) {
	n.t.Helper()
	n.until("the log of queries has "+reason, func() bool {
		return slices.ContainsFunc(n.queries.Records(false), func(r querylog.Record) bool {
			return slices.ContainsFunc(r.Outcomes, func(o querylog.Outcome) bool { return o.IPv4 && o.End == end && strings.Contains(o.Reason, reason) })
		})
	})
}

func TestRFC4388AnswerGoesToGiaddr(t *testing.T) {
	n := serve(town(t), anybody)
	elsewhere, query := listen(t, "127.0.0.2:0"), byAddress("198.51.100.9")
	n.send(elsewhere, query.octets())
	n.receive(n.relay)
	query.giaddr = "127.0.0.2"
	n.send(elsewhere, query.with(opt(82, opt(19))).octets())
	n.receive(elsewhere)
	for giaddr, reason := range map[string]string{"0.0.0.0": "no-giaddr", "127.0.0.17": "foreign-giaddr", "127.0.0.99": "foreign-giaddr"} {
		query.giaddr = giaddr
		n.silent(n.relay, query.octets(), reason)
		n.remembers(querylog.Refused, "giaddr")
	}
	n.silent(listen(t, "127.0.0.99:0"), byAddress("198.51.100.9").octets(), "stranger")
	n.remembers(querylog.Refused, "not in the server's configuration")
	n.says(byAddress("198.51.100.10"), "active 198.51.100.10")
}

func TestRFC4388AnswerComesFromTheAddressAsked(t *testing.T) {
	n := serve(town(t), anybody)
	all, err := udp.ListenIPv4(t.Context(), netip.MustParseAddrPort("0.0.0.0:0"))
	errtest.Must(t, err)
	run(t, func(ctx context.Context) error {
		return udp.NewIPv4(udp.Config{}, n.engine, policyOf(t, anybody), nil, nil).Run(ctx, all)
	})
	for _, a := range []string{"127.0.0.5", "127.0.0.6"} {
		n.overUDP = netip.AddrPortFrom(netip.MustParseAddr(a), addressOf(all).Port())
		if id := n.decode(n.ask(byMAC(2).with(opt(82, opt(19))))).ServerIdentifier(); id.String() != a {
			t.Errorf("asked %s, and option 54 has %v", a, id)
		}
	}
}

func TestRFC4388OtherMessagesAreDropped(t *testing.T) {
	n := serve(town(t), anybody)
	good := byAddress("198.51.100.9").octets()
	for reason, all := range map[string][][]byte{
		"message-type":    {message{kind: 1, chaddr: mac(1)}.octets(), message{kind: 14}.octets(), message{op: 2, ciaddr: "198.51.100.9"}.octets(), message{op: 2, kind: 13}.octets()},
		"option-framing":  {{}, good[:239], good[:242], make([]byte, 300), message{options: []byte{61, 9}}.octets()},
		"malformed-query": {byMAC(1).with(opt(82, []byte{2, 9})).octets()},
		"draft-version":   {message{kind: 13, ciaddr: "198.51.100.9"}.octets()},
	} {
		for _, b := range all {
			n.silent(n.relay, b, reason)
		}
	}
	n.says(byMAC(2).with(opt(221, []byte{255})), "active 198.51.100.10") // now the log of queries has all of them
	n.silent(n.relay, message{kind: 13, ciaddr: "198.51.100.9"}.octets(), "draft-version")
	n.remembers(querylog.Refused, "cable source-verify leasequery version rfc-4388")
}

func TestRFC6148RemoteID(t *testing.T) {
	n := serve(town(t), anybody)
	n.says(byRemoteID("line-1"), "active 198.51.100.9 +198.51.100.9 +198.51.100.10")
	n.says(byRemoteID("modem-1"), "active 203.0.113.9") // not the other lease of that client
	n.exactly(byRemoteID("line"), message{kind: 12}.with(serverID, byRemoteID("line").options))
	n.says(byMAC(3).with(byRemoteID("line-1").options), "active 198.51.100.200")
	n.exactly(byMAC(9).with(byRemoteID("line-1").options), message{kind: 12, htype: 1, chaddr: mac(9), options: serverID})
}

// crowd returns leases behind one line, the newest first, with the longest options.
func crowd(leases int) (all []binding.Change) {
	long := bytes.Repeat([]byte("x"), 255)
	for i := range leases {
		all = append(all, grant(fmt.Sprintf("10.0.%d.%d", i/250, i%250+1), i, binding.Lease4{HardwareAddress: cat([]byte{2, 0}, u32(uint32(i))),
			ClientID: long, HostName: long, VendorClass: long, RelayAgentInfo: cat(opt(2, []byte("crowd")), opt(1, long), opt(9, long[:244]))}))
	}
	return all
}

func TestRFC6148ManyAddresses(t *testing.T) {
	n := serve(town(t).put("kea", crowd(1000)...), anybody)
	b := n.ask(byRemoteID("crowd").with(opt(55, []byte{12, 60})))
	m := n.decode(b)
	if len(b) > 1472 || len(b) <= 1468 || len(m.Options[82]) != 510 || len(m.Options[92]) <= 255 {
		t.Errorf("%d octets, of which option 82 has %d and option 92 %d", len(b), len(m.Options[82]), len(m.Options[92]))
	}
	for i := 0; i < len(m.Options[92])/4; i++ {
		if a := net.IP(m.Options[92][4*i:][:4]); a.String() != fmt.Sprint("10.0.0.", i+1) {
			t.Fatalf("address %d of option 92 is %v: not the newest first", i, a)
		}
	}
	if b := n.ask(byAddress("10.0.0.1").with(opt(55, []byte{12, 60}))); len(b) > 1472 || len(n.decode(b).Options[12]) != 255 {
		t.Errorf("with the longest options: %d octets", len(b))
	}
	if b := n.ask(byRemoteID("crowd").with(opt(57, []byte{4, 176}))); len(b) > 1200-28 {
		t.Errorf("%d octets, but the requestor takes packets of 1,200", len(b))
	}
	if b := n.ask(byRemoteID("crowd").with(opt(57, []byte{2, 64}))); len(b) > 576-28 {
		t.Errorf("%d octets, but the requestor takes packets of 576", len(b))
	}
	if b := n.ask(byRemoteID("crowd").with(opt(57, []byte{3, 132}))); len(b) > 900-28 || len(n.decode(b).Options[82]) != 510 {
		t.Errorf("%d octets for packets of 900: the client-id must give way to option 82", len(b))
	}
}

func TestRFC4388Policy(t *testing.T) {
	n := serve(town(t), anybody)
	n.reconfigure(leasequery.Requestor{SensitiveIPv4: []uint8{12, 61, 82, 92, 53, 54}})
	n.exactly(byMAC(1).with(opt(55, []byte{12, 61, 82, 92})), message{kind: 13, ciaddr: "203.0.113.9", htype: 1, chaddr: mac(1)}.with(serverID, opt(51, u32(3550)), opt(91, u32(50))))

	n.reconfigure(leasequery.Requestor{QueryTypes: []dhcpv6.QueryType{leasequery.QueryByMAC}})
	n.says(byMAC(2), "active 198.51.100.10")
	n.silent(n.relay, byAddress("198.51.100.10").octets(), "not-allowed")
	n.lists(byMAC(2), "active 198.51.100.10", "done")
	n.lists(forAll, "done 4")

	n.reconfigure(leasequery.Requestor{Restricted: &leasequery.Restriction{Links: []netip.Prefix{netip.MustParsePrefix("198.51.0.0/16")}}})
	n.says(byMAC(1), "active 198.51.100.9")
	n.says(byAddress("198.51.100.8"), "unassigned 198.51.100.8")
	n.says(byAddress("203.0.113.8"), "unknown 203.0.113.8")
	n.says(byAddress("203.0.113.9"), "unknown 203.0.113.9")
	n.lists(forAll, "active 198.51.100.9", "active 198.51.100.10", "active 198.51.100.200", "unassigned 198.51.100.8", "unassigned 198.51.100.11", "done")

	n.reconfigure(leasequery.Requestor{Restricted: &leasequery.Restriction{RelayIDs: [][]byte{[]byte("cmts")}}})
	n.says(byClientID("anna"), "active 203.0.113.9")
	n.says(byRemoteID("line-1"), "unknown")
	n.says(byAddress("203.0.113.8"), "unknown 203.0.113.8")
	n.lists(forAll, "active 203.0.113.9", "done")

	for _, blind := range []leasequery.Restriction{{}, {Addresses: []netip.Addr{netip.MustParseAddr("127.0.0.1")}}, {Links: []netip.Prefix{netip.MustParsePrefix("::/0")}}} {
		n.reconfigure(leasequery.Requestor{Restricted: &blind})
		n.silent(n.relay, byAddress("198.51.100.9").octets(), "not-allowed")
		n.lists(byMAC(1), "done 4")
	}
	n.remembers(querylog.Refused, "it can match no IPv4 lease")

	n.reconfigure(leasequery.Requestor{Rate: 1e-6, Burst: 1})
	n.says(byMAC(2), "active 198.51.100.10")
	n.silent(n.relay, byMAC(2).octets(), "rate")
}

func TestRFC4388PortIsNeverShared(t *testing.T) {
	sharing := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error { // as DHCP servers do
		return raw.Control(func(fd uintptr) {
			errtest.Must(t, errors.Join(unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1), unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)))
		})
	}}
	for _, tc := range [][2]string{{"0.0.0.0", "127.0.0.67"}, {"0.0.0.0", "0.0.0.0"}, {"127.0.0.67", "127.0.0.67"}, {"127.0.0.67", "0.0.0.0"}} {
		dhcpd, err := sharing.ListenPacket(t.Context(), "udp4", tc[0]+":0")
		errtest.Must(t, err)
		if _, err := udp.ListenIPv4(t.Context(), netip.AddrPortFrom(netip.MustParseAddr(tc[1]), addressOf(dhcpd.(*net.UDPConn)).Port())); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("at %s beside a server at %s: error %v", tc[1], tc[0], err)
		}
		errtest.Must(t, dhcpd.Close())
	}
}

func TestServerIDCanBeSet(t *testing.T) {
	id := netip.MustParseAddr("192.0.2.67")
	n := serveWith(leasequery.Config{ServerIDIPv4: id}, town(t), anybody)
	if got := n.decode(n.ask(byMAC(2))).ServerIdentifier(); got.String() != id.String() {
		t.Errorf("option 54 has %v, want %v", got, id)
	}
	n.bulkExactly(byMAC(9), message{kind: 15, options: opt(54, id.AsSlice())})
}
