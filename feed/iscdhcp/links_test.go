package iscdhcp

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestReadConfig(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	write("more.conf", "subnet6 2001:db8:3::/64 { pool6 { range6 2001:db8:3::1 2001:db8:3::2; } }\n")
	main := write("dhcpd6.conf", `# subnet6 2001:db8:9::/64 { }
option x "subnet6 2001:db8:8::/64 { }";
if option a = "b" { x; } else { y; }
shared-network "a b" { subnet6 2001:db8:1::/64 { prefix6 2001:db8:a000:: 2001:db8:a000:: /48; } include "more.conf"; }
shared-network v4 { subnet 192.0.2.0 netmask 255.255.255.0 { } }
group { subnet6 2001:db8:2::/48 { prefix6 2001:db8:8000:100:: 2001:db8:8000:5ff::/56; pool6 { prefix6 2001:db8:9000:: 2001:db8:90ff:ff00:: / 56; } } host h { } }
`)
	const want = "[{Label:shared-network a b Names:[] Prefixes:[2001:db8:1::/64 2001:db8:3::/64] Relays:[] Pools:[2001:db8:a000::/48] Complete:false " +
		"Title: SharedNetwork: AddressPools:[{First:2001:db8:3::1 Last:2001:db8:3::2}]} " +
		"{Label:subnet 2001:db8:2::/48 Names:[] Prefixes:[2001:db8:2::/48] Relays:[] " +
		"Pools:[2001:db8:8000:100::/56 2001:db8:8000:200::/55 2001:db8:8000:400::/55 2001:db8:9000::/40] Complete:false Title: SharedNetwork: AddressPools:[]}]"
	links, err := ReadConfig(main)
	if got := fmt.Sprintf("%+v", links); got != want || err != nil {
		t.Errorf("%s, %v", got, err)
	}
	for text, want := range map[string]string{ // dhcpd -t accepts each
		"Subnet6 2001:DB8:1::/64 { }":                                     "subnet 2001:db8:1::/64 [2001:db8:1::/64]",
		"subnet6 2001:db8:1:: / 64 { }":                                   "subnet 2001:db8:1::/64 [2001:db8:1::/64]",
		"subnet6 2001:db8:1:: /64{ }":                                     "subnet 2001:db8:1::/64 [2001:db8:1::/64]",
		"subnet6 fe80::/64 { }\nsubnet6 2001:db8:1::/64 { }":              "subnet 2001:db8:1::/64 [2001:db8:1::/64]",
		"log(info, \"a\nb {\"); subnet6 2001:db8:1::/64 { }":              "subnet 2001:db8:1::/64 [2001:db8:1::/64]",
		"shared-network \"B\xfcro\" { subnet6 2001:db8:1::/64 { } }":      "shared-network B\uFFFDro [2001:db8:1::/64]",
		"Shared-Network a { SUBNET6 fe80::/64 { } subnet6 fd00::/8 { } }": "shared-network a [fd00::/8]",
	} {
		links, err := ReadConfig(write("odd.conf", text))
		if err != nil || len(links) != 1 || fmt.Sprint(links[0].Label, " ", links[0].Prefixes) != want {
			t.Errorf("%q: %+v, %v, want %s", text, links, err, want)
		}
	}
	for text, line := range map[string]int{
		"\nsubnet6 2001:db8::1/64 { }": 2, "subnet6 2001:db8::/64 {\n": 2, "a;\n}\n": 2, "x \"abc\n;": 1, "x \"a\nb\";\nsubnet6 2001:db8::1/64 { }": 3, "x": 1,
		"\ninclude \"nowhere.conf\";": 2, "": 1, `{ "Dhcp6": { "subnet6": [ { "subnet": "2001:db8:1::/64" } ] } }`: 1,
	} {
		_, err := ReadConfig(write("bad.conf", text))
		var e *RecordError
		if !errors.As(err, &e) || e.Line != line {
			t.Errorf("%q: %v, want line %d", text, err, line)
		}
	}
	if _, err := ReadConfig(write("loop.conf", `include "loop.conf";`)); !errors.Is(err, ErrMeaning) {
		t.Errorf("a file that includes itself: %v", err)
	}
}

// TestOnePlaceCostsOnlyItself: dhcpd -t takes each of these, started in the folder above the file.
func TestOnePlaceCostsOnlyItself(t *testing.T) {
	dir := t.TempDir()
	errtest.Must(t, errors.Join(os.Mkdir(filepath.Join(dir, "etc"), 0o700), os.WriteFile(filepath.Join(dir, "site.conf"), []byte("subnet6 fd02::/64 { }"), 0o600)))
	for _, tc := range []struct {
		text, want string
		skipped    int
	}{
		{`subnet6 fd01::/64 { } subnet6 ::/0 { prefix6 fd80:: fd80:: /48; }`, "subnet fd01::/64 [fd01::/64] []", 1},
		{`shared-network a { subnet6 ::/0 { } subnet6 fd01::/64 { } subnet6 fd01::/64 { } }`, "shared-network a [fd01::/64] []", 1},
		{`subnet6 fd01::/64 { } subnet6 fd01::/64 { prefix6 fd80:: fd80:: /48; }`, "subnet fd01::/64 [fd01::/64] [], subnet fd01::/64 (2) [fd01::/64] [fd80::/48]", 0},
		{`subnet6 fe80::/64 { } subnet6 fe80::/64 { } subnet6 fd01::/64 { }`, "subnet fd01::/64 [fd01::/64] []", 0},
		{`shared-network a { subnet6 fd01::/64 { } } shared-network a { subnet6 fd02::/64 { } }`, "shared-network a [fd01::/64] [], shared-network a (2) [fd02::/64] []", 0},
		{`include "site.conf";`, "subnet fd02::/64 [fd02::/64] []", 0},
	} {
		path := filepath.Join(dir, "etc", "dhcpd6.conf")
		errtest.Must(t, os.WriteFile(path, []byte(tc.text), 0o600))
		c, err := readConfig(path)
		if err != nil {
			t.Errorf("%s: %v", tc.text, err)
			continue
		}
		var got []string
		for _, l := range c.links {
			got = append(got, fmt.Sprint(l.Label, " ", l.Prefixes, " ", l.Pools))
		}
		if strings.Join(got, ", ") != tc.want || len(c.skipped) != tc.skipped {
			t.Errorf("%s: %q, skipped %v", tc.text, got, c.skipped)
		}
	}
}

// TestNoticeOfTheCache: the example needs none. Without its threshold, a pool that dhcpd caches gets one if relays are recorded.
func TestNoticeOfTheCache(t *testing.T) {
	example, err := os.ReadFile("../../deploy/examples/iscdhcp/dhcpd6.conf")
	errtest.Must(t, err)
	const off, commit = "\ndhcp-cache-threshold 0;", "on commit { set leasehold-remote-id-1 = v6relay(1, option dhcp6.remote-id); }"
	subnet := func(more string) string { return "subnet6 fd01::/64 { range6 fd01::/96; " + more + " }" }
	for text, want := range map[string]bool{
		string(example): false,
		strings.Replace(string(example), off, "", 1): true,
		subnet(""):                                        false,
		commit + subnet(off):                              false,
		commit + subnet("") + off:                         false,
		commit + subnet(off) + subnet(""):                 true,
		commit + off + subnet("dhcp-cache-threshold 10;"): true,
	} {
		dir := t.TempDir()
		config, leases := filepath.Join(dir, "dhcpd6.conf"), filepath.Join(dir, "dhcpd6.leases")
		errtest.Must(t, os.WriteFile(config, []byte(text), 0o600))
		s, err := New(Config{Leases: leases, Config: config})
		errtest.Must(t, err)
		errtest.Must(t, os.WriteFile(leases, []byte(head), 0o600))
		f := &follower{source: s, sink: leasetest.NewSink(followNow)}
		f.step(t.Context())
		errtest.Must(t, f.close())
		if c := s.Condition(); c.Trouble != "" || strings.Contains(c.Notice, "dhcp-cache-threshold 0;") != want {
			t.Errorf("%.200s: %+v", text, c)
		}
	}
}
