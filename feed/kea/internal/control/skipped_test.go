package control_test

import (
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestWhatWasReadStaysInUse(t *testing.T) {
	many, err := json.Marshal(manySubnets(1025))
	errtest.Must(t, err)
	const one, hole = `{"id": 1, "subnet": "2001:db8:1::/64"}`, `<?include "/nowhere/secret.json"?>`
	for _, tc := range []struct {
		text, want          string
		known, lacksSubnets bool
	}{
		{`"shared-networks": [{"name": "empty"}], "subnet6": [{"subnet": "2001:db8:1::/64"}]`, "", true, false},
		{`"shared-networks": [{"name": "a", "subnet6": ` + string(many) + `}]`, "shared-network a has 1025 prefixes, and the limit is 1024", true, true},
		{`"subnet6": [` + one + `, {"id": 2, "subnet": "::/0"}]`, "subnet 2 is skipped", true, true},
		{`"subnet6": [{"id": 1, "subnet": "2001:db8:1::/64", "pools": [{"pool": "x"}]}]`, "a pool is skipped", true, false},
		{`"lease-database": ` + hole + `, "subnet6": [` + one + `]`, "secret.json", false, false},
		{`"lease-database": {"type": "mysql", "password": ` + hole + `}, "subnet6": [` + one + `]`, "secret.json", false, false},
		{`"subnet6": [` + hole + `, ` + one + `, ` + hole + `, ` + hole + `]`, "secret.json", false, false},
	} {
		s := &control.LinkReader{File: keatest.WriteFile(t, "kea.conf", `{"Dhcp6": {`+tc.text+`}}`), Logger: slog.New(slog.DiscardHandler)}
		links, known, err := s.Read(t.Context())
		var set problem.Set
		s.Report(&set)
		got, setup := set.List().Skipped(), s.Setup()
		if err != nil || len(links) != 1 || known != tc.known || setup.Known != tc.known || setup.LacksSubnets != tc.lacksSubnets ||
			!strings.Contains(got, tc.want) || (got == "") != (tc.want == "") || set.List().Trouble() != "" {
			t.Errorf("%.100s: %d links, known %v, %+v, skipped %q, error %v", tc.text, len(links), known, setup, got, err)
		}
	}
}

func TestNoIPv4PoolsFromAPartOfTheFile(t *testing.T) {
	const text = `{"Dhcp4": {"hooks-libraries": <?include "/nowhere/ha.json"?>, "subnet4": [{"id": 1, "subnet": "192.0.2.0/24", "pools": [{"pool": "192.0.2.0/25"}]}]}}`
	s := &control.LinkReader{File: keatest.WriteFile(t, "kea.conf", text), Logger: slog.New(slog.DiscardHandler)}
	if links, known, err := s.Read(t.Context()); err != nil || known || len(links) != 1 || links[0].Pools != nil {
		t.Errorf("links %v, known %v, error %v", keatest.LinkTexts(links), known, err)
	}
}
