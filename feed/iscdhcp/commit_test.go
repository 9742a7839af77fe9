package iscdhcp

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestBlocksOnCommit checks that the reader knows which "on commit" block dhcpd 4.4 runs. In the test cases, each | stands for a line break.
func TestBlocksOnCommit(t *testing.T) {
	t.Chdir(t.TempDir())
	const ours, own = `set leasehold-relays = v6relay(1, "1");`, `set port = v6relay(1, option dhcp6.interface-id); execute("/bin/log", port);`
	short := strings.NewReplacer("|", "\n", "OURS", "on commit {"+ours+"}", "OWN", "on commit {"+own+"}", "BOTH", "on commit {"+own+ours+"}",
		"NET", "subnet6 fd01::/64", "POOL", "range6 fd01::/96;")
	const replaces = `"on commit" at f:2 replaces the one at f:1`
	for _, tc := range []struct{ text, noRelayData, skipped string }{
		{"OURS NET { POOL } subnet6 fd02::/64 { OWN }", "", ""},
		{"NET { POOL } BOTH on expiry { x; }", "", ""},
		{"OURS NET { BOTH POOL }", "", ""},
		{"OWN NET { BOTH POOL }", "", ""},
		{"OURS NET { POOL } host h { fixed-address6 fd01::1:0:0; OWN } host i { }", "", ""},
		{"if a { BOTH } else { OURS } NET { POOL }", "", ""},
		{"NET { POOL }", `for subnet6 fd01::/64, because no block`, ""},
		{"subnet6 fd02::/64 { OURS } NET { OWN POOL }", `for subnet6 fd01::/64, because "on commit" at f:1 lacks`, ""},
		{"OWN|OURS NET { POOL }", "", replaces},
		{"OURS|OWN NET { POOL }", replaces, ""},
		{"OURS|on expiry or commit { x; } NET { POOL }", replaces, ""},
		{"OURS|NET { on commit; POOL }", replaces, ""},
		{"OURS|NET { pool6 { OWN POOL } }", "for subnet6 fd01::/64, because " + replaces, ""},
		{"OURS|shared-network a { NET { POOL } OWN }", replaces, ""},
		{"OURS|if a { OWN } NET { POOL }", replaces, ""},
		{`NET { OURS POOL }|class "c" { OWN }`, `for class "c", because ` + replaces, ""},
		{"OURS NET { POOL }|group { OWN host h { } }", "for host h, because " + replaces, ""},
		{`NET { BOTH POOL }|class "c" { OURS }`, "", replaces},
	} {
		errtest.Must(t, os.WriteFile("f", []byte(short.Replace(tc.text)), 0o600))
		c, err := readConfig("f")
		errtest.Must(t, err)
		if (c.noRelayData == nil) != (tc.noRelayData == "") || !strings.Contains(fmt.Sprint(c.noRelayData), tc.noRelayData) ||
			(c.skipped == nil) != (tc.skipped == "") || !strings.Contains(fmt.Sprint(c.skipped), tc.skipped) {
			t.Errorf("%s: %v; skipped %v", tc.text, c.noRelayData, c.skipped)
		}
	}
}
