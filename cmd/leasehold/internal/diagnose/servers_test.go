package diagnose

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestServerThatGivesNoLeasesFailsTheFirstStep(t *testing.T) {
	const exhausted = `problems {code: "pool-exhausted" link: "10.0.0.0/24"}`
	relay := &adminv1.Relay{Sources: []string{"k"}, Links: []*adminv1.LinkCount{{Prefix: "10.0.0.0/24"}}}
	for _, tc := range []struct{ agent, relays, findings, step string }{
		{`connected: true problems {code: "no-socket"}`, ``, "server-no-socket k", ServerNoSocket},
		{`connected: true problems {code: "disk-full"}} agents {connected: true problems {code: "disk-full"}`, ``, "server-disk-full k", ServerDiskFull},
		{`connected: true pair_state: "hot-standby" relationships {mode: "hot-standby" state: "hot-standby" interrupted: true unusual_ms: 600000}`,
			``, "pair-not-serving k", PairNotServing},
		{`connected: true problems {code: "subnet-gone" link: "10.0.0.0/22"}`, ``, "subnet-gone 10.0.0.0/22", SubnetGone},
		{`connected: true problems {code: "subnet-gone" link: "10.0.4.0/22"}`, ``, "subnet-gone 10.0.4.0/22", ""},
		{`connected: true ` + exhausted, ``, "pool-exhausted 10.0.0.0/24", PoolExhausted},
		{`connected: true ` + exhausted, `counts {link_pools {prefix: "10.0.0.0/24" used: 1}}`, "pool-full 10.0.0.0/24", ""},
		{`connected: true problems {code: "pool-exhausted"}`, ``, "pool-exhausted k", PoolExhausted},
		{`connected: true maintenance_ms: 1 problems {code: "no-socket"}`, ``, "server-in-maintenance k", ""},
		{`problems {code: "no-socket"}`, ``, "", ""},
	} {
		var o adminv1.Overview
		errtest.Must(t, prototext.Unmarshal([]byte(`sources {sources {name: "k" agents {`+tc.agent+`}}} relays {`+tc.relays+`}`), &o))
		var got []string
		findings := Find(&o)
		for _, f := range findings {
			got = append(got, f.GetId(), f.GetSubject())
		}
		if step := Steps(o.GetRelays(), relay, findings)[0]; strings.Join(got, " ") != tc.findings || step.Finding != tc.step {
			t.Errorf("%s: findings %q and step %+v, want %q and %q", tc.agent, got, step, tc.findings, tc.step)
		}
	}
}

func TestUnwatchedServersBecomeAWarning(t *testing.T) {
	for source, warns := range map[string]bool{
		`incomplete: "x" agents {connected: true} agents {report_age_ms: 119000}`:   false,
		`incomplete: "x" agents {connected: true} agents {report_age_ms: 120000}`:   true,
		`agents {connected: true} agents {maintenance_ms: 1 report_age_ms: 120000}`: false,
		`incomplete: "x" complete_ms: 81000 agents {connected: true}`:               false,
		`incomplete: "x" complete_ms: 80000 agents {connected: true}`:               true,
		`agents {maintenance_ms: 1}`:                                                true,
		`agents {maintenance_ms: 1} agents {maintenance_ms: 1}`:                     true,
	} {
		var o adminv1.Overview
		errtest.Must(t, prototext.Unmarshal([]byte(`sources {sources {name: "k" `+source+`}} status {clock_ms: 200000}`), &o))
		if got := slices.DeleteFunc(Find(&o), func(f *Finding) bool { return f.GetAbout() != Source }); len(got) != 1 || (got[0].GetSeverity() == Warning) != warns {
			t.Errorf("%s: %v, want one finding; a warning: %t", source, got, warns)
		} else if !strings.Contains(AlertRules(), got[0].GetId()+`\"}`) {
			t.Errorf("%s has no alert", got[0].GetId())
		}
	}
}

func TestFindingsAboutAPairThatDiffers(t *testing.T) {
	pair := func(a, b string) string {
		return `sources {sources {name: "k" ipv4: true deleted: "b has deleted at least 4 leases" agents {instance: "a" ` + a + `} agents {instance: "b" ` + b + `}}}`
	}
	const (
		runs       = `connected: true`
		unreadable = runs + ` problems {code: "unreadable"}`
		warning    = "warning leases-deleted: A server of k lacks leases of its partner, and a is away"
	)
	for _, tc := range []struct{ facts, want string }{
		{pair(runs, runs), "note leases-deleted"},
		{pair(runs, ``), "note leases-deleted"},
		{pair(``, runs), warning},
		{strings.Replace(pair(``, ``), "{", `{agents_missing: "no leader" `, 1), "note leases-deleted"},
		{pair(runs+` maintenance_ms: 1`, runs), warning},
		{pair(unreadable, runs), warning},
		{pair(unreadable, runs), "its addresses may get no answer"},
		{`facts {conflicts: 4}`, "sources-disagree: Two DHCP servers give"},
	} {
		var o adminv1.Overview
		errtest.Must(t, prototext.Unmarshal([]byte(tc.facts), &o))
		got := ""
		for _, f := range Find(&o) {
			got += f.GetSeverity() + " " + f.GetId() + ": " + f.GetTitle() + "; " + f.GetEffect() + "\n"
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s\nhas %q, want %q", tc.facts, got, tc.want)
		}
	}
}
