package ui

import (
	"testing"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestAllIsWellOnlyIfEveryRelayIsServed(t *testing.T) {
	o := &adminv1.Overview{Node: "n1", Status: &adminv1.StatusResponse{Leader: "n1"}, Relays: &adminv1.RelayReport{Relays: 2, Counts: &adminv1.LeaseCounts{Leases: 1}}}
	for _, c := range []struct {
		seen relayCounts
		want string
	}{{relayCounts{known: 2, served: 2}, good}, {relayCounts{known: 2, served: 1, silent: 1}, unknown}, {relayCounts{known: 2, served: 1, unproven: 1}, unknown}, {relayCounts{}, unknown}} {
		if got := verdictOf(o, c.seen); got.State != c.want {
			t.Errorf("%+v: %+v, want %s", c.seen, got, c.want)
		}
	}
}
