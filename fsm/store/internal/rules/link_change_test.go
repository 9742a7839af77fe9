package rules_test

import (
	"fmt"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// addresses are n leases in 2001:db8:0:SUBNET::/64 that came through no relay.
func addresses(subnet, n int) (out []binding.Change) {
	for i := range n {
		out = append(out, storetest.PrefixOf(subnet<<20|i, func(b *binding.Binding) {
			b.Kind, b.Prefix = binding.NA, netip.MustParsePrefix(fmt.Sprintf("2001:db8:0:%x::1:%x/128", subnet, i))
		}))
	}
	return out
}

// TestChangedLinksMoveAPartAtATime: no log entry moves more than a part of the bindings, and meanwhile a link-address selects at least what it
// does both before and afterwards, and nothing that it selects at neither time.
func TestChangedLinksMoveAPartAtATime(t *testing.T) {
	slowtest.Skip(t)
	const (
		each       = 3 * rules.ReviewLimit * rules.ReviewShare / 2
		a, b, c    = "2001:db8:0:1::/64", "2001:db8:0:2::/64", "2001:db8:0:3::/64"
		inA, inC   = "2001:db8:0:1::1", "2001:db8:0:3::1"
		relay, all = "2001:db8:ffff::1", "2001:db8::/48"
	)
	relayed := func(l binding.Change) binding.Change {
		l.Link.Relays = []netip.Addr{netip.MustParseAddr(relay)}
		return l
	}
	remove := func(label string) binding.Change {
		return binding.Change{Event: binding.RemoveLink, Link: &binding.Link{Label: label}}
	}
	for name, tc := range map[string]struct {
		before, change []binding.Change
		ask            string
		was, then      int
	}{
		"a shared network gets a subnet":   {[]binding.Change{linkOf("x", a, b)}, []binding.Change{linkOf("x", a, b, c)}, inA, 2 * each, 2 * each},
		"and is asked for by its relay":    {[]binding.Change{relayed(linkOf("x", a, b))}, []binding.Change{relayed(linkOf("x", a, b, c))}, relay, 2 * each, 2 * each},
		"a shared network is divided":      {[]binding.Change{linkOf("x", a, b)}, []binding.Change{linkOf("x", a), linkOf("y", b)}, inA, 2 * each, each},
		"subnets are defined at last":      {nil, []binding.Change{linkOf("x", a), linkOf("y", b)}, inA, each, each},
		"a wide link is defined":           {nil, []binding.Change{linkOf("x", all)}, inA, each, 2 * each},
		"a subnet is cut from a wide link": {[]binding.Change{linkOf("x", all)}, []binding.Change{linkOf("y", a)}, inA, 2 * each, each},
		"a wide link is replaced":          {[]binding.Change{linkOf("x", all)}, []binding.Change{remove("x"), linkOf("y", a)}, inA, 2 * each, each},
		"a wide link is removed":           {[]binding.Change{linkOf("x", all)}, []binding.Change{remove("x")}, inA, 2 * each, each},
		"a subnet changes its network":     {[]binding.Change{linkOf("x", a, b), linkOf("y", c)}, []binding.Change{linkOf("x", a), linkOf("y", b, c)}, inC, 0, each},
	} {
		t.Run(name, func(t *testing.T) {
			s := storetest.NewSite(t)
			s.List(north, append(append(tc.before, addresses(1, each)...), addresses(2, each)...)...)
			if got := s.Selected(tc.ask); got != tc.was {
				t.Fatalf("%d leases before the change, want %d", got, tc.was)
			}
			s.CollectMarks(1 << 20)
			s.Send(north, tc.change...)
			entries := 0
			for more := true; more; entries++ {
				if marks, _ := s.TakeMarks(); len(marks) > 2*rules.ReviewLimit {
					t.Fatalf("one entry made %d changes", len(marks))
				}
				if got := s.Selected(tc.ask); got < min(tc.was, tc.then) || got > max(tc.was, tc.then) {
					t.Fatalf("%d leases after %d entries; %d before the change, %d afterwards", got, entries, tc.was, tc.then)
				}
				if entries == 0 {
					s.Restart()
					s.CollectMarks(1 << 20)
				}
				_, more = s.Maintain(storetest.Context(s.Store).Index, s.Now, 1<<20)
			}
			if got := s.Selected(tc.ask); got != tc.then || entries < 2 || storetest.Context(s.Store).Links.Snapshot().Moving() {
				t.Errorf("%d leases after %d entries, want %d", got, entries, tc.then)
			}
		})
	}
}

// TestReviewReachesAllWhileLinksKeepChanging: a change must not send the review back to the first bindings.
func TestReviewReachesAllWhileLinksKeepChanging(t *testing.T) {
	const n = 3 * rules.ReviewLimit * rules.ReviewShare
	s := storetest.NewSite(t)
	s.List(north, append(addresses(1, n), addresses(2, 1)...)...)
	s.Send(north, linkOf("x", "2001:db8:0:2::/64", "2001:db8:0:3::/64"))
	for i := range 8 {
		s.Send(north, linkOf("y", fmt.Sprintf("2001:db8:9:%x::/64", i)))
	}
	if got := s.Selected("2001:db8:0:3::1"); got != 1 {
		t.Errorf("the new link has %d leases, want 1", got)
	}
}

// TestReviewLeavesNothingMisplaced: whatever sources send, list and have forgotten, ticks bring every binding to its link.
func TestReviewLeavesNothingMisplaced(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := storetest.NewSite(t)
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			r := rapid.SampledFrom([]storetest.Reporter{north, north2, east}).Draw(t, "reporter")
			r.Links = rapid.Bool().Draw(t, "links")
			changes := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) binding.Change { return storetest.DrawChange(t, s.Now) }), 1, 5).Draw(t, "changes")
			switch rapid.SampledFrom([]string{"send", "send", "send", "list", "forget", "wait"}).Draw(t, "what") {
			case "send":
				s.Send(r, changes...)
			case "list":
				s.List(r, changes...)
			case "forget":
				s.ForgetAndSettle(r.Source, store.Forget{Agent: rapid.SampledFrom([]string{"", r.Agent}).Draw(t, "agent")})
			case "wait":
				s.Now += 15_000
			}
			s.Settle()
			s.Restart()
			storetest.Table(s.Store).Walk(&record.EntryKey{}, func(lh uint64, r record.Record, e record.Packed) bool {
				if e.State() == binding.Active && storetest.Rules(s.Store).IsMisplaced(lh, r, e) {
					t.Fatalf("%+v is on link %d", r.Unpack(e), record.LinkOf(lh))
				}
				return true
			})
		}
	})
}
