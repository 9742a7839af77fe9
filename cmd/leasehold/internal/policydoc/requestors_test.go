package policydoc

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestPolicyDigest differs where a requestor that moves to another node would notice.
func TestPolicyDigest(t *testing.T) {
	load := func(requestors, more string) string {
		t.Helper()
		file := filepath.Join(t.TempDir(), "leasehold.yaml")
		errtest.Must(t, os.WriteFile(file, nil, 0o600))
		cfg, _, err := config.Load(file, []string{"name=a", "data_dir=" + t.TempDir(), "requestors=" + requestors, "relay_data.mode=" + more})
		errtest.Must(t, err)
		return Digest(cfg.Policy(), nil)
	}
	const a, b = `{name: a, prefixes: ["2001:db8::1/128", "2001:db8::2/128"], query_types: [address, client-id]}`, `{name: b, prefixes: ["2001:db8::3/128"], restricted: {links: ["2001:db8:1::/48"]}}`
	want := load("["+a+", "+b+"]", "always")
	for _, same := range []string{"[" + b + ", " + a + "]", "[{max_queries: 5, rate: 7, " + a[1:] + ", " + b + "]", `[` + b + `, {name: c, query_types: [client-id, address], prefixes: ["2001:db8::2/128", "2001:db8::1/128"]}]`} {
		if load(same, "always") != want {
			t.Errorf("%s is something else than [%s, %s]", same, a, b)
		}
	}
	seen := []string{want, load("["+a+", "+b+"]", "on-request")}
	for _, other := range []string{"[" + a + "]", `[` + a + `, {name: b, prefixes: ["2001:db8::3/128"]}]`, `[` + a + `, {name: b, prefixes: ["2001:db8::3/128"], restricted: {links: ["2001:db8:2::/48"]}}]`} {
		seen = append(seen, load(other, "always"))
	}
	slices.Sort(seen)
	if len(slices.Compact(seen)) != 5 {
		t.Errorf("two of five policies have one digest: %q", seen)
	}
}

// A stanza for some of a relay's addresses must not part them: DHCPv4 answers go from one to another.
func TestAStanzaLeavesARelayWhole(t *testing.T) {
	p, err := Requestors(config.Policy{
		Requestors: []config.Requestor{{Prefixes: []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}, Rate: 5000}},
		Relays:     []config.Relay{{Name: "a", Addresses: []string{"198.51.100.1", "203.0.113.1"}}, {Name: "b", Addresses: []string{"203.0.113.2"}}},
	}, nil)
	errtest.Must(t, err)
	for giaddr, want := range map[string]bool{"203.0.113.1": true, "203.0.113.2": false, "203.0.113.3": false} {
		if got := p.SameRelay(netip.MustParseAddr("198.51.100.1"), netip.MustParseAddr(giaddr)); got != want {
			t.Errorf("%s is of the same relay: %v, want %v", giaddr, got, want)
		}
	}
}

// During an upgrade, old and new nodes with the same policy must not seem to differ.
func TestDigestIsThatOfVersionsWithoutIPv4(t *testing.T) {
	p := config.Policy{Sensitive: []uint16{79}, Requestors: []config.Requestor{{Names: []string{"bng"}, QueryTypes: []string{"address"}}}}
	const released = "29775917746d481a"
	if got := Digest(p, nil); got != released {
		t.Errorf("digest %s, want %s", got, released)
	}
	if p.SensitiveIPv4 = []uint16{82}; Digest(p, nil) == released || len(Diff(config.Policy{Sensitive: p.Sensitive, Requestors: p.Requestors}, p)) != 1 {
		t.Error("sensitive_options_ipv4 makes no difference")
	}
}
