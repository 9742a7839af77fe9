package leasequery4_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/active"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
	"github.com/leasehold/leasehold/protocol/udp"
)

// A client of each family has the same octets as DUID, remote-id and relay-id. Each query and subscription finds only that of its own.
func TestRFC4388FamiliesStayApart(t *testing.T) {
	const remoteID, relayID, address = "\x00\x00\x00\x09line", "\x00\x02bng", "2001:db8:1::a"
	duid, o6 := binding.AppendDUID4(nil, 1, mac(1), nil), leasequerytest.Opt
	four := grant("198.51.100.9", 1, binding.Lease4{HardwareAddress: mac(1), ClientID: duid, RelayAgentInfo: info(remoteID, relayID)})
	chain := binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.MustParseAddr("2001:db8:1::1"), Peer: netip.MustParseAddr("fe80::1"),
		Options: cat(o6(37, []byte(remoteID)), o6(53, []byte(relayID)))}})
	w := newWorld(t)
	w.BeginHistory(start - 10_000)
	w.state("kea4", true, subnet("198.51.100.0/24", "198.51.100.9/32"), four)
	w.put("kea6", leasequerytest.DefineLink("a", []string{"2001:db8:1::/64"}), leasequerytest.Lease(binding.NA, address, string(duid), chain))
	n := serve(w, anybody)
	listener, err := net.Listen("tcp", "[::1]:0")
	errtest.Must(t, err)
	sockets, err := udp.Listen(t.Context(), netip.MustParseAddrPort("[::1]:0"), 1, nil)
	errtest.Must(t, err)
	overTCP := bulk.New(bulk.Config{Active: active.Config{Enabled: true, Insecure: true}, DrainTimeout: 1}, n.engine, policyOf(t, anybody), nil, nil)
	overUDP := udp.New(udp.Config{}, n.engine, policyOf(t, anybody), nil, nil)
	run(t, func(ctx context.Context) error { return overTCP.Run(ctx, listener) })
	run(t, func(ctx context.Context) error { return overUDP.Run(ctx, sockets...) })

	mapped, since := "::ffff:198.51.100.9", o6(101, u32(leasequerytest.NowBase-5))
	lq := func(kind byte, link string, options ...[]byte) []byte {
		return o6(44, []byte{kind}, ip(link), cat(options...))
	}
	for i, restricted := range []*leasequery.Restriction{nil, {RelayIDs: [][]byte{[]byte(relayID)}}, {Links: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::ffff:0:0/96")}}} {
		stanza := leasequery.Requestor{Restricted: restricted}
		n.reconfigure(stanza)
		overTCP.Reconfigure(bulk.Config{}, policyOf(t, stanza))
		overUDP.Reconfigure(udp.Config{}, policyOf(t, stanza))
		for _, q := range []message{byMAC(1), byClientID(string(duid)), byRemoteID(remoteID)} {
			n.says(q, "active 198.51.100.9")
			n.lists(q, "active 198.51.100.9", "done")
		}
		n.lists(byRelayID(relayID), "active 198.51.100.9", "done")
		n.lists(forAll, "active 198.51.100.9", "done")
		for j, query := range [][]byte{
			lq(2, "::", o6(1, duid)), lq(3, "::", o6(53, []byte(relayID))), lq(5, "::", o6(37, []byte(remoteID))), nil, // these four find the IPv6 client
			lq(1, "::", leasequerytest.IAAddr(mapped, 0, 0)), lq(1, "::", leasequerytest.IAAddr("::198.51.100.9", 0, 0)), lq(4, mapped), lq(2, mapped, o6(1, duid)),
		} {
			var want []string
			if j < 4 && i < 2 {
				want = []string{address}
			}
			ask := func(how, network, server string, kind byte, more []byte) {
				if got := askIPv6(t, network, server, cat([]byte{kind, 0, 0, 1}, o6(1, []byte("\x00\x02me")), query, more)); len(got) != len(want) || len(got) > 0 && got[0] != address {
					t.Errorf("restriction %d, query %d, %s: %v, want %v", i, j, how, got, want)
				}
			}
			ask("subscription", "tcp", listener.Addr().String(), 22, since)
			if query != nil {
				ask("bulk", "tcp", listener.Addr().String(), 14, nil)
				ask("bulk with a start time", "tcp", listener.Addr().String(), 14, since)
			}
			if j == 0 || j > 3 {
				ask("UDP", "udp", sockets[0].LocalAddr().String(), 14, nil)
			}
		}
	}
}

// askIPv6 returns the address of each client in the answer to a query, or in what a subscription gets until it has caught up.
func askIPv6(t *testing.T, network, server string, query []byte) (addresses []string) {
	conn, err := net.Dial(network, server)
	errtest.Must(t, err)
	defer conn.Close()
	subscribes, n := query[0] == 22, &node{t: t}
	if network == "tcp" {
		query = cat(u32(uint32(len(query)))[2:], query)
	}
	_, err = conn.Write(query)
	errtest.Must(t, errors.Join(err, conn.SetDeadline(time.Now().Add(time.Minute))))
	for {
		b := make([]byte, 2000)
		if network == "tcp" {
			b = n.read(conn)
		} else {
			size, err := conn.Read(b)
			errtest.Must(t, err)
			b = b[:size]
		}
		m, err := dhcpv6.ParseMessage(b)
		errtest.Must(t, err)
		data, found := m.Options.First(dhcpv6.OptionClientData)
		for code, v := range dhcpv6.Options(data).All() {
			if code == dhcpv6.OptionIAAddr {
				addresses = append(addresses, net.IP(v[:16]).String())
			}
		}
		status, ends := m.Options.First(dhcpv6.OptionStatusCode)
		if _, links := m.Options.First(dhcpv6.OptionLQClientLink); links || bytes.HasPrefix(status, []byte{0, 12}) {
			t.Errorf("the answer has a list of links, or DataMissing: %x", b)
		}
		if ends || network == "udp" || !subscribes && !found {
			return addresses
		}
	}
}
