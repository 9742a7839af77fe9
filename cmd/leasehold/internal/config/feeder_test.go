package config

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

const oneSource = "sources:\n- name: a\n"

func TestFeederReferenceHoldsEveryKey(t *testing.T) {
	got, warnings, err := ParseFeeder("/etc/leasehold/feed.yaml", FeederReference(), nil)
	errtest.Must(t, err)
	if len(warnings) > 0 {
		t.Errorf("warnings: %v", warnings)
	}
	want := DefaultFeeder()
	if got.HTTP != want.HTTP || got.Log != want.Log || got.Instance != want.Instance || !reflect.DeepEqual(got.Cluster, want.Cluster) {
		t.Errorf("the reference differs from the defaults: %+v, want %+v", got, want)
	}
	var doc struct {
		Sources []map[string]any `yaml:"sources"`
	}
	var whole map[string]any
	for _, into := range []any{&doc, &whole} {
		errtest.Must(t, yaml.Load(FeederReference(), into))
	}
	requireKeys(t, "", reflect.TypeFor[Feeder](), whole)
	kinds := reflect.TypeFor[Source]()
	for field := range kinds.Fields() {
		key := field.Tag.Get("yaml")
		typ := field.Type
		if typ.Kind() != reflect.Pointer {
			continue
		}
		found := false
		for _, s := range doc.Sources {
			if m, ok := s[key].(map[string]any); ok {
				found = true
				requireKeys(t, key+".", typ.Elem(), m)
			}
		}
		if !found {
			t.Errorf("the reference lacks a source of the kind %s", key)
		}
	}
}

func TestProfilesOfAnAgentBeyondLoopbackNeedInsecure(t *testing.T) {
	for http, refused := range map[string]bool{
		`{listen: "[::]:5474"}`:                   false, // `leasehold init --reader` writes this value
		`{listen: "[::]:5474", pprof: true}`:      true,
		`{listen: "agent:5474", pprof: true}`:     true,
		`{listen: "[::1]:5474", pprof: true}`:     false,
		`{listen: "localhost:5474", pprof: true}`: false,

		`{listen: "[::]:5474", pprof: true, insecure: true}`: false,
	} {
		_, warnings, err := ParseFeeder("feed.yaml", []byte(oneSource+"  isc_dhcp: {leases: /l, config: /c}\nhttp: "+http), nil)
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "http.insecure") || len(warnings) > 0 {
			t.Errorf("%s: %v, and the warnings %v", http, err, warnings)
		}
	}
}

func TestFeederRefused(t *testing.T) {
	for name, tc := range map[string]struct{ file, want string }{
		"empty":                  {"", "sources: is empty"},
		"no cluster":             {"cluster: []\n" + oneSource + "  kea: {leases: /l}\n", "cluster: is empty"},
		"cluster without host":   {"cluster: [\":5470\"]\n" + oneSource + "  kea: {leases: /l}\n", "cluster[0]: \":5470\": want the address of a node"},
		"a tab":                  {oneSource + "  kea:\n\tleases: /l\n", "line 4: this is not YAML"},
		"no kind":                {oneSource, "line 2: sources[0]: has 0 of kea"},
		"two kinds":              {oneSource + "  kea: {leases: /l}\n  isc_dhcp: {leases: /m}\n", "has 2 of kea"},
		"no name":                {"sources: [{kea: {leases: /l}}]\n", "sources[0].name: 0 octets"},
		"name twice":             {"sources: [{name: a, kea: {leases: /l}}, {name: a, kea: {leases: /m}}]\n", "sources[1].name: \"a\" is there twice"},
		"kea of nothing":         {oneSource + "  kea: {config: /c}\n", "needs at least one of leases, database.url, control.url and push.listen"},
		"unknown key":            {oneSource + "  kea: {lease: /c}\n", "key \"lease\" is not known"},
		"control's scheme":       {oneSource + "  kea: {control: {url: \"ftp://x\"}}\n", "want unix:/path"},
		"control without path":   {oneSource + "  kea: {control: {url: \"unix:\"}}\n", "want unix:/path"},
		"control without host":   {oneSource + "  kea: {control: {url: \"http:///x\"}}\n", "has no host"},
		"password in a url":      {oneSource + "  kea: {control: {url: \"https://u:p@h/\"}}\n", "contains a password"},
		"user alone":             {oneSource + "  kea: {push: {listen: \"127.0.0.1:1\", user: u}}\n", "go together"},
		"client CA alone":        {oneSource + "  kea: {push: {listen: \"127.0.0.1:1\", tls: {client_ca: /c}}}\n", "client_ca needs both"},
		"page":                   {oneSource + "  kea: {leases: /l, page: -1}\n", "page: -1"},
		"resync":                 {oneSource + "  kea: {leases: /l, resync: 1ms}\n", "resync: 1ms"},
		"isc without leases":     {oneSource + "  isc_dhcp: {config: /c}\n", "isc_dhcp.leases: is needed"},
		"prefix with host bits":  {oneSource + "  dnsmasq: {leases: /l, links: [{name: x, prefixes: [\"2001:db8::1/64\"]}]}\n", "has bits set after its length"},
		"relay":                  {oneSource + "  dnsmasq: {leases: /l, links: [{name: x, prefixes: [\"2001:db8::/64\"], relays: [here]}]}\n", "want an IPv6 address"},
		"upstream of nothing":    {oneSource + "  upstream: {servers: [\"a:547\"]}\n", "has no queries"},
		"upstream of nobody":     {oneSource + "  upstream: {active: true}\n", "servers: is empty"},
		"everything alone":       {oneSource + "  upstream: {servers: [\"a:547\"], everything: true, client_ids: [\"01\"]}\n", "everything: goes with active"},
		"remote-id":              {oneSource + "  upstream: {servers: [\"a:547\"], remote_ids: [\"x:01\"]}\n", "want ENTERPRISE:HEX"},
		"control without scheme": {oneSource + "  kea: {control: {url: \"192.0.2.10:8001\"}}\n", "want unix:/path"},
		"kea's folder":           {oneSource + "  kea: {leases: /}\n", "kea.leases: / is a directory: name the file in it"},
		"dhcpd's folder":         {oneSource + "  isc_dhcp: {leases: /}\n", "isc_dhcp.leases: / is a directory"},
		"dnsmasq's folder":       {oneSource + "  dnsmasq: {leases: /}\n", "dnsmasq.leases: / is a directory"},
		"control as text":        {oneSource + "  kea: {control: \"unix:/x\"}\n", "sources[0].kea.control: want a mapping of keys: url"},
		"cluster as text":        {"cluster: a:1\n" + oneSource + "  kea: {leases: /l}\n", "cluster: want a list"},
		"sources as mapping":     {"sources: {name: a}\n", "sources: want a list"},
		"a node's file":          {"data_dir: /d\n" + oneSource + "  kea: {leases: /l}\n", "is this a node's file"},
		"port 0 of a node":       {"cluster: [\"a:0\"]\n" + oneSource + "  kea: {leases: /l}\n", "port \"0\" is not a number from 1 to 65535"},
		"tls without control":    {oneSource + "  kea: {leases: /l, control: {tls: {ca: /c}}}\n", "control.url: is empty"},
		"tls of a socket":        {oneSource + "  kea: {control: {url: \"unix:/x\", tls: {ca: /c}}}\n", "is a local socket"},
		"password of a socket":   {oneSource + "  kea: {control: {url: /x, user: u, password_file: /p}}\n", "is a local socket"},
		"tls in clear":           {oneSource + "  kea: {control: {url: \"http://h:1/\", tls: {ca: /c}}}\n", "tls needs https://"},
		"early without push":     {oneSource + "  kea: {leases: /l, push: {early: true}}\n", "push.listen: is empty"},
		"push to any port":       {oneSource + "  kea: {leases: /l, push: {listen: \"127.0.0.1:0\"}}\n", "which Kea needs to connect"},
		"two on one address": {"sources:\n- {name: a, kea: {leases: /l, push: {listen: \"127.0.0.1:1\"}}}\n- {name: b, kea: {leases: /m, push: {listen: \"127.0.0.1:1\"}}}\n",
			"line 3: sources[1].kea.push.listen: 127.0.0.1:1 is also sources[0].kea.push.listen"},
		"push on the port of http": {oneSource + "  kea: {leases: /l, push: {listen: \"127.0.0.1:5474\"}}\n", "127.0.0.1:5474 is also http.listen"},
		"one link twice":           {oneSource + "  upstream: {servers: [\"a:547\"], links: [{name: x, prefixes: [\"2001:db8::/64\"]}, {name: x, prefixes: [\"2001:db8:1::/64\"]}]}\n", "links[1].name: \"x\" is there twice"},
		"a link's relay":           {oneSource + "  dnsmasq: {leases: /l, links: [{name: x, prefixes: [\"2001:db8::/64\"], relays: [\"fe80::1\"]}]}\n", "links[0]: invalid: link \"x\": relay address fe80::1"},
		"many subscriptions":       {oneSource + "  upstream: {servers: [\"a:547\"], active: true, client_ids: [" + strings.Repeat("\"01\", ", 65) + "]}\n", "upstream: 65 queries, but at most 64"},
		"relay-id":                 {oneSource + "  upstream: {servers: [\"a:547\"], relay_ids: [zz]}\n", "relay_ids[0]: \"zz\": want 1 to 130 octets"},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := ParseFeeder("/d/f.yaml", []byte(tc.file), nil)
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("error %v, want one with %q", err, tc.want)
			}
		})
	}
}

func TestRefusedDatabaseKeepsItsPassword(t *testing.T) {
	for kea, want := range map[string]string{
		`{database: {url: "oracle://u:secret@h/kea"}}`:                    "unknown kind of database",
		`{database: {url: "postgres://u:secret@h"}}`:                      "no name of a database",
		`{database: {url: "postgres://u:secret@h:port/kea"}}`:             "invalid port",
		`{database: {url: "mysql://u:secret@h/kea?tls=true"}}`:            `unknown option "tls"`,
		`{database: {url: "mysql://u:secret@h/kea", publication: p}}`:     "only PostgreSQL",
		`{database: {url: "mysql://u:secret@h/kea", password_file: /p}}`:  "also a password file",
		`{database: {url: "mysql://u:secret@localhost/kea"}, leases: /l}`: "remove leases or database",
		`{database: {password_file: /p}, leases: /l}`:                     "url: is empty",
		`{database: "postgres://u:secret@h/kea"}`:                         "sources[0].kea.database",
		`{database: {url: ["postgres://u:secret@h/kea"]}}`:                "sources[0].kea.database.url",
		`{control: {url: "postgres://u:secret@h/kea"}}`:                   "sources[0].kea.control.url",
	} {
		_, _, err := ParseFeeder("/d/f.yaml", []byte(oneSource+"  kea: "+kea+"\n"), nil)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: error %v, want one with %q and without the password", kea, err, want)
		}
	}
}

// TestIdentifiersAsTheyAreWritten: what the check of a file takes as hex, the agent reads as the same octets.
func TestIdentifiersAsTheyAreWritten(t *testing.T) {
	const file = oneSource + "  upstream: {servers: [a], relay_ids: [\"0002:0000:7ed9\", \"0:2:0:0:7e:d9:1\"], client_ids: [\"00:02\"], remote_ids: [\"9:0102:03\"]}\n"
	f, _, err := ParseFeeder("f.yaml", []byte(file), nil)
	errtest.Must(t, err)
	got, err := f.Sources[0].Upstream.Source()
	if err != nil || !reflect.DeepEqual(got.RelayIDs, [][]byte{{0, 2, 0, 0, 0x7e, 0xd9}, {0, 2, 0, 0, 0x7e, 0xd9, 1}}) || !reflect.DeepEqual(got.ClientIDs, [][]byte{{0, 2}}) ||
		!reflect.DeepEqual(got.RemoteIDs, []dhcpv6.RemoteID{{Enterprise: 9, ID: []byte{1, 2, 3}}}) {
		t.Errorf("%v, %+v", err, got)
	}
}

func TestKeaBeyondLoopbackNeedsProtectionOrInsecure(t *testing.T) {
	for kea, key := range map[string]string{
		`push: {listen: "192.0.2.1:5478"}`:                                            "push.insecure",
		`push: {listen: "[::]:5478"}`:                                                 "push.insecure",
		`push: {listen: "agent:5478", tls: {certificate: /c, key: /k}}`:               "push.insecure",
		`push: {listen: "[::]:5478"}, control: {url: /s, insecure: true}`:             "push.insecure",
		`push: {listen: "[::]:5478", insecure: true}`:                                 "",
		`push: {listen: "[::]:5478", user: u, password_file: /p}`:                     "",
		`push: {listen: "[::]:5478", tls: {certificate: /c, key: /k, client_ca: /a}}`: "",
		`push: {listen: "[::1]:5478"}`:                                                "",
		`control: {url: "http://192.0.2.1/"}`:                                         "control.insecure",
		`control: {url: "http://kea/", user: u, password_file: /p}`:                   "control.insecure",
		`control: {url: "http://kea/", insecure: true}`:                               "",
		`control: {url: "https://kea/"}`:                                              "",
		`control: {url: "http://[::1]:8000/", user: u, password_file: /p}`:            "",
		`database: {url: "postgres://u@db/kea"}`:                                      "database.insecure",
		`database: {url: "postgres://u@db/kea", insecure: true}`:                      "",
		`database: {url: "postgres://u@db/kea", tls: {ca: /a}}`:                       "",
	} {
		_, _, err := ParseFeeder("f.yaml", []byte(oneSource+"  kea: {"+kea+"}\n"), nil)
		if (err == nil) != (key == "") || err != nil && !strings.Contains(err.Error(), key) {
			t.Errorf("%s: got %v, want an error only with %q", kea, err, key)
		}
	}
}

func TestFeederWarnings(t *testing.T) {
	for _, tc := range []struct{ file, want string }{
		{"  kea: {push: {listen: \"[::1]:5478\"}}\n", "push alone misses"},
		{"  kea: {control: {url: /run/kea/kea4-ctrl-socket}}\n", "must ask Kea before each answer"},
		{"  kea: {config: /c, database: {url: \"mysql://u:secret@localhost/kea\"}}\n", "put it into a file"},
		{"  kea: {database: {url: \"mysql://u@localhost/kea\"}}\n", "knows no subnets"},
		{"  kea: {leases: /l, page: 5000}\n", "100 to 250"},
		{"  kea: {leases: /l}\n- name: b\n  kea: {leases: /l}\n", "/l is also sources[0].kea.leases"},
	} {
		_, warnings, err := ParseFeeder("f.yaml", []byte(oneSource+tc.file), nil)
		if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0].Text, tc.want) {
			t.Errorf("%s: warnings %v, error %v, want one warning with %q", tc.file, warnings, err, tc.want)
		}
	}
}

func TestFeederPathsAndSets(t *testing.T) {
	f, _, err := ParseFeeder("/etc/leasehold/feed.yaml", []byte(oneSource+"  kea: {leases: leases.csv, resync: 30m, control: {url: \"unix:run/kea\"}}\n"), []string{"instance=x", `cluster=["a:1"]`})
	errtest.Must(t, err)
	k := f.Sources[0].Kea
	if k.Leases != "/etc/leasehold/leases.csv" || k.Control.URL != "unix:/etc/leasehold/run/kea" || k.Resync != 30*time.Minute || f.Instance != "x" || f.Cluster[0] != "a:1" {
		t.Errorf("got %+v, %+v", f, k)
	}
}

func FuzzParseFeeder(f *testing.F) {
	f.Add(FeederReference(), "instance=x")
	f.Add([]byte(oneSource), "sources=[]")
	f.Fuzz(func(t *testing.T, data []byte, set string) {
		c, _, err := ParseFeeder("f", data, []string{set})
		if err == nil && (len(c.Sources) == 0 || len(c.Cluster) == 0) {
			t.Errorf("accepted %+v", c)
		}
	})
}

func TestFeederAbsentFiles(t *testing.T) {
	dir := t.TempDir()
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "leases"), nil, 0o600))
	const file = oneSource + "  kea: {leases: leases, config: kea.conf, control: {url: \"unix:/absent/socket\"}}\n- name: b\n  dnsmasq: {leases: /absent/l, socket: /absent/s}\n"
	f, _, err := ParseFeeder(filepath.Join(dir, "feed.yaml"), []byte(file), nil)
	errtest.Must(t, err)
	var got []string
	for _, p := range f.Absent() {
		got = append(got, p.Key)
	}
	if want := []string{"sources[0].kea.config", "sources[0].kea.control.url", "sources[1].dnsmasq.leases"}; !slices.Equal(got, want) {
		t.Errorf("absent: %q, want %q", got, want)
	}
}

func TestAgentFileIsNoNodeFile(t *testing.T) {
	_, _, err := Parse("feed.yaml", []byte(oneSource), nil)
	if err == nil || !strings.Contains(err.Error(), `key "sources" is not known: is this an agent's file`) {
		t.Errorf("error %v", err)
	}
}
