package rules_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

func through(linkAddress string) func(*binding.Binding) {
	return func(b *binding.Binding) {
		b.Chain = binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.MustParseAddr(linkAddress), Peer: netip.MustParseAddr("fe80::2")}})
	}
}

func TestLeaseThatReturnsKeepsItsRelays(t *testing.T) {
	first := storetest.PrefixOf(1, through("2001:db8:1::1"), named("1"), validFor(200))
	release := func(s *storetest.Site) { s.Send(north, endOf(first, binding.Released)) }
	wait := func(d time.Duration) func(*storetest.Site) {
		return func(s *storetest.Site) { s.Now = s.Now.Add(d); s.Settle() }
	}
	for name, tc := range map[string]struct {
		steps   []func(*storetest.Site)
		from    storetest.Reporter
		returns func(*binding.Binding)
		keeps   bool
	}{
		"its release was not reported":  {nil, north, named("1"), true},
		"after a release":               {[]func(*storetest.Site){release}, north, named("1"), true},
		"an hour after a release":       {[]func(*storetest.Site){release, wait(time.Hour), (*storetest.Site).Restart}, north, named("1"), true},
		"an hour after its expiry":      {[]func(*storetest.Site){wait(200 * time.Second), wait(time.Hour), (*storetest.Site).Restart}, north, named("1"), true},
		"at the other server of a pair": {[]func(*storetest.Site){release}, north2, named("1"), true},
		"without a name for its link":   {[]func(*storetest.Site){release}, north, named(""), true},
		"after three hours":             {[]func(*storetest.Site){release, wait(3 * time.Hour)}, north, named("1"), false},
		"on another link":               {[]func(*storetest.Site){release}, north, named("2"), false},
		"with another IAID":             {[]func(*storetest.Site){release}, north, func(b *binding.Binding) { b.LinkName, b.IAID = []byte("1"), 2 }, false},
		"for another client":            {[]func(*storetest.Site){release}, north, func(b *binding.Binding) { b.LinkName, b.DUID = []byte("1"), []byte("client 01") }, false},
	} {
		for _, links := range [][]binding.Change{nil, {linkOf("1", "2001:db8:1::/64"), linkOf("2", "2001:db8:2::/64")}} {
			t.Run(name, func(t *testing.T) {
				s := storetest.NewSite(t)
				s.List(north, append(links, first)...)
				for _, step := range tc.steps {
					step(s)
				}
				s.Now += 5000
				back := storetest.PrefixOf(1, atSecond(int(s.Now/1000)), tc.returns)
				s.Send(tc.from, back)
				mark := s.Change()
				s.List(tc.from, back)
				if e, ok := s.InForce()[1]; !ok || (e.Chain == string(first.Binding.Chain)) != tc.keeps || s.Change() != mark {
					t.Errorf("with %d links: %+v; its repetition made %d changes", len(links), e, s.Change()-mark)
				}
			})
		}
	}
}

// TestLeaseThatReturnsAtAnotherPort: the client's new address shows where it is now.
func TestLeaseThatReturnsAtAnotherPort(t *testing.T) {
	s := storetest.NewSite(t)
	first := storetest.PrefixOf(1, through("2001:db8:1::1"), named("1"))
	s.List(north, linkOf("1", "2001:db8:1::/64"), first, endOf(first, binding.Released))
	s.Send(north, storetest.PrefixOf(1, atSecond(990), through("2001:db8:1::2"), func(b *binding.Binding) {
		b.Kind, b.Prefix = binding.NA, netip.MustParsePrefix("2001:db8:1::7/128")
	}), storetest.PrefixOf(1, atSecond(990), named("1")))
	if e := s.InForce()[1]; e.Kind != binding.PD || e.Chain != "" {
		t.Errorf("the prefix is %+v, want it without relays of its own", e)
	}
}

// A client releases its prefix, and returns at another port, or without a relay. Kea reports that like a return at the same port.
func TestLeaseThatReturnsAtAPortThatKeaOmits(t *testing.T) {
	s := storetest.NewSite(t)
	first := storetest.PrefixOf(1, through("2001:db8:1::1"), named("1"))
	s.List(north, linkOf("1", "2001:db8:1::/64"), first, endOf(first, binding.Released))
	s.Now += 5000
	s.Send(north, storetest.PrefixOf(1, atSecond(int(s.Now/1000)), named("1")))
	knownCase(t, s.InForce()[1].Chain != string(first.Binding.Chain), "the prefix has its former port")
	s.Now += 5000
	renewed := storetest.PrefixOf(1, atSecond(int(s.Now/1000)), named("1"), through("2001:db8:1::2"))
	if s.Send(north, renewed); s.InForce()[1].Chain != string(renewed.Binding.Chain) {
		t.Error("the renewal has not brought the new port")
	}
}

// TestEndThatIsKeptForItsRelaysBlocksNothing: once its time would be over, an older lease of another source takes effect.
func TestEndThatIsKeptForItsRelaysBlocksNothing(t *testing.T) {
	s := storetest.NewSite(t)
	first := storetest.PrefixOf(1, through("2001:db8:1::1"), validFor(200))
	s.List(north, first, endOf(first, binding.Released))
	s.Now += storetest.Table(s.Store).History
	s.List(east, storetest.PrefixOf(1, atSecond(800), func(b *binding.Binding) { b.DUID = []byte("client 2") }))
	s.WantOwners(map[int]string{2: "east"})
}

// TestClientReturnsInTheSecondOfItsRelease: a client releases its lease, and gets it again within the same second. An agent that has restarted meanwhile
// lists the new lease, which must become active. A listed lease that is older than the released one must stay ended.
func TestClientReturnsInTheSecondOfItsRelease(t *testing.T) {
	for second, want := range map[int]map[int]string{900: nil, 998: nil, 999: {1: "north"}, 1000: {1: "north"}} {
		s := storetest.NewSite(t)
		s.Now += 1000
		s.List(north, storetest.PrefixOf(1, atSecond(999)))
		s.Send(north, endOf(storetest.PrefixOf(1, func(b *binding.Binding) { b.LastTransaction = 1_000_200 }), binding.Released))
		s.List(north2, storetest.PrefixOf(1, atSecond(second)))
		if second <= 999 {
			s.WantOwners(nil) // the partner has not got the release yet, so its copy must not bring the lease back
		}
		restarted := north
		restarted.Epoch = 9
		s.List(restarted, storetest.PrefixOf(1, atSecond(second)))
		s.WantOwners(want)
	}
}
