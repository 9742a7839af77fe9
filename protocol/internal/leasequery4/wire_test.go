package leasequery4_test

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	other "github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/udp"
)

// Messages are written here without package dhcpv4, and read by a decoder from elsewhere.

func cat(parts ...[]byte) []byte { return slices.Concat(parts...) }

func opt(code byte, value ...[]byte) []byte {
	return cat([]byte{code, byte(len(cat(value...)))}, cat(value...))
}

func u32(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }
func ip(s string) []byte  { return netip.MustParseAddr(s).AsSlice() }

// message is a DHCPv4 message. Without other values it has xid 7, and the relay of a node as giaddr.
type message struct {
	op, kind, htype byte
	xid             uint32
	ciaddr, giaddr  string
	chaddr, options []byte
}

func (m message) octets() []byte {
	return cat([]byte{cmp.Or(m.op, 1), m.htype, byte(len(m.chaddr)), 0}, u32(cmp.Or(m.xid, 7)), make([]byte, 4), ip(cmp.Or(m.ciaddr, "0.0.0.0")), make([]byte, 8),
		ip(cmp.Or(m.giaddr, "127.0.0.1")), m.chaddr, make([]byte, 208-len(m.chaddr)), u32(0x63825363), opt(53, []byte{cmp.Or(m.kind, 10)}), m.options, []byte{255})
}

func (m message) with(options ...[]byte) message {
	m.options = cat(m.options, cat(options...))
	return m
}

func (m message) frame() []byte {
	m.kind = cmp.Or(m.kind, 14)
	return cat(u32(uint32(len(m.octets())))[2:], m.octets())
}

func byAddress(a string) message   { return message{ciaddr: a} }
func byMAC(n byte) message         { return message{htype: 1, chaddr: mac(n)} }
func byClientID(id string) message { return message{options: opt(61, []byte(id))} }
func byRemoteID(id string) message { return message{options: opt(82, opt(2, []byte(id)))} }
func byRelayID(id string) message  { return message{options: opt(82, opt(12, []byte(id)))} }

var (
	forAll   message
	serverID = opt(54, ip("127.0.0.67"))
)

func (n *node) send(from *net.UDPConn, query []byte) {
	_, err := from.WriteToUDPAddrPort(query, n.overUDP)
	errtest.Must(n.t, err)
}

func (n *node) receive(at *net.UDPConn) []byte {
	n.t.Helper()
	b := make([]byte, 2000)
	size, from, err := at.ReadFromUDPAddrPort(b)
	if err != nil || from != n.overUDP {
		n.t.Fatalf("answer from %v, want one from %v; error %v", from, n.overUDP, err)
	}
	return b[:size]
}

func (n *node) ask(query message) []byte {
	n.t.Helper()
	n.send(n.relay, query.octets())
	return n.receive(n.relay)
}

// exactly compares the answer over UDP octet for octet.
func (n *node) exactly(query, answer message) {
	n.t.Helper()
	answer.op = 2
	want := answer.octets()
	if got := n.ask(query); !bytes.Equal(got, append(want, make([]byte, max(300-len(want), 0))...)) {
		n.t.Errorf("answer\n%x, want\n%x", got, want)
	}
}

// says compares the answer over UDP in short.
func (n *node) says(query message, want string) {
	n.t.Helper()
	if got := n.short(n.ask(query)); got != want {
		n.t.Errorf("%+v: %s, want %s", query, got, want)
	}
}

// silent checks that a datagram is dropped for a reason. An answer to it would also fail the next question.
func (n *node) silent(from *net.UDPConn, query []byte, reason string) {
	n.t.Helper()
	before := n.counted(udp.MetricDiscarded, reason)
	n.send(from, query)
	n.until("a datagram is dropped as "+reason, func() bool { return n.counted(udp.MetricDiscarded, reason) == before+1 })
}

func (n *node) decode(b []byte) *other.DHCPv4 {
	n.t.Helper()
	m, err := other.FromBytes(b)
	errtest.Must(n.t, err)
	return m
}

// short is the type of a message, its ciaddr, and what options 92, 151 and 156 have.
func (n *node) short(b []byte) string {
	m := n.decode(b)
	text := map[other.MessageType]string{11: "unassigned", 12: "unknown", 13: "active", 15: "done"}[m.MessageType()]
	if !m.ClientIPAddr.IsUnspecified() {
		text += " " + m.ClientIPAddr.String()
	}
	for a := range slices.Chunk(m.Options[92], 4) {
		text += " +" + net.IP(a).String()
	}
	for _, code := range []uint8{151, 156} {
		if v := m.Options[code]; len(v) > 0 {
			text += fmt.Sprint(" ", v[0])
		}
	}
	return text
}

func (n *node) dial(from string) net.Conn {
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: ip(from)}}).Dial("tcp4", n.overTCP)
	errtest.Must(n.t, err)
	n.t.Cleanup(func() { conn.Close() })
	errtest.Must(n.t, conn.SetDeadline(time.Now().Add(time.Minute)))
	return conn
}

func (n *node) write(conn net.Conn, frames ...[]byte) {
	_, err := conn.Write(cat(frames...))
	errtest.Must(n.t, err)
}

func (n *node) read(conn io.Reader) []byte {
	n.t.Helper()
	b := make([]byte, 2)
	_, err := io.ReadFull(conn, b)
	errtest.Must(n.t, err)
	b = make([]byte, binary.BigEndian.Uint16(b))
	_, err = io.ReadFull(conn, b)
	errtest.Must(n.t, err)
	return b
}

// readAnswer reads messages up to DHCPLEASEQUERYDONE.
func (n *node) readAnswer(conn io.Reader) (all [][]byte) {
	n.t.Helper()
	for len(all) == 0 || all[len(all)-1][242] != 15 {
		all = append(all, n.read(conn))
	}
	return all
}

func (n *node) bulk(query message) [][]byte {
	n.t.Helper()
	conn := n.dial("127.0.0.1")
	defer conn.Close()
	n.write(conn, query.frame())
	return n.readAnswer(conn)
}

// lists compares the answer over TCP in short. Its order does not matter.
func (n *node) lists(query message, want ...string) {
	n.t.Helper()
	var got []string
	for _, b := range n.bulk(query) {
		got = append(got, n.short(b))
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		n.t.Errorf("%+v: %s; want %s", query, strings.Join(got, ", "), strings.Join(want, ", "))
	}
}
