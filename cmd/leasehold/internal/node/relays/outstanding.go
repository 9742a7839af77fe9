package relays

import (
	"context"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// A failed query is usually forgotten when any node restarts, because the relay may have got its answer there. But after an outage nodes do
// restart, and just then the operator must learn which relays were sent away. So such a query stays outstanding until its node has seen the
// record of a later answer.

// isOutstanding reports whether this node has sent a relay away without its whole answer, and knows of no answer since.
func isOutstanding(o *querylog.Outcome) bool {
	sentAway := o.Kind == querylog.Connection || o.Kind == querylog.Bulk && o.Status == dhcpv6.StatusQueryTerminated
	return sentAway && o.End == querylog.CutOff && !o.Trial && !o.Resolved
}

// noteResolved marks the outstanding queries in the log of a node that have got their answers.
func (j *joinedRelays) noteResolved(node string, log *querylog.Log) {
	for _, x := range j.seen {
		for _, q := range x.Queries {
			if !q.GetOutstanding() || q.GetNode() != node {
				continue
			}
			if x.hasRecovered(q, adminv1.RelayProblem_CUT_OFF, queriesOfFamily(diagnose.OwnQueries(x.Queries), q.GetIpv4())) {
				from, _ := netip.ParseAddr(q.GetFrom()) // joinRelays has read it before
				log.Resolve(from, func(o *querylog.Outcome) bool {
					return o.Last.UnixMilli() == q.GetLastMs() && queryOf(o).GetValue() == q.GetValue()
				})
			}
		}
	}
}

// resolveWhenReady looks at once for the answers of the relays that this node has turned away while it started. In a rolling restart, the node
// that gave them is about to forget them.
func (s *Service) resolveWhenReady(ctx context.Context) {
	select {
	case <-s.config.Node.Ready():
	case <-ctx.Done():
		return
	}
	if slices.ContainsFunc(s.ownRequestors(true), func(r *adminv1.Requestor) bool {
		return slices.ContainsFunc(r.GetQueries(), (*adminv1.RelayQuery).GetOutstanding)
	}) {
		s.fetchAndJoin(ctx, true, false, reportTimeout)
	}
}
