package diagnose

import (
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestEveryRuleIsComplete(t *testing.T) {
	ids := map[string]bool{}
	for _, r := range Rules() {
		if ids[r.ID] || r.About == "" || Rank(r.Severity) == 0 || r.Means == "" || r.Effect == "" || r.Cure == "" {
			t.Errorf("%s is there twice, or lacks something: %+v", r.ID, r)
		}
		ids[r.ID] = true
	}
	for _, r := range Rules() {
		for _, id := range r.HiddenBy {
			if !ids[id] {
				t.Errorf("%s is hidden by %s, which is no rule", r.ID, id)
			}
		}
	}
	if found := Find(&adminv1.Overview{}); len(found) > 0 {
		t.Errorf("without facts: %v", found)
	}
}

// TestNoCureHarmsACustomer: people type the first command that they read. So one that ends leases follows harmless advice, and says what it ends.
func TestNoCureHarmsACustomer(t *testing.T) {
	endsLeases := regexp.MustCompile(`sources (forget|retire|maintenance)|--resync|lease[46]-(del|wipe)`)
	saysSo := regexp.MustCompile(`\b(ends?|frees)\b`)
	for _, r := range Rules() {
		if r.ID == "pools-overlap" && (!strings.Contains(r.Cure, "leasehold sources retire SOURCE") || strings.Contains(r.Cure, "forget")) {
			t.Errorf("%s must keep the leases of a replaced server: %s", r.ID, r.Cure)
		}
		if endsLeases.MatchString(strings.Join(r.Commands, "\n")) {
			t.Errorf("%s offers to end leases without a condition: %q", r.ID, r.Commands)
		}
		if at := endsLeases.FindStringIndex(r.Cure); at != nil && (!strings.Contains(r.Cure[:at[0]], ". ") || !saysSo.MatchString(r.Cure[at[1]:])) {
			t.Errorf("%s must give harmless advice first, and say what its command ends: %s", r.ID, r.Cure)
		}
	}
}

// TestThresholds has what lies on either side of a rule's limit, and causes that a test cannot make in reasonable time. Package systemtest
// causes findings for real.
func TestThresholds(t *testing.T) {
	const (
		leader   = `nodes {name: "n1" state: "leader" voter: true ready: true} `
		follower = `nodes {name: "n2" state: "follower" voter: true ready: true} `
		gone     = `nodes {name: "n3" state: "unreachable" voter: true grpc_address: "[::3]:5470" reasons: "dial tcp [::3]:5470: connect: connection refused"} `
		late     = `sources {sources {name: "k" agents {connected: true lag_ms: 61000}}}`
		deaf     = `nodes {name: "n3" state: "candidate" voter: true raft_address: "[::3]:5471" reasons: "no leader: x"} `
	)
	for facts, want := range map[string]string{
		`status {leader: "n1" ` + leader + follower + gone + `}`:                                                                                 "warning node-down n3: n3 does not answer; [::3]:5470: connection refused",
		`status {leader: "n1" ` + leader + follower + gone + `} stopping: "n3"`:                                                                  "",
		`status {leader: "n1" ` + leader + follower + deaf + `} facts {name: "n3" uptime_ms: 19000}`:                                             "",
		`status {leader: "n1" ` + leader + follower + deaf + `} facts {name: "n3" uptime_ms: 21000}`:                                             "Open its port 5471 (TCP)",
		`status {` + follower + follower + follower + `}`:                                                                                        "", // an election
		`status {` + deaf + deaf + deaf + `}`:                                                                                                    "critical no-quorum cluster: The cluster has no leader; 3 of 3 voters answer. That is a majority",
		`status {leader: "n1" nodes {name: "n1" reasons: "waiting: for kea"}}`:                                                                   "critical node-down n1",
		`status {nodes {name: "n1" wall_offset_ms: -61000}}`:                                                                                     "clock n1: The wall clock of n1 is 1m1s behind cluster time",
		`status {nodes {name: "n1" wall_offset_ms: 59000}}`:                                                                                      "",
		`status {nodes {name: "n1" version: "1" policy: "a"} nodes {name: "n2" version: "2" policy: "b"}}`:                                       "different versions; n1 has 1; n2 has 2",
		`status {nodes {name: "n1"} nodes {name: "n2" policy: "a"} nodes {name: "n3" policy: "b"}}`:                                              "do not answer all relays alike; compare requestors",
		`facts {name: "n1" limits: "a 1, b 2"} facts {name: "n2" limits: "a 1, b 3" uptime_ms: 3600000}`:                                         "note nodes-differ cluster: The nodes do not answer all relays alike; n1 has b 2; n2 has b 3;",
		`facts {name: "n1" limits: "a, b" uptime_ms: 3600000} facts {name: "n2" limits: "a" uptime_ms: 3600000}`:                                 "warning nodes-differ cluster: The nodes do not answer all relays alike; n1 has b; n2 has no such setting;",
		`relays {never_asked: 1 never_asked_names: "bng" nodes {name: "n1" error: "refused"}}`:                                                   "It may have asked n1, whose records are missing",
		`status {founding {expected: 3 nodes {name: "n1" state: "starting" voter: true}}}`:                                                       "(5472, TCP and UDP)",
		`status {founding {expected: 1 ` + gone + `}}`:                                                                                           "all nodes must be able to reach [::3]:5470 (TCP)",
		`status {founding {` + deaf + `}}`:                                                                                                       "they have no cluster yet that it could join",
		`facts {name: "n1" uptime_ms: 301000 writes: 400 slow_writes: 21}`:                                                                       "disk n1: The disk of n1 is slow; 21 of 400",
		`facts {name: "n1" uptime_ms: 301000 writes: 400 slow_writes: 20}`:                                                                       "",
		`facts {name: "n1" uptime_ms: 1000 writes: 400 slow_writes: 400}`:                                                                        "",
		`facts {name: "n1" disk_free: 2000000000 snapshot_size: 1100000000}`:                                                                     "nearly full",
		`status {clock_ms: 120000} archives {name: "a" reported_ms: 61000 written_ms: 2000}`:                                                     "",
		`status {clock_ms: 120000} archives {name: "a" reported_ms: 59000 written_ms: 59000}`:                                                    "warning archive-behind a: The archive a has not been heard",
		`status {clock_ms: 120000} archives {name: "a" reported_ms: 59000 forgotten: true}`:                                                      "",
		`archives {name: "a" reported_ms: 63000 written_ms: 2000}`:                                                                               "warning archive-behind a: The archive a is ",
		`archives {name: "a" written_ms: 61000}`:                                                                                                 "ahead of the cluster",
		`archives {name: "a" error: "full"}`:                                                                                                     "warning archive-behind a: The archive a cannot write; full",
		`archives {name: "a" written_ms: 1 unproven: "source k"}`:                                                                                "has no proof for a source; source k",
		`facts {name: "n1" leader_losses: 4 new_terms: 0}`:                                                                                       "between the leader and n1 breaks",
		`facts {name: "n1" leader_losses: 4 new_terms: 4}`:                                                                                       "The cluster loses its leader",
		`facts {name: "n1" leader_losses: 4}`:                                                                                                    "The cluster loses its leader",
		`facts {name: "n1" sync_ms: 249}`:                                                                                                        "",
		`facts {name: "n1" sync_ms: 250}`:                                                                                                        "disk n1: The disk of n1 is slow; an fsync takes 250 ms",
		`facts {name: "n1" standstill_ms: 17000}`:                                                                                                "",
		`facts {name: "n1" standstill_ms: 26000 leader_losses: 4}`:                                                                               "critical nothing-stored",
		`node: "n1" status {clock_ms: 61000 ` + leader + `} ` + late:                                                                             "critical nothing-stored",
		`node: "n1" status {clock_ms: 59000 ` + leader + `} ` + late:                                                                             "warning source-lagging",
		`facts {name: "n1" leader_losses: 3}`:                                                                                                    "",
		`facts {name: "n1" certificates {not_after: 72000 lifetime: 86400}}`:                                                                     "",
		`facts {name: "n1" certificates {not_after: 3600 lifetime: 86400}}`:                                                                      "critical certificate n1: A certificate of n1 ends in 60 min",
		`facts {name: "n1" certificates {not_after: 1728000 lifetime: 34387200}}`:                                                                "warning certificate n1: A certificate of n1 ends in 20 days",
		`sources {sources {name: "k" agents {connected: true lag_ms: 60000}}}`:                                                                   "",
		`sources {sources {name: "k" agents {connected: true lag_ms: 18446744073709551615}}}`:                                                    "source-lagging k",
		`sources {sources {name: "k" agents {connected: true problems {code: "notice" text: "a remark"}}}}`:                                      "note source-notice k",
		`sources {sources {name: "k" agents {connected: true problems {code: "unreadable"}}}} activity {source: "k" quiet_ms: 9 patience_ms: 1}`: "source-unreadable k",
	} {
		var o adminv1.Overview
		if err := prototext.Unmarshal([]byte(facts), &o); err != nil {
			t.Fatalf("%s: %v", facts, err)
		}
		var got []string
		for _, f := range Find(&o) {
			got = append(got, f.GetSeverity()+" "+f.GetId()+" "+f.GetSubject()+": "+f.GetTitle()+"; "+f.GetEvidence()+"; "+f.GetCure())
		}
		if len(got) != min(len(want), 1) || len(got) == 1 && !strings.Contains(got[0], want) {
			t.Errorf("%s\nhas %q, want %q", facts, got, want)
		}
	}
}

func TestOthersTextIsPrintedAsText(t *testing.T) {
	var out strings.Builder
	Print(&out, []*Finding{{Title: "a\x1b[2J", Evidence: "b\u202e", Commands: []string{AddRelay("$(reboot)")}}})
	if got := out.String(); strings.ContainsAny(got, "\x1b\u202e$") {
		t.Errorf("%q", got)
	}
}
