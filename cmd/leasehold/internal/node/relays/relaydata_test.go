package relays

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/renewals"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// warningsAbout stores the given leases on the link 2001:db8:1::/64, with a policy that has only the given relay. It returns the ids of the resulting
// warnings, concatenated.
func warningsAbout(t *testing.T, relay config.Relay, leases ...binding.Binding) (ids string) {
	link := &binding.Link{Label: "l", Names: []string{"1"}, Prefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8:1::/64")}}
	changes := []binding.Change{{Event: binding.DefineLink, Link: link}}
	for i, b := range leases {
		b.DUID, b.Valid, b.LastTransaction, b.LinkName = []byte{0, 2, byte(i)}, 7200, binding.Time(1000+i), []byte("1")
		changes = append(changes, binding.Change{Event: binding.Upsert, Binding: b})
	}
	s, p := store.New(), config.Policy{Relays: []config.Relay{relay}}
	s.Apply(store.Batch{Index: 1, Clock: 5000, Source: "kea", Changes: changes})
	view := s.View()
	defer view.Release()
	requestors, err := policydoc.Requestors(p, nil)
	errtest.Must(t, err)
	j := joinRelays(newRoster(p, requestors, true), queryRecords{}, takeCensus(t.Context(), newRenewalCount(view, new(renewals.Tracker))), time.Now())
	for _, f := range diagnose.Find(&adminv1.Overview{Relays: j.report()}) {
		if f.GetSeverity() != diagnose.Note {
			ids += f.GetId()
		}
	}
	return ids
}

func TestFreshLeasesWithoutRelayData(t *testing.T) {
	chain := binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.MustParseAddr("2001:db8:1::1"), Peer: netip.MustParseAddr("fe80::1"), Options: []byte{0, 53, 0, 3, 0, 2, 1}}})
	elsewhere := config.Relay{Name: "bng", Addresses: []string{"3fff::1"}}
	withID, onLink := config.Relay{Name: "bng", Addresses: []string{"3fff::1"}, RelayID: "000201"}, config.Relay{Name: "bng", Addresses: []string{"2001:db8:1::1"}}
	for _, tc := range []struct {
		relay  config.Relay
		leases string // one character for each lease, the oldest first: "r" has relay data, and "-" has none
		want   string
	}{
		{withID, "-", diagnose.LeasesNoRelayData},
		{onLink, "-", diagnose.LeasesNoRelayData},
		{elsewhere, "----", ""}, // nothing says that the link has a relay
		{elsewhere, "rr---", diagnose.LeasesNoRelayData},
		{withID, "rr--", ""},
		{withID, "----r", ""}, // the newest lease has relay data, so the cause has been fixed
	} {
		var leases []binding.Binding
		for i, has := range tc.leases {
			if leases = append(leases, binding.Binding{Kind: binding.PD, Prefix: netip.MustParsePrefix(fmt.Sprintf("2001:db8:a:%x00::/56", i+1))}); has == 'r' {
				leases[i].Chain = chain
			}
		}
		if got := warningsAbout(t, tc.relay, leases...); got != tc.want {
			t.Errorf("%s with %+v: %q, want %q", tc.leases, tc.relay, got, tc.want)
		}
	}
}

func TestPrefixInThatOfAnotherClient(t *testing.T) {
	for inner, want := range map[string]string{"2001:db8:a:110::/60": "prefixes-nested", "2001:db8:a:210::/60": ""} {
		got := warningsAbout(t, config.Relay{Name: "bng", Addresses: []string{"3fff::1"}},
			binding.Binding{Kind: binding.PD, Prefix: netip.MustParsePrefix("2001:db8:a:100::/56")}, binding.Binding{Kind: binding.PD, Prefix: netip.MustParsePrefix(inner)})
		if got != want {
			t.Errorf("%s: %q, want %q", inner, got, want)
		}
	}
}
