package history

import "testing"

func TestParsePair(t *testing.T) {
	for _, line := range []string{"192.0.2.1,1795611787", "1795611787\t192.0.2.1", `"192.0.2.1";"Wed, 25 Nov 2026 14:03:07 +0100"`,
		"192[.]0[.]2[.]1:4711 [25/Nov/2026:14:03:07 +0100]", "2026-11-25 13:03:07 UTC, 192.0.2.1,", "(192.0.2.1). 1795611787", "192.0.2.1/24 1795611787", "[::ffff:192.0.2.1]:80 1795611787"} {
		if a, at, err := parsePair(line); err != nil || a.String() != "192.0.2.1/32" || at.Unix() != 1795611787 {
			t.Errorf("%q: %v, %v, %v", line, a, at, err)
		}
	}
	for _, line := range []string{"192.0.2.1", "192.0.2.1,192.0.2.2,1795611787", "192.0.2.1 2026-11-25 13:03:07", "192.0.2.256,1795611787"} {
		if a, at, err := parsePair(line); err == nil {
			t.Errorf("%q is read as %v at %v", line, a, at)
		}
	}
}
