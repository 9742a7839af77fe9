package diagnose

import (
	"testing"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestSourceFailsOnlyItsOwnRelays(t *testing.T) {
	report := &adminv1.RelayReport{Counts: &adminv1.LeaseCounts{Leases: 20}}
	for _, id := range []string{SourceUnfed, SourceUnreadable, SourceLagging} {
		findings := []*Finding{New(id, &Finding{Subject: "kea-a"})}
		for want, relay := range map[string]*adminv1.Relay{
			Failed:  {Leases: 10, Sources: []string{"kea-a"}},
			Passed:  {Leases: 10, Sources: []string{"kea-b"}},
			Unknown: {},
		} {
			if step := Steps(report, relay, findings)[0]; step.State != want {
				t.Errorf("%s, relay with the sources %v: %+v, want %s", id, relay.GetSources(), step, want)
			}
		}
	}
}
