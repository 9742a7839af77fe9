package cluster

import (
	"testing"

	"github.com/leasehold/leasehold/internal/notfresh"
)

// The commands of the first releases ignore the cause, and search the text. Both must lead to the same advice.
func TestCauseOfWaitingForAgents(t *testing.T) {
	for want, o := range map[notfresh.Cause]*overdue{
		notfresh.Outage:   {sources: "kea"},
		notfresh.Restored: {sources: "kea", revived: map[string]uint64{"kea": 1}},
	} {
		if o.cause() != want || notfresh.FromOldText(o.String()) != want {
			t.Errorf("%q has the cause %q, want %q", o, o.cause(), want)
		}
	}
}
