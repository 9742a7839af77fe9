package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestEveryPairOfStates has the states of the manuals of Kea and dhcpd, and one that neither has. Each server has all scopes, as after ha-scopes.
func TestEveryPairOfStates(t *testing.T) {
	const keaServes = " communication-recovery partner-down partner-in-maintenance terminated"
	const keaRests = " backup in-maintenance passive-backup ready syncing waiting unknown"
	for _, tc := range []struct{ mode, serving, resting string }{ // the normal state comes first
		{hotStandby, "hot-standby" + keaServes, "load-balancing" + keaRests},
		{loadBalancing, "load-balancing" + keaServes, "hot-standby" + keaRests},
		{dhcpdFailover, "normal communications-interrupted partner-down",
			"resolution-interrupted conflict-done startup recover recover-wait recover-done potential-conflict paused shutdown unknown"},
	} {
		serving := strings.Fields(tc.serving)
		states := slices.Concat(serving, strings.Fields(tc.resting))
		for i := range len(states) * len(states) * 2 {
			pair, cut := []string{states[i/2%len(states)], states[i/2/len(states)]}, i%2 == 1
			side := func(state string) server {
				return server{state: state, scopes: []string{"a", "b"}, reports: true, missesPartner: cut, unusualFor: time.Hour}
			}
			r := relationship{mode: tc.mode, own: side(pair[0]), other: side(pair[1]), patience: time.Minute}
			isNormal := !cut && pair[0] == serving[0] && pair[1] == serving[0]
			handsOver := !cut && slices.Contains(pair, inMaintenance) && slices.Contains(pair, partnerInMaintenance)
			want := verdict{serves: slices.Contains(serving, pair[0]) || slices.Contains(serving, pair[1]), shares: isNormal || handsOver}
			want.serves = want.serves && !slices.Contains(pair, syncing)
			awaitsMCLT := !cut && want.serves && slices.Contains(pair, "recover-wait")
			want.warns = !isNormal && !awaitsMCLT
			if got := r.judge(); got != want {
				t.Errorf("%s %v, cut %t: %+v, want %+v", tc.mode, pair, cut, got, want)
			}
			if cure := r.cure(want); strings.Contains(cure, "`") {
				t.Errorf("%s %v, cut %t: both run, and the cure is %q", tc.mode, pair, cut, cure)
			}
			if r.other.unusualFor = time.Second; r.judge().warns {
				t.Errorf("%s %v, cut %t: a warning, although a server has just started", tc.mode, pair, cut)
			}
		}
	}
}

func TestDhcpdPairThatDiffersIsNotToldOfKea(t *testing.T) {
	const side = `connected: true relationships {name: "p" mode: "failover" state: "normal" partner_state: "normal" normal_ms: 60000}`
	var o adminv1.Overview
	errtest.Must(t, prototext.Unmarshal([]byte(`status {clock_ms: 100000} relays {counts {unshared {source: "d" agent: "a" leases: 2 complete_ms: 99000}}}
		sources {sources {name: "d" agents {instance: "a" `+side+`} agents {instance: "b" `+side+`}}}`), &o))
	found := slices.DeleteFunc(Find(&o), func(f *Finding) bool { return f.GetId() != "pair-differs" })
	if len(found) != 1 || strings.Contains(found[0].GetEffect()+found[0].GetCure(), "Kea") {
		t.Errorf("found %v", found)
	}
}

func TestFindingsAboutRelationships(t *testing.T) {
	side := func(name, state, more string) string {
		return fmt.Sprintf(`relationships {name: %q mode: "hot-standby" state: %q patience_ms: 60000 %s} `, name, state, more)
	}
	agent := func(name string, fields ...string) string {
		return fmt.Sprintf(`agents {instance: %q connected: true %s} `, name, strings.Join(fields, " "))
	}
	const (
		long       = ` unusual_ms: 600000`
		alone      = ` interrupted: true` + long
		normal     = ` partner_state: "hot-standby" partner_scopes: "x"`
		gone       = `agents {instance: "a"}`
		announced  = `agents {instance: "a" maintenance_ms: 1}`
		unreadable = `problems {code: "unreadable"}`
		backup     = `relationships {mode: "passive-backup" state: "backup" patience_ms: 60000}`
	)
	standby, takenOver := agent("b", side("a/b", hotStandby, alone)), agent("b", side("a/b", partnerDown, `scopes: "a"`+alone))
	givesLeases := agent("b", side("a/b", partnerDown, `scopes: "a" partner_state: "syncing" disabled_by: "ha"`+long))
	const settled = normal + ` normal_ms: 60000`
	reader := func(more string) string { return agent("b", "reads_changes: true", side("a/b", hotStandby, more)) }
	lacking := func(more string) string {
		return agent("a", `unshared {partner: "b" names: "subnet S" count: 7}`, side("a/b", hotStandby, more))
	}
	const counts = `status {clock_ms: 100000} relays {counts {unshared {source: "k" agent: "a" leases: 3 links: "L" complete_ms: 99000}}} `
	hub := func(first string) string { return agent("h", first, side("c/h2", hotStandby, normal)) }
	for name, tc := range map[string]struct{ agents, id, text string }{
		"only an agent is away":      {gone + agent("b", side("a/b", hotStandby, normal)), "", ""},
		"no takeover":                {announced + standby, PairNotServing, "send `ha-maintenance-start` to b"},
		"an announced takeover":      {announced + takenOver, "", ""},
		"a takeover":                 {gone + takenOver, PairDegraded, "tell the cluster"},
		"the agent is back first":    {agent("a", unreadable) + takenOver, "", ""},
		"a reboot":                   {gone + agent("b", side("a/b", partnerDown, `scopes: "a" interrupted: true unusual_ms: 100000`)), "", ""},
		"a closed port":              {agent("a", side("a/b", partnerDown, `scopes: "a"`+alone)) + standby, PairDegraded, "a/b, a is in the state partner-down"},
		"one agent knows no names":   {agent("a", side("", partnerDown, `scopes: "a"`+alone)) + standby, PairDegraded, "Both servers run"},
		"one reports only its state": {agent("a", `pair_state: "partner-down"`) + standby, PairNotServing, "Both servers run"},
		"a sync that advances":       {agent("a", side("a/b", syncing, `interrupted: true unusual_ms: 1`)) + givesLeases, "", ""},
		"a sync that stands":         {agent("a", side("a/b", syncing, alone)) + givesLeases, PairNotServing, "MTU"},
		"a report is out of date":    {agent("a", side("a/b", hotStandby, normal)) + takenOver, "", ""},
		"a server starts alone":      {announced + agent("b", side("a/b", "waiting", `interrupted: true unusual_ms: 59000`)), "", ""},
		"a disabled standby":         {gone + agent("b", side("a/b", hotStandby, `disabled_by: "user"`+normal+long)), PairDegraded, "`dhcp-enable` to b"},
		"no updates":                 {gone + agent("b", side("a/b", hotStandby, `sends_no_leases: true`+normal)), PairDegraded, "send-lease-updates"},
		"a branch fails":             {gone + hub(side("a/h1", hotStandby, alone)), PairNotServing, "Send no command to h"},
		"another one is announced":   {announced + `agents {instance: "d"}` + hub(side("d/h1", partnerDown, `partner: "d" scopes: "d"`+alone)), PairDegraded, "d/h1"},
		"no sync":                    {gone + agent("b", side("a/b", hotStandby, `syncs_no_leases: true`+normal)), "pair-differs", `b has "sync-leases": false`},
		"a subnet at one server":     {lacking(normal) + agent("b", side("a/b", hotStandby, normal)), "pair-differs", "b lacks what a has: subnet S and 6 more"},
		"leases at one server":       {agent("a", side("a/b", hotStandby, settled)) + reader(settled), "pair-differs", "b lacks 3 leases of a, on L"},
		"they were just synced":      {agent("a", side("a/b", hotStandby, settled)) + reader(normal+` normal_ms: 5000`), "", ""},
		"only pushes are read":       {agent("a", side("a/b", hotStandby, settled)) + agent("b", side("a/b", hotStandby, settled)), "", ""},
		"a primary with its backup":  {agent("a", `relationships {mode: "passive-backup" state: "passive-backup" scopes: "a"}`) + agent("b", backup), "", ""},
		"only the backup is left":    {announced + agent("b", backup), PairNotServing, "Start a."},
	} {
		var o adminv1.Overview
		errtest.Must(t, prototext.Unmarshal([]byte(counts+`sources {sources {name: "k" `+tc.agents+`}}`), &o))
		var id, text string
		for _, f := range Find(&o) {
			if strings.HasPrefix(f.GetId(), "pair-") {
				id, text = id+f.GetId(), f.GetEvidence()+". "+f.GetCure()
			}
		}
		if id != tc.id || !strings.Contains(text, tc.text) {
			t.Errorf("%s: [%s] %s; want [%s] %s", name, id, text, tc.id, tc.text)
		}
	}
}
