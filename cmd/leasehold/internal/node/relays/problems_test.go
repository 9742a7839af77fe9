package relays

import (
	"testing"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// A relay that is refused tries again at once. Its problem must grow old all the same, or it never becomes a finding.
func TestRefusedSubscriptionsFailSinceTheLastOneEnded(t *testing.T) {
	refused := &adminv1.RelayQuery{Kind: adminv1.RelayQuery_SUBSCRIPTION, End: adminv1.RelayQuery_LIMITED, FirstMs: 1000, LastMs: 60_000}
	for ended, want := range map[int64]int64{500: 1000, 40_000: 40_000} {
		last := &adminv1.RelayQuery{Kind: adminv1.RelayQuery_SUBSCRIPTION, End: adminv1.RelayQuery_CUT_OFF, LastMs: ended}
		if got := failingSince(refused, []*adminv1.RelayQuery{refused, last}); got != want {
			t.Errorf("the last subscription ended at %d: failing since %d, want %d", ended, got, want)
		}
	}
}
