package rules_test

import "testing"

// The rules are known to give a wrong answer for some rare inputs. "What goes wrong" in DESIGN.md of package copies describes them.
// To list these inputs, search for knownCase.

// knownCase marks an input for which the rules are known to give a wrong answer. It fails the test if the answer is right, so that the list of known cases
// stays up to date.
func knownCase(t *testing.T, isRight bool, what string) {
	t.Helper()
	if isRight {
		t.Errorf("%s: this is right now, so make it an ordinary case", what)
	}
}

// wantAfterRenewal lets the client of v renew its lease at the given number of servers, with correct clocks. It checks that the store then has that lease.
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
