package diagnose

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestFindingsSayWhatAStaleNodeGives(t *testing.T) {
	const (
		gone   = `nodes {name: "x" state: "unreachable" voter: true} `
		ready  = `leader: "n2" nodes {name: "n2" state: "leader" voter: true ready: true} `
		gives  = `nodes {name: "n1" voter: true reasons: ["partial: x", "stale: x"]} `
		silent = `nodes {name: "n1" voter: true reasons: "stale: x"} `
		stalls = `nodes {name: "n1" voter: true reasons: ["disk: x", "partial: x"]} `
	)
	for _, tc := range []struct{ nodes, fact, want string }{
		{gone + gone + gives, `partial {left_ms: 7200000 age_ms: 30000}`, "n1 gives partial answers for another 2 h, until 1970-01-01 02:00 UTC (read.max_isolation); its leases are 30 s old"},
		{gone + gone + gives, ``, "The nodes that answer have no majority|1 of 3 voters answer; no answer from x, x. n1 gives partial answers|"},
		{gone + gone + silent, ``, "n1 gives no partial answers, and does not say why"},
		{gone + gone + silent, `partial {}`, "no answer from x, x|"},
		{gone + gone + silent, `partial {refusal: "too-old"}`, "older than read.max_isolation|" + cureNoQuorum + " For partial answers from n1, check its clock"},
		{gone + gone + silent, `partial {refusal: "turned-off"}`, "lacks all routes"},
		{gone + gone + silent, `partial {refusal: "new"}`, "n1 gives no partial answers: new|"},
		{ready + silent, `partial {refusal: "restored"}`, "have not reported since|" + cureBehind + " n1 answers when"},
		{ready + stalls, `partial {left_ms: 60000}`, "n1 gives partial answers for another 60 s"},
	} {
		var o adminv1.Overview
		errtest.Must(t, prototext.Unmarshal([]byte(`status {`+tc.nodes+`} facts {name: "n1" uptime_ms: 100000 `+tc.fact+`}`), &o))
		got := ""
		for _, f := range Find(&o) {
			got += strings.Join([]string{f.GetTitle(), f.GetEvidence(), f.GetCure(), f.GetEffect()}, "|")
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s%s: got %q, want %q", tc.nodes, tc.fact, got, tc.want)
		}
	}
}
