package store

import (
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

func through(linkAddress string) func(*binding.Binding) {
	return func(b *binding.Binding) {
		b.Chain = binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.MustParseAddr(linkAddress), Peer: netip.MustParseAddr("fe80::2")}})
	}
}

func TestLeaseThatReturnsKeepsItsRelays(t *testing.T) {
	first := prefixOf(1, through("2001:db8:1::1"), named("1"), validFor(200))
	release := func(s *site) { s.send(north, endOf(first, binding.Released)) }
	wait := func(d time.Duration) func(*site) {
		return func(s *site) { s.now = s.now.Add(d); s.settle() }
	}
	for name, tc := range map[string]struct {
		steps   []func(*site)
		from    reporter
		returns func(*binding.Binding)
		keeps   bool
	}{
		"its release was not reported":  {nil, north, named("1"), true},
		"after a release":               {[]func(*site){release}, north, named("1"), true},
		"an hour after a release":       {[]func(*site){release, wait(time.Hour), (*site).restart}, north, named("1"), true},
		"an hour after its expiry":      {[]func(*site){wait(200 * time.Second), wait(time.Hour), (*site).restart}, north, named("1"), true},
		"at the other server of a pair": {[]func(*site){release}, north2, named("1"), true},
		"without a name for its link":   {[]func(*site){release}, north, named(""), true},
		"after three hours":             {[]func(*site){release, wait(3 * time.Hour)}, north, named("1"), false},
		"on another link":               {[]func(*site){release}, north, named("2"), false},
		"with another IAID":             {[]func(*site){release}, north, func(b *binding.Binding) { b.LinkName, b.IAID = []byte("1"), 2 }, false},
		"for another client":            {[]func(*site){release}, north, func(b *binding.Binding) { b.LinkName, b.DUID = []byte("1"), []byte("client 01") }, false},
	} {
		for _, links := range [][]binding.Change{nil, {linkOf("1", "2001:db8:1::/64"), linkOf("2", "2001:db8:2::/64")}} {
			t.Run(name, func(t *testing.T) {
				s := newSite(t)
				s.list(north, append(links, first)...)
				for _, step := range tc.steps {
					step(s)
				}
				s.now += 5000
				back := prefixOf(1, atSecond(int(s.now/1000)), tc.returns)
				s.send(tc.from, back)
				mark := s.mark
				s.list(tc.from, back)
				if e, ok := s.inForce()[1]; !ok || (e.Chain == string(first.Binding.Chain)) != tc.keeps || s.mark != mark {
					t.Errorf("with %d links: %+v; its repetition made %d changes", len(links), e, s.mark-mark)
				}
			})
		}
	}
}

// TestLeaseThatReturnsAtAnotherPort: the client's new address shows where it is now.
func TestLeaseThatReturnsAtAnotherPort(t *testing.T) {
	s := newSite(t)
	first := prefixOf(1, through("2001:db8:1::1"), named("1"))
	s.list(north, linkOf("1", "2001:db8:1::/64"), first, endOf(first, binding.Released))
	s.send(north, prefixOf(1, atSecond(990), through("2001:db8:1::2"), func(b *binding.Binding) {
		b.Kind, b.Prefix = binding.NA, netip.MustParsePrefix("2001:db8:1::7/128")
	}), prefixOf(1, atSecond(990), named("1")))
	if e := s.inForce()[1]; e.Kind != binding.PD || e.Chain != "" {
		t.Errorf("the prefix is %+v, want it without relays of its own", e)
	}
}

// TestEndThatIsKeptForItsRelaysBlocksNothing: once its time would be over, an older lease of another source takes effect.
func TestEndThatIsKeptForItsRelaysBlocksNothing(t *testing.T) {
	s := newSite(t)
	first := prefixOf(1, through("2001:db8:1::1"), validFor(200))
	s.list(north, first, endOf(first, binding.Released))
	s.now = s.now.Add(defaultHistory)
	s.list(east, prefixOf(1, atSecond(800), func(b *binding.Binding) { b.DUID = []byte("client 2") }))
	s.wantOwners(map[int]string{2: "east"})
}

// TestClientReturnsInTheSecondOfItsRelease: an agent that has restarted meanwhile reports the new lease. The lease that was released stays ended.
func TestClientReturnsInTheSecondOfItsRelease(t *testing.T) {
	for second, want := range map[int]map[int]string{900: nil, 998: nil, 999: nil, 1000: {1: "north"}} {
		s := newSite(t)
		s.now += 1000
		s.list(north, prefixOf(1, atSecond(999)))
		s.send(north, endOf(prefixOf(1, func(b *binding.Binding) { b.LastTransaction = 1_000_200 }), binding.Released))
		s.list(north2, prefixOf(1, atSecond(second)))
		s.wantOwners(nil) // the other server of a pair has not heard of the release yet
		restarted := north
		restarted.Epoch = 9
		s.list(restarted, prefixOf(1, atSecond(second)))
		s.wantOwners(want)
	}
}
