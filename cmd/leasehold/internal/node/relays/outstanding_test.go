package relays

import (
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/wording"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// TestSentAwayUntilAnswered: node1 sends a relay away and restarts, and node2 starts later. node2 answers the relay, and restarts again.
func TestSentAwayUntilAnswered(t *testing.T) {
	const address = "3fff::1"
	policy, now := config.Policy{Relays: []config.Relay{{Name: "bng", Addresses: []string{address}}}}, time.Now()
	requestors, err := policydoc.Requestors(policy, nil)
	errtest.Must(t, err)
	list := querylog.Query{Kind: querylog.Bulk, Type: dhcpv6.QueryByRelayID, Value: []byte{0, 2, 1}}
	for name, failure := range map[string]querylog.Outcome{
		"partial":               {Query: list, Status: dhcpv6.StatusQueryTerminated, Reason: wording.PartialAnswer},
		"partial, with success": {Query: list, Leases: 1, Reason: wording.PartialAnswer},
		"unwatched":             {Query: list, Leases: 1, Reason: wording.Unwatched},
		"starting":              {Query: querylog.Query{Kind: querylog.Connection}},
	} {
		log := querylog.New()
		failure.End, failure.Last = querylog.CutOff, now.Add(-time.Hour)
		log.Add(querylog.From{Address: netip.MustParseAddr(address)}, &failure)
		broken := querylog.Outcome{Query: list, End: querylog.CutOff, Leases: 1, Last: failure.Last} // must not be merged with the partial answer
		log.Add(querylog.From{Address: netip.MustParseAddr(address)}, &broken)
		path := filepath.Join(t.TempDir(), outstandingFile)
		_, err := saveOutstanding(path, log, nil)
		errtest.Must(t, err)
		log = querylog.New()
		_, err = loadOutstanding(path, log)
		errtest.Must(t, err)
		if len(log.Records(false)) == 0 {
			t.Errorf("%s: the restart has lost the query", name)
			continue
		}
		listed := func(atNode2 ...*adminv1.RelayQuery) bool {
			q, restart := queryOf(&log.Records(false)[0].Outcomes[0]), now.Add(-time.Minute).UnixMilli()
			q.Node, q.From = "node1", address
			all := []*adminv1.Requestor{{Address: address, Allowed: true, Whole: true, Queries: append(atNode2, q)}}
			j := joinRelays(newRoster(policy, requestors, true), queryRecords{requestors: all, since: restart, heard: restart}, nil, now)
			j.noteResolved("node1", log)
			return diagnose.ProblemOf(j.seen[0].Relay, adminv1.RelayProblem_CUT_OFF) != nil
		}
		answer := queryOf(&querylog.Outcome{Query: list, End: querylog.Complete, Leases: 1, Last: now})
		if got := [...]bool{listed(), listed(), listed(answer), listed()}; got != [...]bool{true, true, false, false} {
			t.Errorf("%s: listed twice before the answer, with it, and after its record is gone: %v", name, got)
		}
	}
}

// TestManyLinksAreResolvedTogether: a relay asks for more links than a record holds, and gets partial answers at node1. One more answer breaks.
// Then node2 answers. A brief report has only the newest query of each kind, and that must be enough.
func TestManyLinksAreResolvedTogether(t *testing.T) {
	from, now := querylog.From{Address: netip.MustParseAddr("3fff::1")}, time.Now()
	policy := config.Policy{Relays: []config.Relay{{Name: "bng", Addresses: []string{from.Address.String()}}}}
	requestors, err := policydoc.Requestors(policy, nil)
	errtest.Must(t, err)
	ask := func(log *querylog.Log, links int, o querylog.Outcome) {
		o.Kind, o.Type, o.Link, o.Leases = querylog.Bulk, dhcpv6.QueryByLinkAddress, netip.MustParseAddr("2001:db8::"), 1
		for range links {
			o.Link = o.Link.Next()
			log.Add(from, &o)
		}
	}
	logs := map[string]*querylog.Log{"node1": querylog.New(), "node2": querylog.New()}
	listed := func() bool {
		restart := now.Add(-time.Minute).UnixMilli()
		records := queryRecords{since: restart, heard: restart}
		for node, log := range logs {
			for _, r := range log.Records(false) {
				records.requestors = append(records.requestors, &adminv1.Requestor{Address: r.Address.String(), Allowed: true, Queries: queriesOf(&r, node, true)})
			}
		}
		j := joinRelays(newRoster(policy, requestors, true), records, nil, now)
		j.noteResolved("node1", logs["node1"])
		return diagnose.ProblemOf(j.seen[0].Relay, adminv1.RelayProblem_CUT_OFF) != nil
	}
	ask(logs["node1"], 2*querylog.MaxOutcomes, querylog.Outcome{End: querylog.CutOff, Reason: wording.Unwatched, Last: now.Add(-time.Hour)})
	ask(logs["node1"], 1, querylog.Outcome{End: querylog.CutOff, Last: now.Add(-time.Hour)})
	if !listed() {
		t.Error("the broken answer hides the partial ones")
	}
	// A known case: a full record cannot show whether the relay has asked again for all links.
	if ask(logs["node2"], 1, querylog.Outcome{End: querylog.Complete, Last: now}); listed() {
		t.Error("an answer for one link no longer resolves the others: make this an ordinary case")
	}
	ask(logs["node2"], 2*querylog.MaxOutcomes, querylog.Outcome{End: querylog.Complete, Last: now})
	if listed() {
		t.Error("the relay is listed after its answers")
	}
	for _, o := range logs["node1"].Records(false)[0].Outcomes {
		if isOutstanding(&o) {
			t.Errorf("the query for %s would come back after a restart", o.Link)
		}
	}
}
