package keaconfig_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

func TestConfigOfTheSamples(t *testing.T) {
	want := []string{
		"subnet 1 [1] 2001:db8:1000::/64 >2001:db8:a100::/40", "subnet 2 [2] 2001:db8:1001::/64 >2001:db8:a200::/44",
		"subnet 300 [300] 2001:db8:1002::/64 >2001:db8:a300::/40 and others", "subnet 5 [5] 2001:db8:1005::/64 >2001:db8:a500::/40",
		"subnet 6 [6] 2001:db8:1006::/64", "subnet 8 [8] 2001:db8:1008::/64", "subnet 7 [7] 2001:db8:1007::/64",
		"shared-network metro-ring [1003 1004] 2001:db8:1003::/64 2001:db8:1004::/64 >2001:db8:a800::/40",
	}
	for _, s := range keatest.Samples {
		links, warnings, err := keaconfig.ReadConfig(filepath.Join(s.Folder, "kea.conf"))
		if err != nil || len(warnings) > 0 {
			t.Fatalf("%v, warnings %v", err, warnings)
		}
		if diff := cmp.Diff(want, keatest.LinkTexts(links)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", s.Folder, diff)
		}
	}
}

func TestConfigAsPeopleWriteIt(t *testing.T) {
	folder := t.TempDir()
	for name, text := range map[string]string{
		"kea.conf": `# a comment with " in it
{ "Dhcp6": { // another
  /* and "one
     more" */
  "valid-lifetime": 4000, "x": "a # no // comment /* here */", "y": [ 1, -2.5, true, null, ],
  "shared-networks": [ {
      "relay": { "ip-addresses": [ "2001:db8:9::1", "fe80::1", ] },
      "subnet6": [
        { "subnet": " 2001:db8:2:: / 64", "id": 20, "relay": { "ip-address": "2001:db8:2::1" }, },
        { "id": 10, "subnet": "2001:db8:1::1/64", "pd-pools": [ { "prefix": "2001:db8:f000::", "prefix-len": 40, "delegated-len": 56 } ] },
      ],
      "name": "net \"one\"",
    }, { "name": "empty" } ],
  "subnet6": [ <? include
"more.json" ?> { "subnet": "2001:db8:4::/48" } ],
 }, "Control-agent": {} }
# the end`,
		"more.json": `<?include"none.json"?> { "id": 30, "subnet": "2001:db8:3::/64", "relay": { "ip-addresses": [ "2001:db8:3::1", "2001:db8:3::1" ] } }, // and a comma` + "\n",
		"none.json": "// nothing\n",
	} {
		errtest.Must(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600))
	}
	links, warnings, err := keaconfig.ReadConfig(filepath.Join(folder, "kea.conf"))
	errtest.Must(t, err)
	want := []string{
		`shared-network net "one" [20 10] 2001:db8:1::/64 2001:db8:2::/64 @2001:db8:2::1 @2001:db8:9::1 >2001:db8:f000::/40`,
		"subnet 30 [30] 2001:db8:3::/64 @2001:db8:3::1",
		"subnet 2001:db8:4::/48 [] 2001:db8:4::/48",
	}
	if diff := cmp.Diff(want, keatest.LinkTexts(links)); diff != "" {
		t.Errorf("links (-want +got):\n%s", diff)
	}
	var places []string
	for _, w := range warnings {
		places = append(places, strings.TrimPrefix(w.Place.String(), folder+"/")+" "+strings.Fields(w.Reason)[0])
	}
	if diff := cmp.Diff([]string{"kea.conf:7:53 relay", "kea.conf:13:8 shared", "kea.conf:15:16 subnet"}, places); diff != "" {
		t.Errorf("warnings (-want +got):\n%s\n%v", diff, warnings)
	}
}

func TestBadConfig(t *testing.T) {
	slowtest.Skip(t)
	in := func(dhcp6 string) string { return "{\n \"Dhcp6\": {\n" + dhcp6 + "\n }\n}" }
	for name, tc := range map[string]struct {
		text         string
		line, column int
		says         string
	}{
		"empty":               {"", 1, 1, "not a usable configuration: the file is empty; want Kea's kea-dhcp6.conf"},
		"a list":              {"[]", 1, 1, `the file begins with "[]"; want Kea's kea-dhcp6.conf`},
		"lease file":          {"address,duid,valid_lifetime\n", 1, 1, "this is a lease file of Kea; want Kea's kea-dhcp6.conf"},
		"other text":          {"authoring-byte-order little-endian;\n", 1, 1, `the file begins with "authoring-byte-order little-endian;"; want`},
		"DDNS":                {`{"DhcpDdns":{}}`, 1, 1, "the file is for DhcpDdns, and has no Dhcp6; want Kea's kea-dhcp6.conf"},
		"no Dhcp6":            {`{}`, 1, 1, "the file has no Dhcp6"},
		"something behind":    {in("") + "\n}", 6, 1, "behind the end"},
		"no comma":            {in(`"a": 1 "b": 2`), 3, 8, "want ','"},
		"string without end":  {in(`"a": "b` + "\n" + `"`), 3, 7, "string without end"},
		"comment without end": {in(`"a": 1, /* b`), 3, 9, "comment without end"},
		"bad value":           {in(`"a": yes`), 3, 6, "want a value"},
		"bad number":          {in(`"a": 1-2`), 3, 6, "bad number"},
		"subnet6 no list":     {in(`"subnet6": {}`), 3, 12, "want an array"},
		"no prefix":           {in(`"subnet6": [ { "id": 1 } ]`), 3, 14, "without its prefix"},
		"bad prefix":          {in(`"subnet6": [ { "id": 1, "subnet": "2001:db8::/129" } ]`), 3, 35, "subnet"},
		"IPv4 prefix":         {in(`"subnet6": [ { "id": 1, "subnet": "192.0.2.0/24" } ]`), 3, 35, "not IPv6"},
		"id is text":          {in(`"subnet6": [ { "id": "1", "subnet": "2001:db8::/64" } ]`), 3, 22, "want a number"},
		"id too large":        {in(`"subnet6": [ { "id": 4294967295, "subnet": "2001:db8::/64" } ]`), 3, 22, "whole number"},
		"id twice":            {in(`"subnet6": [ { "id": 1, "subnet": "2001:db8::/64" },` + "\n" + ` { "id": 1, "subnet": "2001:db8:1::/64" } ]`), 4, 2, "also that of the subnet at"},
		"relay no object":     {in(`"subnet6": [ { "id": 1, "relay": [] } ]`), 3, 34, "want an object"},
		"relay bad address":   {in(`"subnet6": [ { "id": 1, "relay": { "ip-addresses": [ "x" ] } } ]`), 3, 54, "not IPv6"},
		"network no name":     {in(`"shared-networks": [ { "subnet6": [] } ]`), 3, 22, "without name"},
		"network twice": {in(`"shared-networks": [ { "name": "a", "subnet6": [ { "id": 1, "subnet": "2001:db8::/64" } ] },` + "\n" +
			`{ "name": "a", "subnet6": [ { "id": 2, "subnet": "2001:db8:1::/64" } ] } ]`), 4, 1, "is also at"},
		"too deep":          {in(`"a": ` + strings.Repeat("[", 200)), 3, 105, "nested deeper"},
		"include of none":   {in(`"subnet6": [ <?include "none.json"?> ]`), 3, 14, "or a folder above it"},
		"include, no name":  {in(`"subnet6": [ <?include none.json?> ]`), 3, 14, "want <?include"},
		"no mark":           {in(`"subnet6": [ <?> ]`), 3, 14, "want <?include"},
		"not include":       {in(`"subnet6": [ <?exclude "none.json"?> ]`), 3, 14, "want <?include"},
		"include, no end":   {in(`"subnet6": [ <?include "none.json" ]`), 3, 14, "want <?include"},
		"include of itself": {`<?include "kea.conf"?>`, 1, 1, "nested deeper than 10"},
		"many includes":     {strings.Repeat(`<?include "/dev/null"?>`, 100_001), 1, 2_300_001, "more than 100000"},
	} {
		t.Run(name, func(t *testing.T) {
			path := keatest.WriteFile(t, "kea.conf", tc.text)
			_, _, err := keaconfig.ReadConfig(path)
			var bad *keaconfig.ConfigError
			if !errors.As(err, &bad) {
				t.Fatalf("error %v", err)
			}
			if bad.Place != (keaconfig.Place{File: path, Line: tc.line, Column: tc.column}) || !strings.Contains(bad.Error(), tc.says) {
				t.Errorf("%v, want %d:%d and %q", bad, tc.line, tc.column, tc.says)
			}
		})
	}
}

func TestLinkThatIsLeftOut(t *testing.T) {
	path := keatest.WriteFile(t, "kea.conf", `{"Dhcp6":{"subnet6":[{"id":1,"subnet":"::/0"},{"id":2,"subnet":"2001:db8::/64"}]}}`)
	links, warnings, err := keaconfig.ReadConfig(path)
	if err != nil || len(links) != 1 || links[0].Label != "subnet 2" {
		t.Fatalf("links %v, error %v", keatest.LinkTexts(links), err)
	}
	if len(warnings) != 1 || warnings[0].Place != (keaconfig.Place{File: path, Line: 1, Column: 22}) || !strings.Contains(warnings[0].Reason, "unicast") {
		t.Errorf("warnings %v", warnings)
	}
}

// TestNamesOfAnyOctets: Kea takes what it finds, and tells it octet by octet; the cluster takes UTF-8.
func TestNamesOfAnyOctets(t *testing.T) {
	for name, want := range map[string]string{
		"Zürich": "Zürich", "Z\xfcrich": "Zürich", "Z\\u00fcrich": "Zürich", "Z\\u00c3\\u00bcrich": "Zürich",
	} {
		path := keatest.WriteFile(t, "kea.conf", `{"Dhcp6":{"shared-networks":[{"name":"`+name+`","subnet6":[{"id":1,"subnet":"2001:db8::/64"}]}]}}`)
		links, _, err := keaconfig.ReadConfig(path)
		if err != nil || len(links) != 1 || links[0].Label != "shared-network "+want {
			t.Errorf("%q: links %q, error %v", name, keatest.LinkTexts(links), err)
		}
	}
}

func TestPlaceInAnIncludedFile(t *testing.T) {
	folder := t.TempDir()
	for name, text := range map[string]string{
		"kea.conf": "{ \"Dhcp6\": { \"subnet6\": [\n<?include \"a.json\"?>, { \"id\": 2, \"subnet\": \"y\" } ] } }",
		"a.json":   "\n\n  { \"id\": 1, \"subnet\": \"2001:db8::/64\" }",
		"b.conf":   "{ \"Dhcp6\": { \"subnet6\": [\n<?include \"b.json\"?> ] } }",
		"b.json":   "\n\n  { \"id\": 1, \"subnet\": \"x\" }",
	} {
		errtest.Must(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600))
	}
	for config, want := range map[string]keaconfig.Place{
		"kea.conf": {File: filepath.Join(folder, "kea.conf"), Line: 2, Column: 44},
		"b.conf":   {File: filepath.Join(folder, "b.json"), Line: 3, Column: 24},
	} {
		_, _, err := keaconfig.ReadConfig(filepath.Join(folder, config))
		var bad *keaconfig.ConfigError
		if !errors.As(err, &bad) || bad.Place != want {
			t.Errorf("%s: %v, want it at %v", config, err, want)
		}
	}
}

func TestConfigThatIsNotThere(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kea.conf")
	if _, _, err := keaconfig.ReadConfig(path); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), path) {
		t.Errorf("error %v", err)
	}
}

func FuzzConfig(f *testing.F) {
	f.Add([]byte(`{"Dhcp6":{"subnet6":[{"subnet":"2001:db8::/64","id":1,}],/* */}} # end`))
	f.Add([]byte(`{"Dhcp6":{"shared-networks":[{"name":"a","relay":{"ip-addresses":["2001:db8::1"]},"subnet6":[{"subnet":"2001:db8::/64"}]}]}} // x`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if bytes.Contains(bytes.Join(bytes.Fields(text), nil), []byte("<?include\"")) {
			return // it may name any file of this machine
		}
		var links []binding.Link
		flat, err := keaconfig.Flatten("kea.conf", text)
		if err == nil {
			links, _, err = keaconfig.ReadLinks(flat)
			_ = keaconfig.ReadDatabase(flat).CheckFile("")
		}
		var bad *keaconfig.ConfigError
		if err != nil && !errors.As(err, &bad) {
			t.Fatalf("%q: %v", text, err)
		}
		for _, l := range links {
			if err := l.Validate(); err != nil {
				t.Fatalf("%q: %v", text, err)
			}
		}
	})
}

// TestNumbersAsKeaTakesThem: those that are not used are none of our business.
func TestNumbersAsKeaTakesThem(t *testing.T) {
	for _, number := range []string{".45", "+0.5", "+.5", ".5e0", "1.", "-.5E-2", "+7", "1.e+3"} {
		path := keatest.WriteFile(t, "kea.conf", `{"Dhcp6": {"t1-percent": `+number+`, "user-context": {"a": [`+number+`,`+number+`]}, "subnet6": [{"id": 1, "subnet": "2001:db8::/64"}]}}`)
		if links, _, err := keaconfig.ReadConfig(path); err != nil || len(links) != 1 {
			t.Errorf("%s: links %v, error %v", number, links, err)
		}
	}
	for _, number := range []string{".", "+", "-.", ".e1", "1e", "1.2.3"} {
		if _, _, err := keaconfig.ReadConfig(keatest.WriteFile(t, "kea.conf", `{"Dhcp6": {"t1-percent": `+number+`}}`)); !errors.Is(err, scan.ErrJSON) {
			t.Errorf("%s: error %v", number, err)
		}
	}
}

// TestWhatKeaTakesIsRead: kea-dhcp6 -t takes each of these, started in the folder above the file. A part that cannot be a link costs only itself.
func TestWhatKeaTakesIsRead(t *testing.T) {
	t.Parallel()
	program, dir := keatest.KeaBinary(t, "kea-dhcp6"), t.TempDir()
	errtest.Must(t, os.Mkdir(filepath.Join(dir, "etc"), 0o700))
	const one, two = `{"id": 1, "subnet": "fd01::/64"}`, `{"id": 2, "subnet": "fd02::/64"}`
	keatest.PutFile(t, filepath.Join(dir, "empty.json"), "// no subnets\n")
	keatest.PutFile(t, filepath.Join(dir, "two.json"), two)
	for text, want := range map[string]string{
		`"subnet6": [` + one + `, <?include "empty.json"?>, <?include "two.json"?>,,,],,`:                                          "[fd01::/64] [fd02::/64]",
		`"subnet6": [` + one + strings.Repeat(`<?include "empty.json"?>`, 1001) + `]`:                                              "[fd01::/64]",
		`"subnet6": [{"subnet": "fd01::1/64"}, {"subnet": "fd01::2/64"}, {"subnet": "fd02::/064"}]`:                                "[fd01::/64] [fd01::/64] [fd02::/64]",
		`"subnet6": [` + one + `, {"id": 2, "subnet": "::ffff:0:0/96"}]`:                                                           "[fd01::/64]",
		`"shared-networks": [{"name": "a", "subnet6": [` + one + `, {"id": 2, "subnet": "ff00::/64"}]}]`:                           "[fd01::/64]",
		`"subnet6": [{"id": 1, "subnet": "fd01::/64", "pd-pools": [{"prefix": "ff00::", "prefix-len": 40, "delegated-len": 56}]}]`: "[fd01::/64]",
	} {
		path := filepath.Join(dir, "etc", "kea.conf")
		keatest.PutFile(t, path, `{"Dhcp6": {`+text+`}}`)
		check := exec.Command(program, "-t", path)
		check.Dir, check.Env = dir, append(os.Environ(), "KEA_LOCKFILE_DIR="+dir)
		if out, err := check.CombinedOutput(); err != nil && !strings.Contains(string(out), "missing parameter 'id'") { // since 2.6 subnets need one
			t.Errorf("%.200s: Kea: %v: %s", text, err, out)
		}
		links, _, err := kea.ReadConfig(path)
		var got []string
		for _, l := range links {
			got = append(got, fmt.Sprint(l.Prefixes))
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%.200s: %v, %v; want %s", text, got, err, want)
		}
	}
}

// TestConfigurationSavedAgain: the same is true of Kea's configuration.
func TestConfigurationSavedAgain(t *testing.T) {
	text, err := os.ReadFile(keatest.Testdata("kea-3.3/kea.conf"))
	errtest.Must(t, err)
	want, _, err := keaconfig.ReadConfig(keatest.Testdata("kea-3.3/kea.conf"))
	if err != nil || len(want) < 3 {
		t.Fatalf("%d links, %v", len(want), err)
	}
	for how, saved := range leasetest.SavedAgain("// The servers of Zürich # and others\n" + string(text)) {
		if got, _, err := keaconfig.ReadConfig(keatest.WriteFile(t, "kea.conf", saved)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v, %v, want %v", how, err, got, want)
		}
	}
}
