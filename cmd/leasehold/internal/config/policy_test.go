package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestMistakesInAPolicyAreNamedWithTheirLine(t *testing.T) {
	var large strings.Builder
	large.WriteString("relays:\n")
	for i := range 10_000 {
		fmt.Fprintf(&large, "- {name: r%d, addresses: ['2001:db8::%x'], relay_id: ab%0258x}\n", i, i, i)
	}
	for text, want := range map[string]string{
		"requestors:\n- prefixes: ['::/0']\n- prefixes: ['::/0']\n":                       "line 3: requestors[1].prefixes[0]: ::/0 is already in requestors[0]",
		"requestors:\n- {name: \"a\\nb\", prefixes: ['::/0']}\n":                          `line 2: requestors[0].name: "a\nb" has a control character`,
		"requestors:\n- prefixes: ['::/0']\n  restricted:\n":                              "line 3: requestors[0].restricted: has no value",
		"requestors:\n- {prefixes: ['::/0'], rate: .nan}\n":                               "line 2: requestors[0].rate",
		"relays:\n- {name: \"a\\u202eb\", addresses: ['::1']}\n":                          `line 2: relays[0].name: "a\u202eb" has a control character`,
		"relays:\n- {name: a, addresses: ['::1']}\n- {name: b, addresses: ['::1/128']}\n": "line 3: relays[1].addresses[0]: ::1/128 is already in relay a",
		"relays:\n- {name: a, addresses: ['::1']}\n- {name: a, addresses: ['::2']}\n":     `line 3: relays[1].name: "a" is already the name of relays[0]`,
		"relays:\n- {name: a, addresses: ['fe80::1%eth0']}\n":                             "line 2: relays[0].addresses[0]: \"fe80::1%eth0\", want an address without a zone",
		"relays:\n- {name: a, addresses: ['2001:db8::1/48']}\n":                           "did you mean 2001:db8::/48?",
		"relays:\n- {name: a}\n":                                                          "line 2: relays[0].addresses: is empty",
		"relays:\n- {name: add, addresses: ['::1']}\n":                                    "choose another name",
		"relays:\n- {name: a, addresses: ['::1'], relay_id: bng}\n":                       "line 2: relays[0].relay_id",
		"version: 1\nrelay: []\n":                                                         "line 2: ",
		large.String():                                                                    "line 10001: relays[9999]: the policy has ",
	} {
		file := filepath.Join(t.TempDir(), "policy.yaml")
		errtest.Must(t, os.WriteFile(file, []byte(text), 0o644))
		if _, err := LoadPolicy(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.200s\n%.300v, want %q", text, err, want)
		}
	}
}
