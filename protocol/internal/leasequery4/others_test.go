package leasequery4_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	other "github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// The queries that ISC dhcpd got are sent to a node that has the leases of its answers.
func TestRFC4388SameAnswersAsDhcpd(t *testing.T) {
	text, err := os.ReadFile("../../../internal/dhcpv4/testdata/dhcpd.txt")
	errtest.Must(t, err)
	w := newWorld(t)
	n, queries, answers := serve(w, anybody), map[byte][]byte{}, map[byte][]byte{}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); f[0] == "udp" {
			b, err := hex.DecodeString(f[1] + strings.Repeat("00", 192) + f[2])
			errtest.Must(t, err)
			map[byte]map[byte][]byte{1: queries, 2: answers}[b[0]][b[7]] = b
		}
	}
	w.state("dhcpd", true, leasesIn(n, answers)...)
	differs := map[byte]string{
		24: "active 203.0.113.10 +203.0.113.10 +198.51.100.31", 34: "active 203.0.113.10 +203.0.113.10 +198.51.100.31", // option 92 has ciaddr too
		25: "active 198.51.100.33 +198.51.100.33 +198.51.100.32",
		26: "unknown", 27: "unknown", 30: "unknown", 37: "unknown", // RFC 4388 6.4: UNASSIGNED is only for a query by address
	}
	dropped := map[byte]string{47: "malformed-query", 48: "no-giaddr", 51: "draft-version"}
	for xid := range byte(51) {
		query, theirs := queries[xid+1], answers[xid+1]
		if query[24] != 0 {
			copy(query[24:], ip("127.0.0.1"))
		}
		if reason, ok := dropped[xid+1]; ok {
			n.silent(n.relay, query, reason)
			continue
		}
		n.send(n.relay, query)
		ours := n.receive(n.relay)
		want, ok := differs[xid+1]
		if !ok {
			want = n.short(theirs)
		}
		if got := n.short(ours); got != want {
			t.Errorf("xid %d: %s, want %s", xid+1, got, want)
		} else if a, b := n.decode(ours), n.decode(theirs); a.MessageType() == 13 && describe(a) != describe(b) {
			t.Errorf("xid %d: %s, but dhcpd has %s", xid+1, describe(a), describe(b))
		}
	}
}

func describe(m *other.DHCPv4) string {
	return fmt.Sprintf("%x, client-id %x, option 82 %x", m.ClientHWAddr, m.Options[61], m.Options[82])
}

// leasesIn returns the subnets of the recording, and the leases that its answers show. dhcpd gave them in the order of their addresses.
func leasesIn(n *node, answers map[byte][]byte) []binding.Change {
	leases := map[string]binding.Lease4{}
	for _, b := range answers {
		if m := n.decode(b); m.MessageType() == 13 {
			leases[m.ClientIPAddr.String()] = binding.Lease4{HardwareType: uint8(m.HWType), HardwareAddress: m.ClientHWAddr, ClientID: m.Options[61], RelayAgentInfo: m.Options[82]}
		}
	}
	leases["198.51.100.32"] = binding.Lease4{HardwareAddress: leases["198.51.100.33"].HardwareAddress, ClientID: []byte("only in option 92")}
	all := []binding.Change{subnet("198.51.100.0/25", "198.51.100.0/25"), subnet("203.0.113.0/25", "203.0.113.0/26")}
	all[0].Link.Pools, _ = binding.AppendPool(nil, "198.51.100.10-198.51.100.99")
	for i, a := range slices.Sorted(maps.Keys(leases)) {
		all = append(all, grant(a, 100-i, leases[a]))
	}
	return all
}

func TestRFC4388ReadByTshark(t *testing.T) {
	if _, err := exec.LookPath("tshark"); err != nil {
		t.Skip("tshark is not installed (Debian package tshark)")
	}
	n := serve(town(t).put("kea", crowd(3)...), anybody)
	var many []binding.Change
	for i := range 100 {
		many = append(many, grant(net.IP{10, 1, 0, byte(i + 1)}.String(), i, binding.Lease4{HardwareAddress: mac(7)}))
	}
	big := serve(town(t).put("kea", many...), anybody)
	le := binary.LittleEndian
	capture := le.AppendUint32(le.AppendUint32(cat(le.AppendUint32(nil, 0xa1b2c3d4), []byte{2, 0, 4, 0}, make([]byte, 8)), 65535), 101) // packets of IP
	want := ""
	for _, x := range []struct {
		answer []byte
		fields string
	}{
		{n.ask(byAddress("198.51.100.9").with(opt(55, []byte{12, 60}))), "13\t198.51.100.9\t3500\t100\t" + hex.EncodeToString([]byte("line-1"))},
		{n.ask(byMAC(1)), "13\t203.0.113.9\t3550\t50\t" + hex.EncodeToString([]byte("modem-1"))},
		{big.ask(byMAC(7)), "13\t10.1.0.1\t3600\t0\t"},
		{n.ask(byAddress("198.51.100.8")), "11\t198.51.100.8\t\t\t"},
		{n.ask(byMAC(9)), "12\t0.0.0.0\t\t\t"},
		{n.ask(byRemoteID("x")), "12\t0.0.0.0\t\t\t78"},
	} {
		size := uint32(28 + len(x.answer))
		capture = cat(le.AppendUint32(le.AppendUint32(append(capture, make([]byte, 8)...), size), size),
			u32(0x45000000|size), u32(0), u32(0x40110000), ip("192.0.2.67"), ip("192.0.2.1"), u32(67<<16|67), u32((size-20)<<16), x.answer)
		if want += x.fields + "\t"; x.answer[2] == 0 { // tshark notes every hlen of 0, which RFC 4388 6.2 prescribes, and which dhcpd repeats too
			want += "Client address not given"
		}
		want += "\n"
	}
	file := filepath.Join(t.TempDir(), "answers.pcap")
	errtest.Must(t, os.WriteFile(file, capture, 0o600))
	args := []string{"-r", file, "-T", "fields"}
	for _, field := range []string{"dhcp.option.dhcp", "dhcp.ip.client", "dhcp.option.ip_address_lease_time", "dhcp.option.client_last_transaction_time",
		"dhcp.option.agent_information_option.agent_remote_id", "_ws.expert.message"} {
		args = append(args, "-e", field)
	}
	if got, err := exec.Command("tshark", args...).Output(); err != nil || !bytes.Equal(got, []byte(want)) {
		t.Errorf("tshark reads\n%s\nwant, with its complaints in the last column:\n%s\nerror %v", got, want, err)
	}
}
