package relays

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/relays"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/renewals"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// onlyIPv4 counts 16 leases on a link with a relay and a pool of 32 addresses. 4 have the relay-id "bng", and the others no option 82.
func onlyIPv4(t *testing.T) *census {
	pools, _ := binding.AppendPool(nil, "198.51.100.10-198.51.100.41")
	changes := []binding.Change{{Event: binding.DefineLink, Link: &binding.Link{
		Label: "cable", Prefixes: []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}, Relays: []netip.Addr{netip.MustParseAddr("198.51.100.1")}, Pools: pools,
	}}}
	for i := range byte(16) {
		l, c := binding.Lease4{Address: netip.AddrFrom4([4]byte{198, 51, 100, 10 + i}), ClientID: []byte{i}}, binding.Change{Event: binding.Upsert}
		if i < 4 {
			l.RelayAgentInfo = []byte("\x0c\x03bng")
		}
		l.Fill(&c.Binding, nil)
		c.Binding.Valid, c.Binding.LastTransaction = 3600, 1000
		changes = append(changes, c)
	}
	s := store.New()
	s.Apply(store.Batch{Index: 1, Clock: 1000, Source: "kea4", Changes: changes})
	view := s.View()
	defer view.Release()
	return takeCensus(t.Context(), newRenewalCount(view, new(renewals.Tracker)))
}

func rosterOf(t *testing.T, relays ...config.Relay) *roster {
	p := config.Policy{Relays: relays}
	requestors, err := policydoc.Requestors(p, nil)
	errtest.Must(t, err)
	return newRoster(p, requestors, true)
}

func TestRelaysThatAskForIPv4(t *testing.T) {
	now, c := time.Now(), onlyIPv4(t)
	outcome := func(kind querylog.Kind, by dhcpv6.QueryType, value string, end querylog.End, leases uint64, ago time.Duration) querylog.Outcome {
		return querylog.Outcome{Kind: kind, Type: by, Value: []byte(value), IPv4: true, End: end, Leases: leases, Count: 1, First: now.Add(-ago), Last: now.Add(-ago)}
	}
	answered, silence := outcome(querylog.UDP, dhcpv6.QueryByAddress, "", querylog.Complete, 1, 0), outcome(querylog.UDP, dhcpv6.QueryByAddress, "", querylog.Unanswered, 0, time.Minute)
	refused6 := outcome(querylog.Bulk, dhcpv6.QueryByClientID, "x", querylog.Refused, 0, time.Minute)
	refused6.IPv4 = false
	for name, tc := range map[string]struct {
		outcomes []querylog.Outcome
		leases   uint64
		findings string
		step     string // the first that fails
		printed  string
	}{
		"by address":          {[]querylog.Outcome{answered}, 16, "", "", "IPv4 udp by address"},
		"by its relay-id":     {[]querylog.Outcome{outcome(querylog.Bulk, dhcpv6.QueryByRelayID, "bng", querylog.Complete, 4, 0)}, 4, "", "", "12 of 16 IPv4 leases have no option 82"},
		"for all":             {[]querylog.Outcome{outcome(querylog.Bulk, leasequery.QueryForAll, "", querylog.Complete, 16, 0)}, 16, "", "", "IPv4 bulk for all"},
		"by another relay-id": {[]querylog.Outcome{outcome(querylog.Bulk, dhcpv6.QueryByRelayID, "x", querylog.Complete, 0, 0)}, 16, "relay-empty", "answer", "no lease has this relay-id"},
		"in doubt":            {[]querylog.Outcome{answered, silence}, 16, "relay-unanswered", "answer", "relay-unanswered"},
		"no longer in doubt":  {[]querylog.Outcome{answered, outcome(querylog.UDP, leasequery.QueryByMAC, "", querylog.Unanswered, 0, 2*time.Minute)}, 16, "", "", "cmts"},
		"refused for IPv6":    {[]querylog.Outcome{outcome(querylog.Bulk, leasequery.QueryByMAC, "m", querylog.Complete, 1, 0), refused6}, 16, "relay-refused", "allowed", "relay-refused"},
	} {
		asked := &adminv1.Requestor{Address: "198.51.100.1", Allowed: true}
		for i := range tc.outcomes {
			asked.Queries = append(asked.Queries, queryOf(&tc.outcomes[i]))
		}
		j := joinRelays(rosterOf(t, config.Relay{Name: "cmts", Addresses: []string{asked.Address}}), queryRecords{requestors: []*adminv1.Requestor{asked}}, c, now)
		report, relay := j.report(), j.list("cmts")[0]
		var ids []string
		for _, f := range diagnose.Find(&adminv1.Overview{Relays: report}) {
			if id := f.GetId(); strings.HasPrefix(id, "relay-") || strings.HasPrefix(id, "leases-") || id == "pool-full" {
				ids = append(ids, id)
			}
		}
		steps, failed := diagnose.Steps(report, relay, nil), ""
		if i := slices.IndexFunc(steps, func(s diagnose.Step) bool { return s.State == diagnose.Failed }); i >= 0 {
			failed = steps[i].ID
		}
		var printed strings.Builder
		errtest.Must(t, relays.PrintAll(&printed, report, []*adminv1.Relay{relay}))
		if relay.GetLeases() != tc.leases || strings.Join(ids, " ") != tc.findings || failed != tc.step || !strings.Contains(printed.String(), tc.printed) {
			t.Errorf("%s: %d leases, findings %q, failed step %q; want %d, %q, %q, and %q in\n%s", name, relay.GetLeases(), ids, failed, tc.leases, tc.findings, tc.step, tc.printed, &printed)
		}
		if l := relay.GetLinks()[0]; l.GetLeases() != 16 || l.GetPoolUsed() != 0.5 || !slices.Equal(l.GetPools(), []string{"198.51.100.10-198.51.100.41"}) {
			t.Errorf("%s: its link is %v", name, l)
		}
	}
}

// TestQueriesOfALostNodeAreNotMissed has a relay of which only DHCPv6 queries are known, while another asks for IPv4 leases.
func TestQueriesOfALostNodeAreNotMissed(t *testing.T) {
	now, c := time.Now(), onlyIPv4(t)
	ago := func(minutes time.Duration) int64 { return now.Add(-minutes * time.Minute).UnixMilli() }
	r := newRoster(config.Policy{Relays: []config.Relay{{Name: "bng", Addresses: []string{"3fff::1"}, RelayID: "62:6e:67"}, {Name: "other", Addresses: []string{"192.0.2.1"}}}}, &leasequery.Policy{}, true)
	for _, tc := range []struct {
		since, asked int64
		want         uint64
	}{{ago(5), ago(9), 0}, {ago(5), ago(1), 0}, {ago(5), ago(4), 4}} {
		m := queryRecords{since: tc.since, requestors: []*adminv1.Requestor{
			{Address: "3fff::1", Allowed: true, Queries: []*adminv1.RelayQuery{{Kind: adminv1.RelayQuery_BULK, FirstMs: tc.asked, LastMs: tc.asked}}},
			{Address: "192.0.2.1", Allowed: true, Queries: []*adminv1.RelayQuery{{Kind: adminv1.RelayQuery_UDP, Ipv4: true}}},
		}}
		if got := joinRelays(r, m, c, now).report().GetUnaskedLeases(); got != tc.want {
			t.Errorf("%+v: nobody has asked for %d leases", tc, got)
		}
	}
}

func TestLeasesOfRelaysThatHaveNotAsked(t *testing.T) {
	c := onlyIPv4(t)
	entry := func(name, address string) config.Relay { return config.Relay{Name: name, Addresses: []string{address}} }
	for name, tc := range map[string]struct {
		policy        []config.Relay
		asker, search string
		want          string
	}{
		"an address on the link": {[]config.Relay{entry("a", "198.51.100.1")}, "", "", "a 16"},
		"two on one link":        {[]config.Relay{entry("a", "198.51.100.1"), entry("b", "198.51.100.2")}, "", "", "a 16, b 16"},
		"beside one with a relay-id": {
			[]config.Relay{entry("a", "198.51.100.1"), {Name: "b", Addresses: []string{"198.51.100.2"}, RelayID: "62:6e:67"}}, "", "", "a 12, b 4"},
		"a prefix around the link":    {[]config.Relay{entry("pfx", "198.51.0.0/16")}, "", "", "pfx 16"},
		"a prefix, and another asks":  {[]config.Relay{entry("pfx", "198.51.100.0/30"), entry("lo", "127.0.0.1")}, "127.0.0.1", "", "lo 0, pfx 16"},
		"a prefix of a named relay":   {[]config.Relay{entry("pfx", "198.51.100.0/30"), entry("a", "198.51.100.1"), entry("lo", "127.0.0.1")}, "127.0.0.1", "", "a 16, lo 0"},
		"a member has all leases":     {[]config.Relay{entry("pfx", "198.51.0.0/16")}, "198.51.100.1", "pfx", "198.51.100.1 16"},
		"a member has not all leases": {[]config.Relay{entry("pfx", "198.51.0.0/16")}, "198.51.7.1", "pfx", "198.51.7.1 0, pfx 16"},
	} {
		var m queryRecords
		if tc.asker != "" {
			m.requestors = []*adminv1.Requestor{{Address: tc.asker, Allowed: true, Queries: []*adminv1.RelayQuery{{Kind: adminv1.RelayQuery_UDP}}}}
		}
		var got []string
		for _, x := range joinRelays(rosterOf(t, tc.policy...), m, c, time.Now()).list(tc.search) {
			got = append(got, fmt.Sprint(x.GetName(), " ", x.GetLeases()))
		}
		if strings.Join(got, ", ") != tc.want {
			t.Errorf("%s: %q, want %s", name, got, tc.want)
		}
	}
}
