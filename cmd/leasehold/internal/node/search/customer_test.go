package search

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/searchtext"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func sub(code byte, value string) string { return string([]byte{code, byte(len(value))}) + value }

// lease4 is the lease of 192.0.2.host, for a MAC address that ends in host.
func lease4(host byte, clientID, info string) fsm.Change {
	l := binding.Lease4{Address: netip.AddrFrom4([4]byte{192, 0, 2, host}), HardwareType: 1, HardwareAddress: []byte{0, 0, 0x5e, 0, 0x53, host},
		ClientID: []byte(clientID), HostName: fmt.Appendf(nil, "Router-%d", host), RelayAgentInfo: []byte(info)}
	c := fsm.Change{Event: binding.Upsert, Binding: binding.Binding{Valid: 3600}}
	l.Fill(&c.Binding, nil)
	return c
}

func TestOneCustomerInBothFamilies(t *testing.T) {
	const bng, enterprise = "\x00\x02\x00\x00\x00\x09bng", "\x00\x00\x00\x09"
	r := newRig(t)
	r.feed("six",
		lease("2001:db8:a::/56", anna, "fe80::1", opt(37, enterprise+"line-7"), ""),
		lease("2001:db8:b::/56", ben, "fe80::2", "", ""),
		lease("2001:db8:c::/56", cleo, "fe80::3", "", ""),
		lease("2001:db8:d::/56", "port", "fe80::4", opt(18, "pon 1/3"), ""),
		lease("2001:db8:e::/56", "switch", "fe80::5", opt(37, enterprise+"switch-1"), ""),
		lease("2001:db8:f::/56", string(lease4(30, "", "").Binding.DUID), "fe80::6", "", ""))
	four := []fsm.Change{
		lease4(1, "", sub(2, "line-7")), lease4(0x0b, "", ""), lease4(3, "\xff\x00\x00\x00\x01"+cleo, ""),
		lease4(4, "", sub(1, "pon 1/3")+sub(12, bng)), lease4(5, "", sub(1, "pon 1/3")+sub(12, "other")), lease4(30, "", ""),
	}
	for host := range byte(maxClientsPerTrait + 1) {
		four = append(four, lease4(100+host, "", sub(2, "switch-1")))
	}
	r.feed("four", four...)
	for text, want := range map[string]string{
		"192.0.2.1":        "192.0.2.1 by address: the same remote-id line-7; 2001:db8:a::/56 by related: the same remote-id line-7",
		"2001:db8:a::1":    "2001:db8:a::/56 by prefix: the same remote-id line-7; 192.0.2.1 by related: the same remote-id line-7",
		"0000.5e00.530b":   "2001:db8:b::/56 by mac: the same MAC address 00:00:5e:00:53:0b; 192.0.2.11 by mac: the same MAC address 00:00:5e:00:53:0b",
		"192.0.2.3/24":     "192.0.2.3 by address: the same DUID, which is in the DHCPv4 client-id (RFC 4361); 2001:db8:c::/56 by related: the same DUID, which is in the DHCPv4 client-id (RFC 4361)",
		"router-4":         "192.0.2.4 by host-name: the same port pon 1/3 of the same relay; 2001:db8:d::/56 by related: the same port pon 1/3 of the same relay",
		"::ffff:192.0.2.5": "192.0.2.5 by address",      // the same port of another relay
		"2001:db8:e::1":    "2001:db8:e::/56 by prefix", // the remote-id of a whole switch
		"192.0.2.30":       "192.0.2.30 by address",     // a DUID like the one that the store makes up for IPv4
		"192.0.2.28/30":    "192.0.2.30 by address",
		"192.0.2.30:51234": "192.0.2.30 by address",
		"192[.]0[.]2[.]30": "192.0.2.30 by address",
		"192.000.002.030":  "192.0.2.30 by address",
		"other":            "192.0.2.5 by relay-id",
		"text:other":       "192.0.2.5 by relay-id",
		"192.0.2.200":      "",
	} {
		var got []string
		for _, c := range clientinfo.Present(r.find(text)) {
			line := c.Leases()[0] + " by " + c.Matched
			for _, x := range c.Related {
				line += ": " + strings.Join(x.Reasons, ", ")
			}
			got = append(got, line)
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("%s finds\n%s\nwant\n%s", text, strings.Join(got, "; "), want)
		}
	}
	text := clientinfo.Present(r.find("192.0.2.4"))[0].String()
	for _, want := range []string{"client 00:00:5e:00:53:04  matched by address\n", "host name  Router-4\n", "port (circuit-id) pon 1/3  relay-id 00:02:00:00:00:09:62:6e:67\n",
		"belongs to client 70:6f:72:74 (2001:db8:d::/56): the same port"} {
		if !strings.Contains(text, want) || strings.Contains(text, "iaid") {
			t.Errorf("want %q, and no IAID, in:\n%s", want, text)
		}
	}
}

// customersOf searches for the text, and returns the leases of each customer that is found. An ended lease is written with a leading "-".
func (r *rig) customersOf(text string) string {
	out, err := r.Find(r.t.Context(), &adminv1.FindRequest{Text: text, Customers: true})
	errtest.Must(r.t, err)
	var all []string
	for _, c := range clientinfo.Customers(clientinfo.Present(out)) {
		leases := c.Leases()
		for _, client := range c {
			for _, e := range client.Ended {
				leases = append(leases, "-"+e.Address+e.Prefix)
			}
		}
		slices.Sort(leases)
		all = append(all, strings.Join(leases, " "))
	}
	slices.Sort(all)
	return strings.Join(all, "; ")
}

func TestALineJoinsOnlyItsOwnCustomer(t *testing.T) {
	remote := func(id string) string { return opt(37, "\x00\x00\x00\x09"+id) }
	r := newRig(t)
	gone := lease("2001:db8:a::/56", ben, "fe80::1", remote("line-old"), "")
	r.feed("six", gone,
		lease("2001:db8:b::/56", "port 2", "fe80::2", opt(18, "p2")+remote("switch"), ""),
		lease("2001:db8:c::/56", "port 3", "fe80::3", opt(18, "p3")+remote("switch"), ""),
		lease("2001:db8:d::/56", "router", "fe80::4", remote("line-home"), ""))
	r.feed("six", released(gone))
	r.feed("four", lease4(0x0b, "", sub(2, "line-new")), lease4(1, "", sub(2, "line-old")),
		lease4(2, "", sub(1, "p2")+sub(2, "switch")), lease4(3, "", sub(1, "p3")+sub(2, "switch")),
		lease4(4, "", sub(2, "line-home")), lease4(5, "", sub(2, "line-home")))
	for text, want := range map[string]string{
		"line-old":        "-2001:db8:a::/56 192.0.2.11; 192.0.2.1", // the line has a new customer
		"192.0.2.1":       "192.0.2.1",
		"switch":          "192.0.2.2; 192.0.2.3; 2001:db8:b::/56; 2001:db8:c::/56",
		"192.0.2.4":       "192.0.2.4", // two IPv4 clients share this line, so neither is joined with the IPv6 client
		"2001:db8:d::/56": "2001:db8:d::/56",
	} {
		if got := r.customersOf(text); got != want {
			t.Errorf("%s finds %q, want %q", text, got, want)
		}
	}
}

// TestStrangersAreNotJoined searches for each address of a test case. A search for a customer's IPv4 address and a search for its IPv6 address must return
// the same customer.
func TestStrangersAreNotJoined(t *testing.T) {
	const bng = "\x00\x02\x00\x00\x00\x09bng"
	// An IPv6 client and an IPv4 client with the same number have the same MAC address.
	six := func(n byte, line string) fsm.Change {
		return lease(fmt.Sprint("2001:db8:10::", n), dora[:9]+string([]byte{n}), "fe80::1", line, "")
	}
	four := func(n byte, line string) fsm.Change { return lease4(n, "", line) }
	port6, remote6 := func(s string) string { return opt(18, s) }, func(s string) string { return opt(37, "\x00\x00\x00\x09"+s) }
	port4, remote4 := func(s string) string { return sub(1, s) + sub(12, bng) }, func(s string) string { return sub(2, s) }
	type changes = []fsm.Change
	for name, tc := range map[string]struct {
		six, four changes
		want      string // the expected customers, separated by "; "; 6:1 stands for the lease of six(1), and 4:1 for the lease of four(1)
	}{
		"alone on a line": {changes{six(1, port6("p")+remote6("r"))}, changes{four(2, port4("p")+remote4("r"))}, "4:2 6:1"},
		"a switch's remote-id on two ports": {
			changes{six(1, port6("p/2")+remote6("switchA"))}, changes{four(2, port4("p/3")+remote4("switchA"))}, "4:2; 6:1"},
		"one port with two remote-ids": {changes{six(1, port6("p")+remote6("a"))}, changes{four(2, port4("p")+remote4("b"))}, "4:2; 6:1"},
		"the former customer has released only IPv6": {
			changes{six(1, port6("p")), released(six(1, "")), six(2, port6("p"))}, changes{four(1, port4("p")), four(2, port4("p"))}, "-6:1 4:1; 4:2 6:2"},
		"the former customer had two devices": {
			changes{six(1, port6("p")), released(six(1, "")), six(2, port6("p"))}, changes{four(3, port4("p"))}, "-6:1; 4:3; 6:2"},
		"the former customer's IPv6 has moved": {changes{six(1, port6("q")), six(2, port6("p"))}, changes{four(1, port4("p"))}, "4:1 6:1; 6:2"},
		"a port for a whole VLAN": {
			changes{six(1, port6("vlan100")), six(2, port6("vlan100")), six(3, port6("vlan100"))},
			changes{four(1, port4("vlan100")), four(2, port4("vlan100")), four(3, port4("vlan100"))}, "4:1 6:1; 4:2 6:2; 4:3 6:3"},
		"a shared remote-id without ports": {
			changes{six(1, remote6("r")), six(2, remote6("r"))}, changes{four(1, remote4("r")), four(2, remote4("r"))}, "4:1 6:1; 4:2 6:2"},
		"one remote-id behind two relays": {changes{six(1, remote6("1"))}, changes{four(2, remote4("1")+sub(12, "other"))}, "4:2; 6:1"},
		"the port says one, the remote-id another": {
			changes{six(1, port6("p")+remote6("r"))}, changes{four(2, port4("p")), four(3, remote4("r"))}, "4:2; 4:3; 6:1"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			for _, c := range tc.six {
				r.feed("six", c)
			}
			r.feed("four", tc.four...)
			for customer := range strings.SplitSeq(strings.NewReplacer("6:", "2001:db8:10::", "4:", "192.0.2.").Replace(tc.want), "; ") {
				for address := range strings.FieldsSeq(strings.ReplaceAll(customer, "-", "")) {
					if got := r.customersOf(address); got != customer {
						t.Errorf("%s finds %q, want %q", address, got, customer)
					}
				}
			}
		})
	}
}

func TestAListHasWholeCustomers(t *testing.T) {
	r := newRig(t)
	var six, four []fsm.Change
	for i := range byte(maxClients + 1) {
		name := hostName(fmt.Sprint("router-", i))
		six, four = append(six, lease(fmt.Sprintf("2001:db8:10::1:%x", i), dora[:9]+string([]byte{i}), "fe80::1", "", name)), append(four, lease4(i, "", ""))
	}
	for _, n := range []int{maxClients, maxClients + 1} {
		r.feed("six", six[:n]...)
		r.feed("four", four[:n]...)
		for _, text := range []string{"router-", "192.0.2.0/24"} {
			out, err := r.Find(t.Context(), &adminv1.FindRequest{Text: text, Customers: true})
			errtest.Must(t, err)
			customers := clientinfo.Customers(clientinfo.Present(out))
			halves := slices.ContainsFunc(customers, func(c clientinfo.Customer) bool { return len(c) != 2 })
			if len(customers) != maxClients || halves || (out.GetCutShort() != "") != (n > maxClients) {
				t.Errorf("%s among %d: %d customers, halves: %v, cut short: %q", text, n, len(customers), halves, out.GetCutShort())
			}
		}
	}
}

func TestEachIdentifierThatIsShownIsFound(t *testing.T) {
	r := newRig(t)
	ids := []string{"\x00\x07", "\x01", "\x01\x00\x07", "192.0.2.1", "text:a", " ", "9:0a", "0x07"}
	for i, id := range ids {
		r.feed("four", lease4(byte(i), "", sub(1, id)))
	}
	for i, id := range ids {
		text := searchtext.Quote(clientinfo.Printable([]byte(id)))
		if got, want := r.customersOf(text), fmt.Sprint("192.0.2.", i); got != want {
			t.Errorf("%q, typed as %q, finds %q, want %s", id, text, got, want)
		}
	}
}

func TestAClientIsNotBehindARelayThatItHasLeft(t *testing.T) {
	r := newRig(t)
	old, now := lease("2001:db8:10::a", anna, "fe80::1", "", ""), lease("2001:db8:10::b", anna, "fe80::1", "", "")
	now.Binding.Chain = binding.AppendChain(nil, netip.MustParseAddr("2001:db8:ffff::8"), []binding.Level{{Link: netip.MustParseAddr("2001:db8:10::2"), Peer: netip.MustParseAddr("fe80::1")}})
	r.feed("six", old)
	r.feed("six", released(old), now)
	for text, want := range map[string]string{"000200000009626e67": "", "2001:db8:ffff::7": "", "2001:db8:ffff::8": "-2001:db8:10::a 2001:db8:10::b"} {
		if got := r.customersOf(text); got != want {
			t.Errorf("%s finds %q, want %q", text, got, want)
		}
	}
}

func TestIPv6IsFirstWhicheverSourceWasFirst(t *testing.T) {
	r := newRig(t)
	r.feed("four", lease4(0x0b, "", ""))
	r.feed("six", lease("2001:db8:b::/56", ben, "fe80::2", "", ""))
	got := clientinfo.Customer(clientinfo.Present(r.find("0000.5e00.530b"))).Leases()
	if want := []string{"2001:db8:b::/56", "192.0.2.11"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
