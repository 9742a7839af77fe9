package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func fileWith(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "policy.yaml")
	errtest.Must(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func TestValuesMeanWhatWasWritten(t *testing.T) {
	p, err := LoadPolicy(fileWith(t, `
sensitive_options_ipv4: [012, 060, 082, 0x3d]
requestors:
  - {name: &n 010, burst: *n, <<: [{rate: +020}], prefixes: ["::ffff:192.0.2.0/120"], restricted: {links: [010.0.0.0/8], relay_ids: [0010, "text:a"]}}
relays:
  - {name: *n, addresses: ["::ffff:198.51.100.0/120", 203.000.113.010], relay_id: "text:b"}
`))
	errtest.Must(t, err)
	r := p.Requestors[0]
	const want = "[12 60 82 61] 010 10 20 [192.0.2.0/24] {[10.0.0.0/8] [0010 61] []} [{010 [198.51.100.0/24 203.0.113.10] 62}]\n"
	if got := fmt.Sprintln(p.SensitiveIPv4, r.Name, r.Burst, r.Rate, r.Prefixes, *r.Restricted, p.Relays); got != want {
		t.Errorf("got  %swant %s", got, want)
	}
	routes, _, err := ParseRoutes("routes.yaml", []byte("servers: [a]\ninterface_ids: {fixed: [{interface: a, number: 010}]}"), []string{"table=0100"})
	errtest.Must(t, err)
	if n := *routes.InterfaceIDs.Fixed[0].Number; n != 10 || routes.TableID != 100 {
		t.Errorf("number %d, table %d", n, routes.TableID)
	}
	_, err = LoadPolicy(fileWith(t, `requestors: [{prefixes: ["::ffff:192.0.2.0/120", 192.0.2.0/24]}]`))
	errtest.Must(t, err)
	for _, text := range []string{"relays: []\n---\nsensitive_options: [39]", "requestors: [&a {<<: *a}]", "sensitive_options: [39.5]"} {
		if _, err := LoadPolicy(fileWith(t, text)); err == nil {
			t.Errorf("%q is taken", text)
		}
	}
}

func TestUnclearValuesStopAPolicyButNoNode(t *testing.T) {
	for _, line := range []string{
		"name: !word a", "restricted: {links: []}", "restricted: {links: }", "rate: NULL", "burst: 1.000",
	} {
		stanza := "requestors:\n  - prefixes: [\"::1/128\"]\n    " + line + "\n"
		file := fileWith(t, stanza)
		if _, err := LoadPolicy(file); err == nil || !strings.Contains(err.Error(), file+": line 3: ") {
			t.Errorf("%s in a policy: %v", line, err)
		}
		for _, node := range []string{stanza, fmt.Sprintf("cluster: {first_policy: %q}\n", file)} {
			_, warnings, err := Parse("node.yaml", []byte(node+"name: a\ndata_dir: d"), []string{"cluster.bootstrap_expect=1"})
			if err != nil || !strings.Contains(fmt.Sprint(warnings), "line 3: requestors[0]") {
				t.Errorf("%s for a node: %v, %v", line, warnings, err)
			}
		}
	}
}

func TestEmptyValuesLiftNoRestriction(t *testing.T) {
	const node = "name: a\ndata_dir: d\n"
	for _, line := range []string{
		"query_types: []", "active:", `active: ""`, "active: ~", "active: !refuse", "<<: {query_types: []}", "<<: {restricted: null}",
		"sensitive_options:", "sensitive_options_ipv4: ~", "active_sensitive_options:",
	} {
		stanza := "requestors:\n  - prefixes: [\"::1/128\"]\n    " + line + "\n"
		file := fileWith(t, stanza)
		if _, err := LoadPolicy(file); err == nil || !strings.Contains(err.Error(), file+": line 3: ") {
			t.Errorf("%s in a policy: %v", line, err)
		}
		for _, text := range []string{stanza, fmt.Sprintf("cluster: {first_policy: %q}\n", file)} {
			if _, _, err := Parse("node.yaml", []byte(text+node), nil); err == nil || !strings.Contains(err.Error(), "line 3: requestors[0]") {
				t.Errorf("%s for a node: %v", line, err)
			}
		}
	}
	for text, refused := range map[string]bool{
		"sensitive_options:": true, "sensitive_options_ipv4:": true, "active: {sensitive_options: }": true,
		`findings: {silence: [{id: source-unfed, subject: "", reason: r}]}`: true,
		"sensitive_options: []": false, // the reference configuration has this line
	} {
		if _, _, err := Parse("node.yaml", []byte(node+text), nil); (err != nil) != refused {
			t.Errorf("%s: %v", text, err)
		}
	}
}
