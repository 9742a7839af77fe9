package control_test

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestLinksOfConfigGetEqualThoseOfTheFile: a real Kea tells the configuration that it has read.
func TestLinksOfConfigGetEqualThoseOfTheFile(t *testing.T) {
	k := keatest.NewKea(t, nil)
	text := `# written by people
{ "Dhcp6": { /* the
  first */ <?include "` + k.Dir + `/global.json"?>
  "shared-networks": [
    { "name": "Zürich, \"Süd\" & Co", "relay": { "ip-addresses": [ "2001:db8:9::1" ] }, "interface-id": "port-7", // of three
      "subnet6": [ { "id": 11, "subnet": "2001:db8:11::/64", "relay": { "ip-addresses": [ "2001:db8:11::1", "2001:db8:11::2" ] } },
                   { "id": 4294967294, "subnet": "2001:db8:12::/64", "pools": [ { "pool": "2001:db8:12::/80" } ] } ] },
    { "name": "empty" }
  ],
  "subnet6": [ { "subnet": "2001:db8:3::1/64", "id": 3, "interface-id": "uplink/3", "pd-pools": [ { "prefix": "2001:db8:f000::", "prefix-len": 40, "delegated-len": 56 } ] },
    { "subnet": "2001:db8:4::/48", "id": 4 } ]
} }
`
	global := `"interfaces-config": { "interfaces": [] }, "control-socket": { "socket-type": "unix", "socket-name": "` + k.Socket + `" },
"lease-database": { "type": "memfile", "persist": false },
"server-id": { "type": "EN", "enterprise-id": 32473, "identifier": "0A0B0C", "persist": false },`
	path := filepath.Join(k.Dir, "kea-dhcp6.conf")
	for name, content := range map[string]string{filepath.Join(k.Dir, "global.json"): global, path: text} {
		errtest.Must(t, os.WriteFile(name, []byte(content), 0o600))
	}
	k.Start()
	want, warnings, err := keaconfig.ReadConfig(path)
	if err != nil || len(warnings) != 1 {
		t.Fatalf("warnings %v, error %v", warnings, err)
	}
	got, _, err := linksOf(t, k.Asks())
	if err != nil || len(got) != 3 {
		t.Fatalf("%d links, error %v", len(got), err)
	}
	if diff := cmp.Diff(keatest.LinkTexts(want), keatest.LinkTexts(got)); diff != "" {
		t.Errorf("(-file +config-get):\n%s", diff)
	}
}

func linksOf(t *testing.T, c *control.Control) ([]binding.Link, []keaconfig.Warning, error) {
	t.Helper()
	text, err := c.Configuration(t.Context())
	errtest.Must(t, err)
	return keaconfig.ReadLinks(text)
}

// manySubnets are those of one network.
func manySubnets(n int) []any {
	var subnets []any
	for i := range n {
		subnets = append(subnets, map[string]any{"id": 1000 + i, "subnet": fmt.Sprintf("2001:db8:2:%x::/64", i)})
	}
	return subnets
}

// TestLargeNetworkIsCut checks that a shared network with too many subnets for the cluster is shortened, with a warning. Kea itself has no such limit.
func TestLargeNetworkIsCut(t *testing.T) {
	k := keatest.NewKea(t, map[string]any{
		"subnet6":         []any{map[string]any{"id": 1, "subnet": "2001:db8:1::/64"}},
		"shared-networks": []any{map[string]any{"name": "huge", "subnet6": manySubnets(1100)}},
	})
	k.Start()
	links, warnings, err := linksOf(t, k.Asks())
	if err != nil || len(links) != 2 {
		t.Errorf("links %v, error %v", keatest.LinkTexts(links), err)
	}
	if len(warnings) != 2 || !strings.Contains(warnings[0].Reason, "1100 prefixes") {
		t.Errorf("warnings %v", warnings)
	}
}

// TestSubnetsAreAskedForAgain: what keeps Kea from telling its configuration only for now is no reason to go without links.
func TestSubnetsAreAskedForAgain(t *testing.T) {
	const good = `[{"result":0,"arguments":{"Dhcp6":{"subnet6":[{"id":1,"subnet":"2001:db8:1::/64"}]}}}]`
	for name, tc := range map[string]struct {
		answer      string
		status      int
		known, fail bool
	}{
		"told":                 {good, 200, true, false},
		"an agent without Kea": {`[{"result":1,"text":"unable to forward command to the dhcp6 service: No such file or directory. The server is likely to be offline"}]`, 200, false, true},
		"a proxy without Kea":  {`oops`, 502, false, true},
		"nonsense":             {`[{"result":0,"arguments":{"Dh`, 200, false, true},
		"forbidden":            {`[{"result":403,"text":"Forbidden"}]`, 403, false, false},
		"not known":            {`[{"result":2,"text":"not supported"}]`, 200, false, false},
		"of another server":    {`[{"result":0,"arguments":{"DhcpDdns":{}}}]`, 200, false, false},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(tc.status)
			io.WriteString(w, tc.answer)
		}))
		s := control.LinkReader{Control: keatest.NewControl(t, control.ControlConfig{URL: server.URL}), Logger: slog.New(slog.DiscardHandler)}
		links, known, err := s.Read(t.Context())
		server.Close()
		if known != tc.known || (err != nil) != tc.fail || known != (len(links) == 1) {
			t.Errorf("%s: links %v, known %v, error %v", name, keatest.LinkTexts(links), known, err)
		}
	}
}

// TestConfigurationIsNotAskedForAgainAtOnce: Kea takes long for a large one. A Kea that has read another is asked.
func TestConfigurationIsNotAskedForAgainAtOnce(t *testing.T) {
	asked := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked++
		fmt.Fprintf(w, `[{"result":0,"arguments":{"Dhcp6":{"subnet6":[{"id":%d,"subnet":"2001:db8:1::/64"}]}}}]`, asked)
	}))
	defer server.Close()
	var log bytes.Buffer
	s := &control.LinkReader{Control: keatest.NewControl(t, control.ControlConfig{URL: server.URL}), Logger: slog.New(slog.NewTextHandler(&log, nil))}
	now := time.Now()
	same := control.Health{Process: true, Pid: 7, Started: control.TimeRangeOf(now, now, 500), Reloaded: control.TimeRangeOf(now, now, 100)}
	other, young := same, same
	other.Pid, young.Reloaded = 8, control.TimeRangeOf(now, now, 50)
	for i, step := range []struct {
		health control.Health
		took   time.Duration // that the last time is said to have taken
		asked  int
	}{{same, 0, 1}, {same, time.Minute, 1}, {same, 0, 2}, {young, time.Minute, 3}, {young, time.Minute, 3}, {other, time.Minute, 4}, {control.Health{}, time.Minute, 5}, {control.Health{}, time.Minute, 6}, {other, time.Minute, 7}} {
		s.Last.Took = step.took
		links, known, err := s.ReadCached(t.Context(), step.health)
		if want := fmt.Sprintf("subnet %d", step.asked); err != nil || !known || asked != step.asked || len(links) != 1 || links[0].Label != want {
			t.Fatalf("step %d: asked %d times, links %v, known %v, error %v; want %s", i, asked, keatest.LinkTexts(links), known, err, want)
		}
	}
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	for range 3 {
		if _, known, err := s.ReadCached(t.Context(), control.Health{}); known || err != nil || !strings.Contains(s.Refusal, "restrict-commands") {
			t.Errorf("known %v, error %v, refusal %q", known, err, s.Refusal)
		}
	}
	if n := strings.Count(log.String(), "does not return its configuration"); n != 1 {
		t.Errorf("logged %d times:\n%s", n, log.String())
	}
}

// TestKeaThatRecordsNoRelays: it is told once, with what to do, and not where some network has its relays recorded.
func TestKeaThatRecordsNoRelays(t *testing.T) {
	for config, want := range map[string]int{
		`{"Dhcp6": {"subnet6": []}}`:                                                                                        1,
		`{"Dhcp6": {"store-extended-info": false, "subnet6": []}}`:                                                          1,
		`{"Dhcp6": {"store-extended-info": true, "subnet6": []}}`:                                                           0,
		`{"Dhcp6": {"subnet6": [{"id": 1, "subnet": "2001:db8::/64", "store-extended-info" : true}]}}`:                      0,
		`{"Dhcp6": {"subnet6": [{"id": 1, "subnet": "2001:db8::/64", "user-context": {"x": "store-extended-info true"}}]}}`: 1,
	} {
		var log bytes.Buffer
		s := &control.LinkReader{Logger: slog.New(slog.NewTextHandler(&log, nil))}
		for range 2 {
			if _, err := s.Parse(keaconfig.Plain("test", []byte(config))); err != nil {
				t.Fatal(err)
			}
		}
		if got := strings.Count(log.String(), "store-extended-info"); got != want {
			t.Errorf("%s: told %d times, want %d:\n%s", config, got, want, log.String())
		}
		if got := strings.Count(s.Setup().NoRelayData, "store-extended-info"); got != want {
			t.Errorf("%s: notice %q", config, s.Setup().NoRelayData)
		}
	}
}

// Without a flush timer, Kea deletes an expired lease at once. Such a deletion looks like a release.
func TestKeaThatKeepsNoExpiredLeases(t *testing.T) {
	for timers, want := range map[string]bool{
		``:                                        true,
		`"flush-reclaimed-timer-wait-time": 20`:   true,
		`"reclaim-timer-wait-time": 0`:            true,
		`"flush-reclaimed-timer-wait-time" : 0`:   false,
		"\"flush-reclaimed-timer-wait-time\":\n0": false,
	} {
		s := &control.LinkReader{Logger: slog.New(slog.DiscardHandler)}
		_, err := s.Parse(keaconfig.Plain("test", []byte(`{"Dhcp6": {"subnet6": [], "expired-leases-processing": {`+timers+`}}}`)))
		errtest.Must(t, err)
		if got := s.Setup().KeepsExpired; got != want {
			t.Errorf("{%s}: KeepsExpired is %v, want %v", timers, got, want)
		}
	}
}

// TestSubnetsInADatabase: a configuration file that does not have all of Kea's subnets removes no link, and people are told what to do.
func TestSubnetsInADatabase(t *testing.T) {
	const subnets = `"subnet6": [{"id": 1, "subnet": "2001:db8::/64"}]`
	for text, tc := range map[string]struct {
		links int
		whole bool
	}{
		`"config-control": {"config-databases": [{"type": "mysql"}], "config-fetch-wait-time": 20}`: {0, false},
		`"config-control": {"config-databases": [{"type": "mysql"}]}, ` + subnets:                   {1, false},
		`"config-control": {"config-fetch-wait-time": 20, "config-databases": []}, ` + subnets:      {1, true},
		`"user-context": {"config-control": {"config-databases": [{"type": "mysql"}]}}, ` + subnets: {1, true},
	} {
		path := keatest.WriteFile(t, "kea.conf", `{"Dhcp6": {`+text+`}}`)
		s := &control.LinkReader{File: path, Logger: slog.New(slog.DiscardHandler)}
		links, known, err := s.Read(t.Context())
		if err != nil || len(links) != tc.links || known != tc.whole || strings.Contains(s.Refusal, "use --control") == tc.whole {
			t.Errorf("%s: links %v, known %v, error %v, refusal %q", text, keatest.LinkTexts(links), known, err, s.Refusal)
		}
		leases := keatest.WriteFile(t, "kea-leases6.csv", keatest.SampleHeader+keatest.SampleRow(map[string]string{"expire": "4000000000"}))
		r, _ := keatest.Read(t, kea.Config{Files: []string{leases}, KeaConfig: path}, time.Unix(0, 0))
		if whole := r.Steps[0] == "begin with links"; whole != tc.whole || len(r.Links) != tc.links {
			t.Errorf("%s, read once: %v, links %v", text, r.Steps, r.Links)
		}
	}
}
