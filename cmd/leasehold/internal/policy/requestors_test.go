package policy

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
)

// TestPolicyDigest differs where a requestor that moves to another node would notice.
func TestPolicyDigest(t *testing.T) {
	load := func(requestors, more string) string {
		t.Helper()
		file := filepath.Join(t.TempDir(), "leasehold.yaml")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, _, err := config.Load(file, []string{"name=a", "data_dir=" + t.TempDir(), "requestors=" + requestors, "relay_data.mode=" + more})
		if err != nil {
			t.Fatal(err)
		}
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
