package status

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestConflictSaysWhyAClaimHasLost(t *testing.T) {
	for _, c := range []struct {
		why    string
		kind   string
		lostAt int64 // the winner's transaction is at 2000
		want   string
	}{
		{"older", "client", 1000, "its transaction is older"},
		{"older", "client", 3000, "its transaction looks newer, but the other was reported after it"},
		{"tie", "client", 2000, "the higher source name wins"},
		{"tie", binding.EndedKind.String(), 2000, "the end of a lease wins"},
	} {
		var out strings.Builder
		err := printConflict(&out, &adminv1.Conflict{Why: c.why, Kind: c.kind,
			Lost: &adminv1.Claim{LastTransactionMs: c.lostAt}, Won: &adminv1.Claim{LastTransactionMs: 2000}})
		if err != nil || !strings.Contains(out.String(), c.want) {
			t.Errorf("%+v: printed %q, %v", c, out.String(), err)
		}
	}
}
