package config

import (
	"errors"
	"strings"
	"testing"
)

func TestAtMostAHundredProblems(t *testing.T) {
	for name, text := range map[string]string{
		"aliases":      "requestors:\n  - &r {name: a, prefixes: [" + strings.Repeat(`"2001:db8::/48",`, 400) + "]}\n" + strings.Repeat("  - *r\n", 40),
		"many aliases": "requestors:\n  - &r {name: a, prefixes: [" + strings.Repeat(`"2001:db8::/48",`, 4000) + "]}\n" + strings.Repeat("  - *r\n", 4000),
		"wrong values": "requestors:\n" + strings.Repeat("  - {name: [], typo: 1}\n", 1000),
		"one key":      strings.Repeat("name: a\n", 20000),
	} {
		_, _, err := Parse("node.yaml", []byte(text), nil)
		if e, ok := errors.AsType[*Error](err); !ok || len(e.Problems) > maxProblems || !strings.Contains(e.Error(), ": there are more") {
			t.Errorf("%s: %.300v", name, err)
		}
	}
}

func TestEndlessFileIsRefused(t *testing.T) {
	if _, _, err := Load("/dev/zero", nil); err == nil || !strings.Contains(err.Error(), "longer than 4194304 octets") {
		t.Error(err)
	}
}
