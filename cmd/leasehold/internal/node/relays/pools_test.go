package relays

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/renewals"
	"github.com/leasehold/leasehold/feed/dnsmasq"
	"github.com/leasehold/leasehold/feed/iscdhcp"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestPoolsOfServers goes from a server's configuration and its leases to the use of pools and the findings.
func TestPoolsOfServers(t *testing.T) {
	readKea := func(path string) ([]binding.Link, error) {
		links, _, err := kea.ReadConfig(path)
		return links, err
	}
	const pd = `{"prefix": "3fff::", "prefix-len": 47}`
	for _, tc := range []struct {
		read                 func(string) ([]binding.Link, error)
		config, leases, want string
	}{
		{readKea, `{"Dhcp6": {"subnet6": [{"id": 1, "subnet": "fd00::/64", "user-context": {"a": [], "subnet-name": "Harbour"},
			"pools": [{"pool": "fd00::1 - fd00::2"}], "pd-pools": [` + pd + `, {"prefix": "3fff:1::", "prefix-len": 46}]}]}}`,
			"fd00::1/128 fd00::2/128 fd00::9/128 3fff::/48 3fff:0:1::/48", "Harbour: 2 of 2 IPv6 addresses, Harbour: 2 of 6 prefixes, critical fd00::/64"},
		{readKea, `{"Dhcp6": {"subnet6": [{"id": 1, "subnet": "fd00::/64", "pd-pools": [` + pd + `]}, {"id": 2, "subnet": "fd01::/64", "pd-pools": [` + pd + `]}]}}`,
			"3fff::/48 3fff:0:1::/48", ": 2 of 2 prefixes, critical fd00::/64"},
		{readKea, `{"Dhcp4": {"shared-networks": [{"subnet4": [{"subnet": "10.0.0.0/24", "pools": [{"pool": "10.0.0.1/32"}]},
			{"subnet": "10.0.1.0/24", "pools": [{"pool": "10.0.1.1-10.0.1.3"}]}], "name": "town"}]}}`, "10.0.0.1/32", "town: 1 of 4 IPv4 addresses"},
		{iscdhcp.ReadConfig, `shared-network town { subnet 10.0.0.0 netmask 255.255.255.0 { range 10.0.0.1; }
			subnet 10.0.1.0 netmask 255.255.255.0 { range 10.0.1.1; } }`, "10.0.0.1/32 10.0.1.1/32", "town: 2 of 2 IPv4 addresses, critical 10.0.0.0/24"},
		{iscdhcp.ReadConfig, `shared-network town { subnet6 fd00::/64 { range6 fd00::1 fd00::2; range6 fd00::10/127; range6 fd00:: temporary; } }
			subnet6 fd01::/64 { }`, "fd00::1/128", "town: 1 of 4 IPv6 addresses"},
		{dnsmasq.ReadConfig, "dhcp-range=tag:x,set:lan,10.0.0.1,10.0.0.2,255.255.255.0", "10.0.0.1/32", "lan: 1 of 2 IPv4 addresses"},
	} {
		path := filepath.Join(t.TempDir(), "conf")
		errtest.Must(t, os.WriteFile(path, []byte(tc.config), 0o600))
		links, err := tc.read(path)
		errtest.Must(t, err)
		counts := censusWith(t, links, tc.leases).summary(nil, nil, time.Now())
		var got []string
		for _, p := range counts.GetLinkPools() {
			got = append(got, p.GetName()+": "+diagnose.PoolUse(p))
		}
		for _, f := range diagnose.Find(&adminv1.Overview{Relays: &adminv1.RelayReport{Counts: counts}}) {
			if f.GetId() == "pool-full" {
				got = append(got, f.GetSeverity()+" "+f.GetSubject())
			}
		}
		if strings.Join(got, ", ") != tc.want {
			t.Errorf("%s:\ngot %q, want %s", tc.config, got, tc.want)
		}
	}
}

func TestFullestPoolsAreBounded(t *testing.T) {
	var links []binding.Link
	for i := range 2 * maxFullest {
		p := []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf("10.0.%d.0/24", i))}
		links = append(links, binding.Link{Label: fmt.Sprint(i), Prefixes: p, Pools: p})
	}
	if got := censusWith(t, links, "10.0.199.1/32").fullest; len(got) != maxFullest || got[0].GetName() != "199" {
		t.Errorf("%d pools, the first is %v", len(got), got[0])
	}
}

func censusWith(t *testing.T, links []binding.Link, leases string) *census {
	var changes []binding.Change
	for i := range links {
		changes = append(changes, binding.Change{Event: binding.DefineLink, Link: &links[i]})
	}
	for text := range strings.FieldsSeq(leases) {
		b := binding.Binding{Kind: binding.PD, Prefix: netip.MustParsePrefix(text), DUID: []byte(text)}
		if b.Prefix.Addr().Is4() {
			(&binding.Lease4{Address: b.Prefix.Addr(), ClientID: b.DUID}).Fill(&b, nil)
		} else if b.Prefix.IsSingleIP() {
			b.Kind = binding.NA
		}
		b.Valid, b.LastTransaction = 3600, 1000
		changes = append(changes, binding.Change{Event: binding.Upsert, Binding: b})
	}
	s := store.New()
	s.Apply(store.Batch{Index: 1, Clock: 1000, Source: "server", Changes: changes})
	view := s.View()
	defer view.Release()
	return takeCensus(t.Context(), newRenewalCount(view, new(renewals.Tracker)))
}

func TestDeclinedAddressesCountAsUsed(t *testing.T) {
	link := func(prefix, network string) binding.Link {
		p := []netip.Prefix{netip.MustParsePrefix(prefix)}
		return binding.Link{Label: prefix, Prefixes: p, Pools: p, SharedNetwork: network}
	}
	c := censusWith(t, []binding.Link{link("10.0.0.0/30", "x"), link("10.0.1.0/30", "x"), link("10.0.2.0/30", "")}, "10.0.0.1/32 10.0.2.1/32 10.0.2.2/32")
	agent := &adminv1.Agent{Connected: true, Declined: map[string]uint64{"10.0.0.0/30": 3, "10.0.1.0/30": 4, "10.9.9.0/24": 1, "nonsense": 1}}
	gone := &adminv1.Agent{Declined: map[string]uint64{"10.0.2.0/30": 2}}
	var s Service
	s.NoteSources(&adminv1.SourcesResponse{Sources: []*adminv1.Source{{Agents: []*adminv1.Agent{agent, agent, gone}}}})
	s.NoteSources(&adminv1.SourcesResponse{AgentsMissing: "no leader"})
	var got []string
	for _, p := range s.countDeclined(c).addTo(c.fullest) {
		got = append(got, fmt.Sprint(p.GetUsed(), ": ", diagnose.PoolUse(p)))
	}
	if want := "1: 1 of 8 IPv4 addresses, and 7 declined; 0.5: 2 of 4 IPv4 addresses"; strings.Join(got, "; ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
