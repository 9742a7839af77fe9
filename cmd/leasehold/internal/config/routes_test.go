package config

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func TestRoutesReferenceHasTheDefaults(t *testing.T) {
	got, _, err := ParseRoutes("reference", RoutesReference(), []string{"servers=[a]"})
	want := DefaultRoutes()
	want.Servers = []string{"a"}
	if d := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmpopts.EquateComparable(netip.Prefix{})); err != nil || d != "" {
		t.Errorf("%v (-want +got):\n%s", err, d)
	}
}

func TestRoutesInterfaceIDs(t *testing.T) {
	c, _, err := ParseRoutes("f", []byte("servers: [a]\ninterface_ids: {fixed: [{interface: a, number: 101}, {interface: b, hex: '0a:0b'}]}"), nil)
	if d := cmp.Diff(map[string]string{"\x00\x00\x00e": "a", "e\x00\x00\x00": "a", "\x0a\x0b": "b"}, c.FixedIDs()); err != nil || d != "" {
		t.Errorf("%v (-want +got):\n%s", err, d)
	}
}

func TestRoutesErrors(t *testing.T) {
	for line, want := range map[string]string{
		`interfaces: ["cust["]`:                        "line 2: interfaces[0]",
		`further_links: [{interface: a}]`:              "want a global IPv6 prefix",
		`unreachable: ["10.0.0.0/8"]`:                  "want a global IPv6 prefix",
		`unreachable: ["2001:db8::1/48"]`:              "is it 2001:db8::/48?",
		`findings: {silence: [{id: routes-diverted}]}`: "and a reason",
		`metric: 0`:         "want a metric of its own",
		`poll_interval: 0s`: "want at least 1s",
		`tls: {ca: ca.pem}`: "set certificate and key",
		`interface_ids: {fixed: [{interface: a}]}`:                                              "either a number or hex",
		`interface_ids: {fixed: [{interface: a, number: 1}, {interface: b, number: 16777216}]}`: `could also mean interface "a"`,
	} {
		if _, _, err := ParseRoutes("f", []byte("servers: [a]\n"+line), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}

func TestRoutesWarnsOfPatternsThatAShellReadsOtherwise(t *testing.T) {
	for pattern, want := range map[string]int{"cust[!3]": 0, "cust[[:digit:]]": 1, "cust{1,2}": 1} {
		if _, warnings, err := ParseRoutes("f", []byte("servers: [a]\ninterfaces: ['"+pattern+"']"), nil); err != nil || len(warnings) != want {
			t.Errorf("%s: %v, %v; want %d warnings", pattern, warnings, err, want)
		}
	}
}
