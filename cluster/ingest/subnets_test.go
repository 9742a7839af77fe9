package ingest

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func TestSubnetsThatAPartnerLacks(t *testing.T) {
	now, r := time.Unix(1000, 0), newReports(slog.New(slog.DiscardHandler), fsm.New(fsm.Config{}))
	r.now = func() time.Time { return now }
	sessions := map[string]*localSession{"a": {session: fsm.Session{Source: "kea"}}, "b": {session: fsm.Session{Source: "kea"}}}
	report := func(agent string, subnets *ingestv1.Subnets) {
		r.take(sessions[agent], &ingestv1.Report{Instance: agent, Relationships: []*ingestv1.Relationship{{Name: "a/b"}}, Subnets: subnets})
	}
	require := func(want ...string) {
		t.Helper()
		if all := r.list(); !slices.Equal(all[0].SubnetsBeyond(&all[1], now), want) || all[1].SubnetsBeyond(&all[0], now) != nil {
			t.Errorf("only a has %q, want %q", all[0].SubnetsBeyond(&all[1], now), want)
		}
	}
	report("a", &ingestv1.Subnets{Names: []string{"subnet 1", "subnet 2"}})
	report("b", &ingestv1.Subnets{Names: []string{"subnet 1"}, AgeMs: 3_600_000})
	require() // no difference is reported yet, because the operator may be about to change server b too
	now = now.Add(subnetsGrace)
	report("a", nil)
	require("subnet 2")
	report("b", &ingestv1.Subnets{Names: []string{"subnet 1", "subnet 2"}})
	require()
}
