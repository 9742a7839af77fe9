package rules_test

import "testing"

// Some rare inputs go wrong. Each needs three faults at once, or a wrong clock with another fault, and the client's next renewal settles it.
// Search for knownCase to list them.

// knownCase checks that such an input still goes wrong, so that the list stays true.
func knownCase(t *testing.T, isRight bool, what string) {
	t.Helper()
	if isRight {
		t.Errorf("%s: this is right now, so make it an ordinary case", what)
	}
}

// wantAfterRenewal lets the client of v renew at both servers, by right clocks.
func (s pairOfServers) wantAfterRenewal(t *testing.T, v version, servers int) {
	t.Helper()
	s.Now += 20_000
	v.second = int((s.Now - s.start) / 1000)
	for server := range servers {
		s.play(server, seen, v, 0, 0)
	}
	if _, is := s.stored(v); !is {
		t.Errorf("a renewal has not brought client %d at port %d", v.client, v.port)
	}
}
