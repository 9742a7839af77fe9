package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestCheckFilesSaysWhatTheAgentWould: `config check --feed` reads the DHCP servers' files, and says good only if the agent can use the leases.
func TestCheckFilesSaysWhatTheAgentWould(t *testing.T) {
	dir := t.TempDir()
	leases, _, err := kea.WriteRecorded(dir)
	errtest.Must(t, err)
	recorded, err := os.ReadFile(leases)
	errtest.Must(t, err)
	for name, text := range map[string]string{
		"partly.csv": string(recorded) + "x,y\n", "words": "these are\nno leases\n", "empty": "", "dhcpd.leases": "authoring-byte-order little-endian;\n\n",
		"uncached.conf": `{"Dhcp6": {"cache-max-age": 0, "store-extended-info": true, "subnet6": [{"id": 1, "subnet": "2001:db8::/64"}]}}`,
		"inner.conf":    `{"Dhcp6": {"store-extended-info": true, "subnet6": [{"id": 1, "subnet": "2001:db8::/64", "store-extended-info": false}]}}`,
		"twice.conf":    "on commit { a; }\non commit { b; } subnet6 2001:db8::/64 { range6 2001:db8::/96; }",
		"broken.conf":   "subnet6 nonsense {", "dhcpd.conf": "subnet6 2001:db8::/64 { }\n",
		"other.conf": `dhcpv6-lease-file-name "/var/other.leases"; subnet6 2001:db8::/64 { }`, "dnsmasq.conf": "dhcp-leasefile=/var/other.leases\ndhcp-range=192.0.2.8,192.0.2.9\n",
		"dhcpd4.leases": "authoring-byte-order little-endian;\nlease 192.0.2.8 {\n binding state free;\n}\n", "dnsmasq.leases": "0 02:00:5e:00:53:01 192.0.2.8 * *\n",
	} {
		errtest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	for source, want := range map[string]struct{ refused, warned string }{
		"kea: {leases: kea-leases6.csv, config: kea.conf}":                                       {warned: "if this is Kea 3"},
		"kea: {leases: words}":                                                                   {refused: "sources[0].kea: " + dir + "/words:1: this is no lease file of Kea: its first line, \"these are\", has no column \"address\". Kea's configuration has the path of the right file: lease-database > name"},
		"kea: {leases: kea-leases6.csv, config: words}":                                          {warned: "sources[0].kea.config: the agent will feed the leases without links: " + dir + "/words:1"},
		"kea: {leases: kea-leases6.csv, config: words, control: {url: \"unix:/absent/socket\"}}": {},
		"kea: {leases: partly.csv}":                                                              {warned: "records that cannot be used: 1"},
		"kea: {leases: kea-leases6.csv, config: uncached.conf}":                                  {},
		"kea: {leases: kea-leases6.csv, config: inner.conf}":                                     {warned: "relay data for subnet 2001:db8::/64"},
		"isc_dhcp: {leases: dhcpd.leases, config: twice.conf}":                                   {warned: "twice.conf:2 replaces"},
		"kea: {leases: absent}":                                                                  {},
		"isc_dhcp: {leases: dhcpd.leases, config: dhcpd.conf}":                                   {},
		"isc_dhcp: {leases: dhcpd.leases, config: other.conf}":                                   {refused: "dhcpd.leases, but dhcpd's configuration names /var/other.leases"},
		"dnsmasq: {ipv4: true, leases: dnsmasq.leases, config: dnsmasq.conf}":                    {refused: "dnsmasq.leases, but dnsmasq writes /var/other.leases"},
		"dnsmasq: {ipv4: true, leases: dnsmasq.leases}":                                          {warned: "sources[0].dnsmasq.config: is not set, so the agent knows no pools"},
		"isc_dhcp: {leases: dhcpd4.leases}":                                                      {warned: "sources[0].isc_dhcp.config: is not set, so the agent knows no pools"},
		"isc_dhcp: {leases: dhcpd.leases}":                                                       {},
		"kea: {leases: empty}":                                                                   {warned: dir + "/empty: this lease file has no first line yet"},
		"isc_dhcp: {leases: dhcpd.leases, config: broken.conf}":                                  {warned: "sources[0].isc_dhcp.config: the agent will feed the leases without links: " + dir + "/broken.conf:1: subnet6"},
	} {
		f, _, err := config.ParseFeeder(filepath.Join(dir, "feed.yaml"), []byte("sources: [{name: a, "+source+"}]\n"), nil)
		if err != nil {
			t.Fatal(source, err)
		}
		refused, warnings := agent.CheckFiles(t.Context(), &f)
		if (len(refused) > 0) != (want.refused != "") || (len(warnings) > 0) != (want.warned != "") ||
			!strings.Contains(fmt.Sprint(refused), want.refused) || !strings.Contains(fmt.Sprint(warnings), want.warned) {
			t.Errorf("%s: refused %v, warnings %v, want %+v", source, refused, warnings, want)
		}
	}
}
