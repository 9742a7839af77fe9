package relays

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// A failed query usually stops being a problem when any node restarts. The relay may have got its answer from that node, and the restart has erased the
// record of the answer.
//
// An "outstanding" query is an exception: it remains a problem until its node has seen the record of a later answer. There are two kinds:
//
//   - The node ended the query or the connection without the whole answer. Nodes also restart after an outage, and exactly then the operator
//     must learn which relays got no answer.
//   - The policy refused the query, or the query found nothing. Every other node would have given the same answer.

// isOutstanding reports whether this node has sent a relay away without its whole answer, and knows of no answer since.
func isOutstanding(o *querylog.Outcome) bool {
	lacksLeases := o.Status == dhcpv6.StatusQueryTerminated || o.IsPartial()
	sentAway := o.Kind == querylog.Connection || o.Kind == querylog.Bulk && lacksLeases
	isList := o.Type == dhcpv6.QueryByRelayID || o.Type == dhcpv6.QueryByLinkAddress
	isEmpty := isList && !o.Narrowed && o.Leases == 0 && (o.End == querylog.Complete || o.Status == dhcpv6.StatusNotConfigured)
	failsEverywhere := o.Kind == querylog.Bulk && (isEmpty || o.Status == dhcpv6.StatusNotAllowed)
	return (sentAway && o.End == querylog.CutOff || failsEverywhere) && !o.Trial && !o.Resolved
}

// isOfOutage reports whether an outstanding query got a partial list of leases, or met a starting node.
func isOfOutage(q *adminv1.RelayQuery) bool {
	return diagnose.IsPartial(q) && diagnose.ListsLeases(q) || q.GetKind() == adminv1.RelayQuery_CONNECTION
}

// noteResolved marks the outstanding queries in the log of a node that have got their answers, and reports whether there were any.
func (j *joinedRelays) noteResolved(node string, log *querylog.Log) (found bool) {
	for _, x := range j.seen {
		for _, q := range x.Queries {
			if !q.GetOutstanding() || q.GetNode() != node {
				continue
			}
			if x.hasRecovered(q, cmp.Or(j.failureKind(q), adminv1.RelayProblem_CUT_OFF), queriesOfFamily(diagnose.OwnQueries(x.Queries), q.GetIpv4())) {
				found = true
				from, _ := netip.ParseAddr(q.GetFrom()) // joinRelays has read it before
				log.Resolve(from, func(o *querylog.Outcome) bool {
					return o.Last.UnixMilli() == q.GetLastMs() && queryOf(o).GetValue() == q.GetValue()
				})
			}
		}
	}
	return found
}

// resolveAtOnce looks for the answers of the relays that this node has turned away while it started. In a rolling restart, the node
// that gave them is about to forget them.
func (s *Service) resolveAtOnce(ctx context.Context) {
	if slices.ContainsFunc(s.ownRequestors(true), func(r *adminv1.Requestor) bool {
		return slices.ContainsFunc(r.GetQueries(), (*adminv1.RelayQuery).GetOutstanding)
	}) {
		s.fetchAndJoin(ctx, true, false, reportTimeout)
	}
}
