package fsm

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// newPushedStory is a story whose sources have no agents.
func newPushedStory(t testingT) *story {
	s := &story{newLog(t), map[string]uint64{}, 0}
	s.clock += 100_000
	return s
}

// TestExpiryIsNoWordOfTheClient lets a client get a lease from source "a" and renew it at source "b". The server of "a" does not learn of the renewal, so
// its copy expires. That expiry must not end the renewed lease.
func TestExpiryIsNoWordOfTheClient(t *testing.T) {
	lease, brief, over := upsert(1), upsert(1), release(1)
	brief.Binding.Valid, over.Reason = 20, binding.Expired
	for _, tc := range []struct {
		name string
		say  func(*story)
	}{
		{"a tells that it has run out", func(s *story) { s.say("a", 40, brief); s.say("b", 50, lease); s.say("a", 60, over) }},
		{"the cluster found it run out, and b is late", func(s *story) { s.say("a", 40, brief); s.tick(100); s.say("b", 50, lease) }},
		{"a has told it, and b is late", func(s *story) { s.say("a", 40, brief); s.say("a", 60, over); s.say("b", 50, lease) }},
		{"b is first", func(s *story) { s.say("b", 50, lease); s.say("a", 40, brief); s.tick(100) }},
	} {
		s := newPushedStory(t)
		tc.say(s)
		if got, want := inForce(t, everywhere(t, s.logs)), "b 00010001 50"; got != want {
			t.Errorf("%s: %q in force, want %q", tc.name, got, want)
		}
	}
}

// TestSweptAddressTakesItsPrefixesAlong sweeps a client that has an address and a delegated prefix, and that came through no relay. Such a prefix is stored
// on the link of the address. Once the address has ended, the prefix belongs on another link, which the sweep has already passed. The prefix must not move
// to that link, because it would escape the sweep.
func TestSweptAddressTakesItsPrefixesAlong(t *testing.T) {
	lease := upsert(1)
	lease.Binding.Chain, lease.Binding.LinkName = nil, nil
	prefix := lease
	prefix.Binding.Kind, prefix.Binding.Prefix = binding.PD, netip.MustParsePrefix("2001:db8:f:100::/56")
	s := newPushedStory(t)
	s.say("a", 50, lease)
	s.say("a", 50, prefix)
	s.sweep("a")
	if left := live(everywhere(t, s.logs)); len(left) != 0 {
		t.Errorf("%v in force behind the sweep", left)
	}
}

// TestForgottenSourceIsListedUntilItsLeasesEnd: `sources forget` waits until the source is gone. Only then may another source list the same leases.
func TestForgottenSourceIsListedUntilItsLeasesEnd(t *testing.T) {
	s := newPushedStory(t)
	s.say("a", 50, upsert(1))
	s.add(AppendForget(nil, "a", store.Forget{}))
	f := everywhere(t, s.logs)
	if got := f.Sources(); len(got) != 1 || !got[0].Sweeping || got[0].Bindings != 1 {
		t.Errorf("%+v, want the source with its lease", got)
	}
	s.tick(100)
	f = everywhere(t, s.logs)
	if got := f.Sources(); len(got) != 0 || len(live(f)) != 0 {
		t.Errorf("%+v, and %v in force, want nothing", got, live(f))
	}
}
