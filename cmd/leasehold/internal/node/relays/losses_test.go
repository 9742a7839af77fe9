package relays

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/policy"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/renewals"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// twoLinks returns a census with 3 leases on link 1 and 2 leases on link 2, in each address family. The IPv6 leases came through the relay 3fff::7, which
// has the relay-id 000201.
func twoLinks(t *testing.T) *census {
	var six, four []binding.Change
	for link, leases := range []int{1: 3, 2: 2} {
		define := func(format string) binding.Change {
			return binding.Change{Event: binding.DefineLink, Link: &binding.Link{Label: fmt.Sprint(link), Prefixes: []netip.Prefix{netip.MustParsePrefix(fmt.Sprintf(format, link))}}}
		}
		six, four = append(six, define("2001:db8:%d::/64")), append(four, define("10.%d.0.0/24"))
		for i := range leases {
			a := netip.MustParseAddr(fmt.Sprintf("2001:db8:%d::1:%d", link, i))
			chain := binding.AppendChain(nil, netip.MustParseAddr("3fff::7"), []binding.Level{{Link: a.Prev(), Peer: netip.IPv6Loopback(), Options: []byte{0, 53, 0, 3, 0, 2, 1}}})
			b := binding.Binding{Prefix: netip.PrefixFrom(a, 128), DUID: a.AsSlice(), Valid: 3600, LastTransaction: 1000, Chain: chain}
			six = append(six, binding.Change{Event: binding.Upsert, Binding: b})
			l, c := binding.Lease4{Address: netip.AddrFrom4([4]byte{10, byte(link), 0, byte(10 + i)}), ClientID: a.AsSlice()}, binding.Change{Event: binding.Upsert}
			l.Fill(&c.Binding, nil)
			c.Binding.Valid, c.Binding.LastTransaction = 3600, 1000
			four = append(four, c)
		}
	}
	s := store.New()
	s.Apply(store.Batch{Index: 1, Clock: 1000, Source: "six", Changes: six})
	s.Apply(store.Batch{Index: 2, Clock: 1000, Source: "four", Changes: four})
	view := s.View()
	defer view.Release()
	return takeCensus(t.Context(), newRenewalCount(view, new(renewals.Tracker)))
}

func rulesOf(t *testing.T, text string) policy.Rules {
	file := filepath.Join(t.TempDir(), "policy.yaml")
	errtest.Must(t, os.WriteFile(file, []byte(text), 0o600))
	p, err := config.LoadPolicy(file)
	errtest.Must(t, err)
	requestors, err := policydoc.Requestors(p, nil)
	errtest.Must(t, err)
	return policy.Rules{Policy: p, Requestors: requestors}
}

func TestLosses(t *testing.T) {
	const bng, group = "relays: [{name: bng, addresses: ['3fff::7'], relay_id: '000201'}]\n", "relays: [{name: all, addresses: ['3fff::/48', 10.0.0.0/8]}]\n"
	only := func(from, link string) string {
		return fmt.Sprintf("requestors: [{prefixes: ['%s'], restricted: {links: ['%s']}}]", from, link)
	}
	judge := policyJudge{twoLinks(t), true}
	for name, tc := range map[string]struct {
		old, next string
		lost      uint64
	}{
		"no change":              {bng, bng, 0},
		"a new name":             {bng, "relays: [{name: b, addresses: ['3fff::7'], relay_id: '000201'}]", 0},
		"one more address":       {bng, "relays: [{name: bng, addresses: ['3fff::7', '3fff::8'], relay_id: '000201'}]", 0},
		"a mistyped address":     {bng, "relays: [{name: bng, addresses: ['3fff::8'], relay_id: '000201'}]", 5},
		"no IPv4 address":        {"relays: [{name: bng, addresses: ['3fff::7', 10.2.0.1]}]", "relays: [{name: bng, addresses: ['3fff::7']}]", 2},
		"fewer, but others":      {bng + only("3fff::7/128", "2001:db8:2::/64"), bng + only("3fff::7/128", "2001:db8:1::/64"), 2},
		"a limited IPv4 group":   {group, group + only("10.0.0.0/8", "10.1.0.0/16"), 2},
		"a relay leaves a group": {group, "relays: [{name: all, addresses: ['3fff::/48', 10.0.0.0/8]}, {name: bng, addresses: ['3fff::7']}]\n" + only("3fff::7/128", "2001:db8:2::/64"), 3},
		"an id that leases lack": {"relays: [{name: c, addresses: [10.1.0.1]}]", "relays: [{name: c, addresses: [10.1.0.1], relay_id: '0102'}]", 3},
	} {
		var lost uint64
		for _, l := range judge.Losses(rulesOf(t, tc.old), rulesOf(t, tc.next)) {
			lost += l.Leases
		}
		if lost != tc.lost {
			t.Errorf("%s: %d leases are lost, want %d", name, lost, tc.lost)
		}
	}
}
