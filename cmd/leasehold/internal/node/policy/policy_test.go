package policy

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

func load(t *testing.T, text string) config.Policy {
	t.Helper()
	file := filepath.Join(t.TempDir(), "policy.yaml")
	errtest.Must(t, os.WriteFile(file, []byte(text), 0o644))
	p, err := config.LoadPolicy(file)
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return p
}

func fileOf(t *testing.T, node, text string, connected ...*adminv1.ConnectedRequestor) *adminv1.PolicyFile {
	t.Helper()
	return &adminv1.PolicyFile{Node: node, Policy: []byte(policydoc.Compact(load(t, text))), Connected: connected}
}

// stored is a policy with every field, as clusters have stored it. Later versions must read it.
const stored = `{"version":3,"relay_data":{"mode":"always"},"sensitive_options":[79],"requestors":[{"name":"null","prefixes":["2001:db8::/32"],` +
	`"names":["r.example"],"query_types":["relay-id"],"restricted":{"links":["2001:db8:1::/64"],"relay_ids":["0011"],"addresses":["::1"]},` +
	`"sensitive_options":[39],"relay_data":{"place":"message"},"relayed":"allow","active":"refuse","active_sensitive_options":[18],"rate":0.5,"burst":1,` +
	`"max_connections":2,"max_queries_per_connection":3,"max_queries":4,"max_subscriptions":5},{"prefixes":["::/0"],"restricted":{}}],` +
	`"relays":[{"name":"1e3","addresses":["::","2001:db8:7::/48"],"relay_id":"00010002"},{"name":"Köln: #1, <a>","addresses":["192.0.2.1"],"relay_id":"0e10"}]}`

func TestPolicySurvivesEachOfItsForms(t *testing.T) {
	p, err := policydoc.FromJSON([]byte(stored))
	errtest.Must(t, err)
	data, err := policydoc.Encode(p)
	errtest.Must(t, err)
	if p, err = policydoc.Decode(fsm.Document{Version: 3, Data: data}); err != nil {
		t.Fatal(err)
	}
	text, err := policydoc.ToYAML(p)
	errtest.Must(t, err)
	if got := policydoc.Compact(load(t, string(text))); got != stored {
		t.Errorf("have\n%s\nwant\n%s\nfrom\n%s", got, stored, text)
	}
	for n := range len(data) / 2 {
		if _, err := policydoc.Decode(fsm.Document{Data: data[:n]}); err == nil {
			t.Errorf("a document of %d of %d octets is read", n, len(data))
		}
	}
}

func TestWhichStanzaCounts(t *testing.T) {
	cluster := load(t, `
sensitive_options: [79]
relay_data: always
relays: [{name: free, addresses: ["2001:db8:1::1"]}, {name: named-partner, addresses: ["2001:db8:2::1"]}, {name: in-file, addresses: ["2001:db8:3::1"]}]
requestors:
- {name: partner, prefixes: ["2001:db8:2::/48"], restricted: {}}
- {name: both, prefixes: ["2001:db8:4::/48", "2001:db8:5::/48"], names: [A.example]}
- {name: longer, prefixes: ["2001:db8:3:1::/64"]}`)
	file := load(t, `{sensitive_options: [39], requestors: [{name: file, prefixes: ["2001:db8:3::/48", "2001:db8:4::/48"], names: [a.example]}]}`)
	p, err := policydoc.Requestors(policydoc.Merge(cluster, file), nil)
	errtest.Must(t, err)
	for address, want := range map[string]string{"1::1": "free", "1::2": "", "2::1": "partner", "3::1": "file", "3:1::1": "longer", "4::1": "file", "5::1": "both"} {
		r, ok := p.Lookup(netip.MustParseAddr("2001:db8:" + address))
		if ok != (want != "") || ok && (r.Name != want || len(r.Sensitive) != 2 || r.RelayData != leasequery.RelayDataAlways) {
			t.Errorf("%s has %+v, want the stanza %q with what is said for all", address, r, want)
		}
	}
	if r, _ := p.LookupNames([]string{"a.example"}); r.Name != "file" {
		t.Errorf("the name is in %s, want the file's stanza", r.Name)
	}
}

func TestEffectsOfAChange(t *testing.T) {
	old := load(t, `{sensitive_options: [79], relays: [{name: a, addresses: ["::a"]}, {name: b, addresses: ["::b"]}, {name: c, addresses: ["::c"]}], requestors: [{name: p, prefixes: ["::d/128"]}]}`)
	next := load(t, `{relay_data: on-request, requestors: [{name: p, prefixes: ["::c/127"], active: refuse}]}`)
	out := &adminv1.ChangePolicyResponse{}
	err := addEffects(out, old, next, policydoc.Diff(old, next), []*adminv1.PolicyFile{
		fileOf(t, "node1", "{}", &adminv1.ConnectedRequestor{Address: "::a"}, &adminv1.ConnectedRequestor{Address: "::c"}, &adminv1.ConnectedRequestor{Address: "::d", Subscribed: true}),
		fileOf(t, "node2", `{relay_data: always, sensitive_options: [79], requestors: [{name: old, prefixes: ["::a/128", "::d/128"]}]}`, &adminv1.ConnectedRequestor{Address: "::a"}),
		{Node: "node3", Error: "refused"},
	}, &usage{leases: func() Leases { return nil }})
	errtest.Must(t, err)
	if d := cmp.Diff([]string{
		"::a (relay a) at node1", "::d (requestor p) at node1",
		"the leases were not counted, so relays may lose some",
		"::c may still ask: p in the policy covers it",
		"node3 does not answer. It obeys before it is ready again; its file and its requestors were not compared",
		"the file of node2 has the stanza old, which counts there for ::d",
		"the file of node2 sets relay_data, which counts there",
		"the file of node2 still has 79 in sensitive_options",
		"the file of node2 still lets ::a ask, by its stanza old",
	}, append(out.GetShutOut(), out.GetNotes()...)); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

func TestRemovedRestrictionIsNoticed(t *testing.T) {
	const relays = `relays: [{name: partner, addresses: ["::11"]}, {name: ours, addresses: ["::21"]}]`
	old := load(t, `{requestors: [{prefixes: ["::10/124"], restricted: {}}, {prefixes: ["::20/124"]}], `+relays+"}")
	if got := liftedRestrictions(old, load(t, relays)); len(got) != 1 || got[0] != "partner" || liftedRestrictions(old, old) != nil {
		t.Errorf("%q, want the partner, and only without its stanza", got)
	}
	if got := liftedRestrictions(old, load(t, `requestors: [{prefixes: ["::10/124"]}]`)); len(got) != 1 {
		t.Errorf("%q, want the stanza that was cut short", got)
	}
}

func TestImportJoinsFilesThatAgree(t *testing.T) {
	const a, b = `{name: a, prefixes: ["::a/128"]}`, `{name: b, prefixes: ["::b/128"]}`
	one, two := fileOf(t, "node1", "requestors: ["+a+"]"), fileOf(t, "node2", "requestors: ["+a+", "+b+"]")
	all, err := policydoc.JoinFiles([]*adminv1.PolicyFile{one, two, one})
	if err != nil || len(policydoc.Diff(all, load(t, "requestors: ["+a+", "+b+"]"))) > 0 {
		t.Errorf("%s, %v; want each stanza once", policydoc.Compact(all), err)
	}
	for want, other := range map[string]*adminv1.PolicyFile{
		"only in the file of node3: requestor a": fileOf(t, "node3", `requestors: [{name: a, prefixes: ["::a/128"], restricted: {}}]`),
		"cannot read the stanzas of node3":       {Node: "node3", Error: "refused"},
	} {
		if _, err := policydoc.JoinFiles([]*adminv1.PolicyFile{one, other}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestDocumentKeepsTheLastVersions(t *testing.T) {
	policy := func(version uint64) config.Policy {
		return config.Policy{Version: version, Sensitive: []uint16{uint16(version)}}
	}
	data, err := policydoc.Encode(policy(1)) // as released
	errtest.Must(t, err)
	d := fsm.Document{Version: 1, Author: "1", Time: 1, Data: data}
	for v := uint64(2); v < 2*maxFormerVersions; v++ {
		data, err := encodeWithHistory(d, policy(v))
		errtest.Must(t, err)
		d = fsm.Document{Version: v, Author: fmt.Sprint(v), Time: binding.Time(v), Data: data}
		all := versions(d)
		if want := min(int(v), maxFormerVersions+1); len(all) != want {
			t.Fatalf("version %d keeps %d versions, want %d", v, len(all), want)
		}
		all[0] = d // releases read the whole document with decode
		for i, kept := range all {
			want := v - uint64(i)
			if p, err := policydoc.Decode(kept); err != nil || policydoc.Compact(p) != policydoc.Compact(policy(want)) || kept.Author != fmt.Sprint(want) || kept.Time != binding.Time(want) {
				t.Fatalf("in version %d: %s by %s, %v; want version %d", v, policydoc.Compact(p), kept.Author, err, want)
			}
		}
	}
}

func TestRequestorsInUseAreProtected(t *testing.T) {
	const cmts = `relays: [{name: cmts, addresses: [192.0.2.1, 192.0.2.2]}]`
	old, file := load(t, cmts), fileOf(t, "node1", "{}")
	file.Answered = []*adminv1.AnsweredRequestor{{Address: "192.0.2.1", Ipv4: true, QueryTypes: []uint32{1}}}
	for text, shutOut := range map[string]int{
		`relays: [{name: renamed, addresses: [192.0.2.0/24]}]`:                      0,
		`relays: [{name: cmts, addresses: [192.0.2.1, 192.0.2.3]}]`:                 1,
		cmts + "\nrequestors: [{prefixes: [192.0.2.0/24], query_types: [mac]}]":     1,
		cmts + "\nrequestors: [{prefixes: [192.0.2.0/24], query_types: [address]}]": 0,
		cmts + "\nrequestors: [{prefixes: [192.0.2.0/24], restricted: {}}]":         1,
	} {
		next, out := load(t, text), &adminv1.ChangePolicyResponse{}
		errtest.Must(t, addEffects(out, old, next, policydoc.Diff(old, next), []*adminv1.PolicyFile{file}, &usage{leases: func() Leases { return nil }}))
		if len(out.GetShutOut()) != shutOut {
			t.Errorf("%s shuts out %q, want %d", text, out.GetShutOut(), shutOut)
		}
	}
}
