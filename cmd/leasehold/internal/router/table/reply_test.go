package table

import (
	"net/netip"
	"testing"
	"time"
)

const former, present = "2001:db8:1::1 fe80::a", "2001:db8:2::1 fe80::b"

func TestReplyIsNewerRelayData(t *testing.T) {
	r := newRig(t, Config{}, usual())
	r.reply("a", p1, 3, 1, epoch(), present)
	r.want("without a lease")
	r.apply(subscription, client("a", p1, 60, former))
	r.want("with its lease", "add "+p1+" fe80::b 3")
	r.apply(subscription, client("a", p1, 0, former), client("a", p1, 60, former))
	r.want("the end of its former lease comes late")
	r = r.restart(usual(), nil, epoch())
	r.apply(link1, client("a", p1, 60, former))
	r.want("after a reboot", "add "+p1+" fe80::b 3")
	r.Apply(client("a", p1, 60, "2001:db8:1::2 fe80::c"), netip.Prefix{}, epoch().Add(10*time.Second))
	r.want("it renews through the other router of a pair", "change "+p1+" fe80::c 2")
}

func TestCustomersReplyDoesNotCount(t *testing.T) {
	for name, c := range map[string]struct {
		patterns, duid string
		from, server   int
		via            []string
	}{
		"on a listed interface":         {"cust*", "a", 3, 4, []string{present}},
		"on its own interface":          {"*", "a", 3, 3, []string{present}},
		"on an interface with routes":   {"*", "a", 3, 2, []string{present}},
		"on a session":                  {"*", "a", 3, 5, []string{present}},
		"for a message from the uplink": {"cust*", "a", 1, 1, []string{present}},
		"for another client":            {"cust*", "b", 3, 1, []string{present}},
		"for a relay of its own":        {"cust*", "a", 3, 1, []string{present, former}},
	} {
		r := newRig(t, Config{Interfaces: []string{c.patterns}}, append(usual(), iface(4, "cust3"), Interface{Index: 5, Name: "ppp0", Session: true}))
		r.apply(link1, client("a", p1, 60, former))
		r.plan()
		r.reply(c.duid, p1, c.from, c.server, epoch(), c.via...)
		r.want(name)
	}
}
