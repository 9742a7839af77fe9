package relays

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/renewals"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// threeRelays has ten leases of an hour ago on each of the links 2001:db8:N::/64, with the relay-id 00:02:0N, for N from 1 to 3.
func threeRelays(t *testing.T) *store.View {
	var changes []binding.Change
	for i := range byte(30) {
		n := 1 + i%3
		a := [16]byte{0x20, 1, 0xd, 0xb8, 0, n, 15: 1}
		chain := binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.AddrFrom16(a), Peer: netip.MustParseAddr("fe80::1"), Options: []byte{0, 53, 0, 3, 0, 2, n}}})
		a[14] = 1 + i
		changes = append(changes, binding.Change{Event: binding.Upsert, Binding: binding.Binding{
			Prefix: netip.PrefixFrom(netip.AddrFrom16(a), 128), DUID: a[:], Valid: 7200, LastTransaction: 1000, Chain: chain}})
	}
	s := store.New()
	s.Apply(store.Batch{Index: 1, Clock: 3_600_000, Source: "kea", Changes: changes})
	view := s.View()
	t.Cleanup(view.Release)
	return view
}

func TestGreenNeedsEvidence(t *testing.T) {
	view, now := threeRelays(t), time.Now()
	const me, other, stranger = "3fff::1", "3fff::2", "3fff:9::1"
	type query = *adminv1.RelayQuery
	ask := func(from, by, value string, leases uint64, secondsAgo int64) query {
		at := now.UnixMilli() - 1000*secondsAgo
		return &adminv1.RelayQuery{From: from, Kind: adminv1.RelayQuery_BULK, End: adminv1.RelayQuery_COMPLETE, Type: by, Value: value, Leases: leases,
			FirstMs: at, LastMs: at, RelayData: true, Stranger: from == stranger}
	}
	id := func(from string, n int, leases uint64, ago int64) query {
		return ask(from, diagnose.ByRelayID, fmt.Sprint("00:02:0", n), leases, ago)
	}
	link := func(from string, n int, leases uint64, ago int64) query {
		return ask(from, diagnose.ByLink, fmt.Sprintf("2001:db8:%d::1", n), leases, ago)
	}
	with := func(q, more query) query { proto.Merge(q, more); return q }
	for name, tc := range map[string]struct {
		queries    []query
		restricted bool
		ends       time.Duration // its certificate
		want       string        // the finding of the first failed step, or the state of step 5; then the warnings about it
	}{
		"served":                      {queries: []query{id(me, 1, 10, 50)}, want: "ok"},
		"an old success":              {queries: []query{id(me, 1, 10, 600)}, want: "unknown"},
		"asks node after node":        {queries: []query{id(me, 1, 10, 22), id(me, 1, 10, 21), id(me, 1, 10, 20)}, want: "unknown"},
		"leaves a link out":           {queries: []query{link(me, 1, 10, 90), link(me, 2, 10, 90), link(me, 1, 10, 50)}, want: "relay-incomplete"},
		"only another has asked":      {queries: []query{id(other, 1, 10, 50)}, want: "unknown"},
		"only a trial":                {queries: []query{with(id(me, 1, 10, 50), &adminv1.RelayQuery{Trial: true})}, want: "unknown"},
		"only UDP":                    {queries: []query{with(ask(me, diagnose.ByAddress, "", 1, 50), &adminv1.RelayQuery{Kind: adminv1.RelayQuery_UDP})}, want: "unknown"},
		"only a span of time":         {queries: []query{with(id(me, 1, 2, 50), &adminv1.RelayQuery{Narrowed: true})}, want: "unknown"},
		"another's answer is no cure": {queries: []query{id(me, 9, 0, 50), id(other, 2, 10, 30)}, want: "relay-empty relay-empty:20"},
		"restricted to other links":   {queries: []query{link(me, 1, 0, 50)}, restricted: true, want: "relay-incomplete relay-incomplete:10"},
		"renumbered":                  {queries: []query{link(me, 1, 10, 90), link(me, 9, 0, 50)}, want: "relay-empty relay-empty:10"},
		"a link without DHCPv6":       {queries: []query{link(me, 1, 10, 51), link(me, 9, 0, 50)}, want: "ok"},
		"one link is cut off":         {queries: []query{with(link(me, 1, 3, 51), &adminv1.RelayQuery{End: adminv1.RelayQuery_CUT_OFF}), link(me, 2, 10, 50)}, want: "relay-cut-off relay-cut-off:20"},
		"a further link comes up":     {queries: []query{link(me, 1, 10, 90), link(me, 2, 10, 50)}, want: "ok"},
		"its neighbour's link":        {queries: []query{link(me, 1, 10, 90), link(other, 2, 10, 90), link(me, 2, 10, 50)}, want: "relay-incomplete relay-incomplete:10"},
		"changed to another relay-id": {queries: []query{id(me, 1, 10, 90), id(me, 2, 10, 50)}, want: "relay-incomplete relay-incomplete:10"},
		"a copied relay-id":           {queries: []query{id(other, 2, 10, 90), id(me, 2, 10, 50)}, want: "relay-id-shared relay-id-shared:10"},
		"the copy is corrected":       {queries: []query{id(other, 2, 10, 90), id(me, 2, 10, 50), id(me, 1, 10, 30)}, want: "ok"},
		"the agent was late":          {queries: []query{id(me, 1, 4, 50)}, want: "relay-incomplete relay-incomplete:6"},
		"its clients came later":      {queries: []query{id(me, 1, 4, 4000)}, want: "unknown"},
		"a new address":               {queries: []query{id(me, 1, 10, 90), with(id(stranger, 1, 0, 50), &adminv1.RelayQuery{End: adminv1.RelayQuery_REFUSED})}, want: "relay-unknown"},
		"its certificate ends":        {queries: []query{id(me, 1, 10, 50)}, ends: 24 * time.Hour, want: "ok relay-certificate:10"},
	} {
		p := config.Policy{Relays: []config.Relay{{Name: config.InitEntryName, Addresses: []string{"3fff::/64"}}}}
		if tc.restricted {
			errtest.Must(t, json.Unmarshal([]byte(`[{"prefixes":["3fff::/64"],"restricted":{"links":["2001:db8:2::/64"]}}]`), &p.Requestors))
		}
		requestors, err := policydoc.Requestors(p, nil)
		errtest.Must(t, err)
		var m queryRecords
		for _, q := range tc.queries {
			r := &adminv1.Requestor{Address: q.GetFrom(), Allowed: !q.GetStranger(), Whole: true, Queries: []query{q}}
			if m.requestors = append(m.requestors, r); tc.ends > 0 {
				r.CertificateNotAfter = now.Add(tc.ends).Unix()
			}
		}
		j := joinRelays(newRoster(p, requestors, true), m, takeCensus(t.Context(), newRenewalCount(view, new(renewals.Tracker))), now)
		j.findUnsent(view, &unsentCache{})
		steps := diagnose.Steps(j.report(), j.list(me)[0], nil)
		got := steps[4].State
		if i := slices.IndexFunc(steps, func(s diagnose.Step) bool { return s.State == diagnose.Failed }); i >= 0 {
			got = steps[i].Finding
		}
		for _, f := range diagnose.Find(&adminv1.Overview{Relays: j.report()}) {
			if f.GetSubject() == me && f.GetSeverity() != diagnose.Note {
				got += fmt.Sprintf(" %s:%d", f.GetId(), f.GetCustomers())
			}
		}
		if got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
