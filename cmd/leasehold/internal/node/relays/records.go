package relays

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/admin"
	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// ownRequestors returns this node's records of requestors and their queries.
func (s *Service) ownRequestors(brief bool) (out []*adminv1.Requestor) {
	_, requestors := s.config.Policy()
	for _, r := range s.config.Queries.Records(false) {
		x := &adminv1.Requestor{Address: r.Address.String(), Whole: len(r.Outcomes) < querylog.MaxOutcomes,
			CertificateNotBefore: r.NotBefore, CertificateNotAfter: r.NotAfter}
		_, x.Allowed = requestors.Lookup(r.Address)
		if _, ok := requestors.LookupNames(r.Names); ok {
			x.Allowed, x.Certificate = true, strings.ToValidUTF8(r.Names[0], "?")
		}
		x.Queries = queriesOf(&r, s.config.Node.Name(), brief)
		out = append(out, x)
	}
	s.checkRoutes(out)
	return out
}

// queriesOf returns the queries in a node's record. If brief is true, it leaves out the spare queries by link.
func queriesOf(r *querylog.Record, node string, brief bool) (out []*adminv1.RelayQuery) {
	from := r.Address.String()
	for i := range r.Outcomes {
		if brief && r.Outcomes[i].Type == dhcpv6.QueryByLinkAddress && r.IsSpare(i) {
			continue
		}
		q := queryOf(&r.Outcomes[i])
		q.Node, q.From, q.Stranger = node, from, r.Stranger
		out = append(out, q)
	}
	return out
}

func queryOf(o *querylog.Outcome) *adminv1.RelayQuery {
	q := &adminv1.RelayQuery{
		Kind: adminv1.RelayQuery_Kind(o.Kind), End: adminv1.RelayQuery_End(o.End), // both have the same numbers
		Reason: strings.ToValidUTF8(o.Reason, "?"), Leases: o.Leases, Count: o.Count, RelayData: o.RelayData, Trial: o.Trial, Ipv4: o.IPv4, Narrowed: o.Narrowed,
		FirstMs: o.First.UnixMilli(), LastMs: o.Last.UnixMilli(), TookUs: o.Took.Microseconds(), DelayMs: o.Delay.Milliseconds(), Outstanding: isOutstanding(o),
	}
	if o.Status != dhcpv6.StatusSuccess || o.End == querylog.Complete || o.End == querylog.Running {
		q.Status = o.Status.String()
	}
	if !o.DataMissing.IsZero() {
		q.DataMissingMs = o.DataMissing.UnixMilli()
	}
	q.Type, q.Value = nameOfType(o.Type), binding.FormatDUID(o.Value)
	if a, ok := netip.AddrFromSlice(o.Value); ok && o.Type == dhcpv6.QueryByAddress {
		q.Value = a.String()
	} else if o.Link.IsValid() && o.Type == dhcpv6.QueryByLinkAddress {
		q.Value = o.Link.String()
	}
	return q
}

// typeNames returns the names of the query types, indexed by the number of the type.
func typeNames() [8]string {
	return [...]string{dhcpv6.QueryByAddress: diagnose.ByAddress, dhcpv6.QueryByClientID: diagnose.ByClientID, dhcpv6.QueryByRelayID: diagnose.ByRelayID,
		dhcpv6.QueryByLinkAddress: diagnose.ByLink, dhcpv6.QueryByRemoteID: diagnose.ByRemoteID, leasequery.QueryByMAC: diagnose.ByMAC, leasequery.QueryForAll: diagnose.ForAll}
}

// nameOfType returns the name of a query type, or "" if the type is unknown.
func nameOfType(t dhcpv6.QueryType) string {
	if names := typeNames(); int(t) < len(names) {
		return names[t]
	}
	return ""
}

// queryRecords holds the records of all nodes about their requestors.
type queryRecords struct {
	nodes      []*adminv1.RelayWitness
	requestors []*adminv1.Requestor
	since      int64 // the records are complete from this time on, in Unix milliseconds
	heard      int64 // like since, but a node that does not answer counts from its last answer, not from its first failure
}

// fetchRecords asks all members in parallel for their records.
func (s *Service) fetchRecords(ctx context.Context, brief bool, timeout time.Duration) (m queryRecords) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	members := slices.DeleteFunc(slices.Clone(s.config.Node.Members()), func(m cluster.Member) bool { return m.ID == s.config.Node.ID() })
	m.nodes = make([]*adminv1.RelayWitness, len(members))
	theirs := make([][]*adminv1.Requestor, len(members))
	var asking sync.WaitGroup
	for i, member := range members {
		asking.Go(func() {
			var err error
			node := &adminv1.RelayWitness{Name: member.Name}
			if theirs[i], node.SinceMs, err = s.requestorsOf(ctx, member, brief); err != nil {
				node.Error = cmp.Or(admin.PlainReason(err), "no answer")
			}
			node.Runs = err != nil && member.Gossip == membership.Alive
			m.nodes[i] = node
		})
	}
	own := s.ownRequestors(brief)
	asking.Wait()
	m.requestors = append(own, slices.Concat(theirs...)...)
	m.nodes = append(m.nodes, &adminv1.RelayWitness{Name: s.config.Node.Name(), SinceMs: s.config.Queries.Since().UnixMilli()})
	slices.SortFunc(m.nodes, func(a, b *adminv1.RelayWitness) int { return strings.Compare(a.GetName(), b.GetName()) })
	m.since, m.heard = s.recordsCompleteSince(m.nodes)
	return m
}

// contact records when a node last answered (heard), and when it first failed to answer after that (silent). Both are in Unix milliseconds.
type contact struct{ heard, silent int64 }

// recordsCompleteSince returns two times from which the nodes' records of queries can be trusted. A failed query before `since` is ignored,
// because the relay may then have got its answer at a node that has restarted or no longer answers. For refused queries the earlier time
// `heard` is the limit: all nodes have the same policy, so another node would have refused too.
func (s *Service) recordsCompleteSince(nodes []*adminv1.RelayWitness) (since, heard int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, contacts := time.Now().UnixMilli(), map[string]contact{}
	for _, n := range nodes {
		c := contact{heard: now}
		if last := s.contacts[n.GetName()]; n.GetError() != "" {
			c = contact{cmp.Or(last.heard, now), cmp.Or(last.silent, now)}
			since, heard = max(since, c.silent), max(heard, c.heard)
		}
		contacts[n.GetName()], since, heard = c, max(since, n.GetSinceMs()), max(heard, n.GetSinceMs())
	}
	s.contacts = contacts
	return since, heard
}

func (s *Service) requestorsOf(ctx context.Context, m cluster.Member, brief bool) (all []*adminv1.Requestor, since int64, err error) {
	conn, err := s.config.Dialer.Conn(m.GRPCAddress)
	if err != nil {
		return nil, 0, err
	}
	stream, err := adminv1.NewRelaysClient(conn).ListRequestors(ctx, &adminv1.ListRequestorsRequest{Brief: brief})
	for err == nil {
		var r *adminv1.ListRequestorsResponse
		r, err = stream.Recv()
		all, since = append(all, r.GetRequestors()...), max(since, r.GetSinceMs())
	}
	if !errors.Is(err, io.EOF) {
		return nil, 0, err
	}
	return all, since, nil
}
