package simtest_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/simtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// The table of mishaps has a cell for each source, mishap and circumstance. Its scripts have semicolons between their commands.

// sources are single servers, because a partner would hide a loss.
var sources = []struct{ name, settings string }{
	{"kea-file", "set ipv4 kea; set control no"},
	{"kea-control", "set ipv4 kea"},
	{"dhcpd", "set ipv4 dhcpd"},
	{"dnsmasq", "set ipv4 dnsmasq"},
}

// mishaps happen in two parts. After a harmless one, no answer may be held back.
var mishaps = []struct {
	name, first, second string
	harmless            bool
}{
	{"unwritten", "block-file dhcp1; wait 8s; customers join 2; wait 4s", "stop dhcp1; start dhcp1", false},
	{"unwritten-then-unread", "block-file dhcp1; wait 8s; customers join 2; wait 4s", "stop agent1; stop dhcp1; start dhcp1; start agent1", false},
	{"replaced", "edit-file dhcp1; wait 4s; customers join 2; wait 4s", "stop dhcp1; start dhcp1", false},
	{"replaced-then-unread", "edit-file dhcp1; wait 4s; customers join 2; wait 4s", "stop agent1; stop dhcp1; start dhcp1; start agent1", false},
	{"emptied", "customers join 2; wait 2s; stop dhcp1; lose dhcp1", "start dhcp1", false},
	{"restored", "backup dhcp1; customers join 2; wait 2s; stop dhcp1; restore dhcp1", "start dhcp1", false},
	{"clock-forward", "clock server1 1h; wait 6s", "clock server1 0s", false},
	{"clock-back", "clock server1 -1h; customers join 2; wait 6s", "clock server1 0s", false},
	{"restart", "customers join 2; wait 2s; stop dhcp1", "start dhcp1", true},
	// Customers take turns, so the new holder releases the address. Its last record then does not show the end of the first lease.
	{"released-twice", "customers hand-over 1; wait 2s; customers move 3; wait 2s; customers release 1; wait 2s", "", true},
	{"cleanup", "customers join 2; customers release 1; wait 2s; clean-up dhcp1; wait 6s", "", true},
}

// circumstances have commands for before, between and after the parts of a mishap.
var circumstances = []struct{ name, before, between, after string }{
	{name: "watched"},
	{name: "reload", between: "reload agent1; wait 500ms"},
	{name: "restart", between: "stop agent1; start agent1; wait 5s"},
	// node3 misses a batch. So after the recovery the agent must begin anew, and drops what was not acknowledged.
	{name: "away", before: "stop node3; customers join 1; wait 2s; stop node1 node2", after: "recover node3; start node1 node2 node3; wait 15s"},
	// The cluster acknowledges everything, and then loses it.
	{name: "forgotten", before: "stop node3", after: "wait 2s; stop node1 node2; recover node3; start node1 node2 node3; wait 15s"},
}

// limits lists the cells of the table of mishaps in which the product cannot meet the demands of TestMishaps. A key is the end of a subtest's name.
// Its value is the text with which docs/ipv4.md states that limit. The judges still check these cells.
var limits = map[string]string{
	"-then-unread/away":          lostByAll,
	"-then-unread/forgotten":     lostByAll,
	"kea-file/cleanup/away":      isEndUnread,
	"kea-file/cleanup/forgotten": isEndUnread,
}

const (
	lostByAll   = "Nobody may notice such a lease if the agent has restarted too"
	isEndUnread = "It looks the same if the newest lease was released in that time"
)

var completeIPv4 = regexp.MustCompile(`IPv4 complete (\d+) of (\d+)(.*)`)

// TestMishaps demands more than the judges, who excuse a lease that its server has lost: no address in use is called free.
func TestMishaps(t *testing.T) {
	slowtest.Skip(t)
	for i, s := range sources {
		for j, m := range mishaps {
			for k, c := range circumstances {
				if (i+j+k)%slowtest.Size(len(circumstances), 1) != 0 {
					continue
				}
				t.Run(s.name+"/"+m.name+"/"+c.name, func(t *testing.T) {
					playCell(t, m.harmless, s.settings, c.before, m.first, c.between, m.second, "wait 3s; customers join 1", c.after)
				})
			}
		}
	}
	// While no agent runs, both Keas store an older version over the fifth lease, which the cluster has never had, and drop it.
	for _, s := range sources[:2] {
		t.Run(s.name+"/overwritten/pair", func(t *testing.T) {
			playCell(t, false, s.settings, "set servers 2; stop agent1 agent2; customers join 1; customers move 4; wait 2s",
				"clock server1,server2 -1h; customers move 1; clock server1,server2 0s; wait 3s; start agent1 agent2")
		})
	}
}

func playCell(t *testing.T, harmless bool, parts ...string) {
	script := "set servers 1; set customers 4; set ask-every 6s; " + strings.Join(parts, "; ") + "; wait 12s; ask node3; "
	r := simtest.Run(t, strings.ReplaceAll(script, "; ", "\n"))
	for _, fault := range r.Faults {
		t.Error(fault)
	}
	t.Log(r.Transcript)
	for cell, words := range limits {
		if !strings.HasSuffix(t.Name(), cell) {
			continue
		}
		if manual, err := os.ReadFile("../../../docs/ipv4.md"); !strings.Contains(string(manual), words) {
			t.Errorf("the manual does not say %q: %v", words, err)
		}
		return
	}
	switch answer := completeIPv4.FindStringSubmatch(r.Transcript); {
	case answer != nil && answer[1] != answer[2]:
		t.Error("addresses in use are called free")
	case harmless && (answer == nil || !strings.HasSuffix(answer[3], "free address no")):
		t.Error("answers are held back")
	}
}
