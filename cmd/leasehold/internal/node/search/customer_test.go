package search

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

func sub(code byte, value string) string { return string([]byte{code, byte(len(value))}) + value }

// lease4 is the lease of 192.0.2.host, for a MAC address that ends in host.
func lease4(host byte, clientID, info string) fsm.Change {
	l := binding.Lease4{Address: netip.AddrFrom4([4]byte{192, 0, 2, host}), HardwareType: 1, HardwareAddress: []byte{0, 0, 0x5e, 0, 0x53, host},
		ClientID: []byte(clientID), HostName: fmt.Appendf(nil, "Router-%d", host), RelayAgentInfo: []byte(info)}
	c := fsm.Change{Change: binding.Change{Event: binding.Upsert, Binding: binding.Binding{Valid: 3600}}}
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
