package diagnose

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestFindingsAboutANodeThatIsPartlyCutOff(t *testing.T) {
	const (
		leads   = `nodes {name: "n1" state: "leader" voter: true ready: true term: 2} `
		follows = `nodes {name: "n2" state: "follower" voter: true ready: true} `
		deaf    = `nodes {name: "n3" state: "candidate" voter: true reasons: "no leader: x"} `
		gone    = `nodes {name: "x" state: "unreachable" voter: true reasons: "timed out"} `
		well    = `status {leader: "n1" ` + leads + follows + `} `
		closed  = `status {leader: "x" ` + gone + follows + follows + `} `
		ipv4    = `sources {sources {name: "k" ipv4: true}} `
	)
	for facts, want := range map[string]string{
		well + ipv4 + `facts {name: "n3" unreachable: "n1"}`:                                       sizeUnknown + " DHCPv4 proofs come from the leader, n1. So relays that ask n3 get no answer",
		well + ipv4 + `facts {name: "n3" unreachable: "n2"}`:                                       "cannot reach n2: " + sizeNoCustomer + " After a change",
		well + `facts {name: "n3" unreachable: "n1"}`:                                              "cannot reach n1: " + sizeNoCustomer + " After a change",
		`status {term: 2 ` + leads + follows + deaf + `}`:                                          "n3 does not hear the leader",
		`status {term: 3 ` + leads + follows + deaf + `}`:                                          "n3 is not ready",
		`node: "n3" status {` + gone + gone + deaf + `}`:                                           "what n3 sees: the others may run",
		closed + ipv4 + `facts {name: "n2" unreachable: "x"}`:                                      "n2 cannot reach x: " + sizeUnknown + " DHCPv4 proofs come from the leader, x.",
		closed + `facts {name: "n2"}`:                                                              "x does not answer",
		`status {leader: "n1" ` + leads + follows + gone + `} facts {name: "n2" unreachable: "x"}`: "x does not answer",
	} {
		var o adminv1.Overview
		errtest.Must(t, prototext.Unmarshal([]byte(facts), &o))
		got := ""
		for _, f := range Find(&o) {
			got += f.GetTitle() + ": " + f.GetSize() + " " + f.GetEffect() + " " + f.GetEvidence() + "\n"
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s\nhas %q, want %q", facts, got, want)
		}
	}
}
