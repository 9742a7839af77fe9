package systemtest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/requestor4"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// A complete answer of DHCPv6 may lack what is newer than this.
const (
	nightStaleness = 10 * time.Second               // at another node: the default of read.max_staleness
	nightDelivery  = nightStaleness + 5*time.Second // at a server: its agent may also pause between two attempts
)

type nightLease struct {
	address netip.Addr
	client  uint32
}

// answerEnd is how a bulk query has ended.
type answerEnd string

const (
	endComplete  answerEnd = "complete"
	endPartial   answerEnd = "partial"
	endRefused   answerEnd = "turned away"
	endBroken    answerEnd = "broken" // the node may or may not have seen the query
	endUnreached answerEnd = "not reached"
)

type nightAnswer struct {
	node   *nsNode
	sent   time.Time
	leases map[nightLease]bool
	end    answerEnd
	err    error
	due    int // how many leases it had to have
}

// startJudging asks every node all the time, from a host that no cut concerns. The routers alone would miss the instants of change.
func (n *night) startJudging() {
	for _, node := range n.Nodes {
		admin := node.Admin(n.t)
		for _, look := range []func(context.Context){
			func(ctx context.Context) { n.readState(ctx, node, admin) },
			func(ctx context.Context) { n.askPrefixes(ctx, n.relay, node) },
			func(ctx context.Context) { n.askAddresses(ctx, node) },
		} {
			n.startWork(func(ctx context.Context) {
				for historyPause(ctx, 500*time.Millisecond) {
					look(ctx)
				}
			})
		}
	}
}

// readState notes the prefixes that a node has, by another way than the answers that are judged.
func (n *night) readState(ctx context.Context, node *nsNode, admin adminv1.AdminClient) {
	stream, err := admin.ListBindings(ctx, &adminv1.ListBindingsRequest{Source: n.ipv6.name})
	for err == nil {
		var r *adminv1.ListBindingsResponse
		r, err = stream.Recv()
		n.mu.Lock()
		for _, b := range r.GetBindings() {
			if l := (nightLease{netip.MustParsePrefix(b.GetPrefix()).Addr(), clientOfDUID(b.GetDuid())}); n.had[node][l].IsZero() {
				n.had[node][l] = time.Now()
			}
		}
		n.mu.Unlock()
	}
}

// askAddresses judges a complete bulk answer of DHCPv4 as a "no" for each address that it lacks.
func (n *night) askAddresses(ctx context.Context, node *nsNode) {
	ctx, cancel := context.WithTimeout(ctx, routerPatience)
	defer cancel()
	lacking, sent := n.judge.listLeases(n.ipv4), time.Now()
	if requestor4.QueryTCP(ctx, []string{node.Host.Addr4.String()}, nsRequestor(n.relay), requestor4.Query{}, func(m *dhcpv4.Message) error {
		if m.Type == dhcpv4.MessageLeaseActive {
			delete(lacking, m.ClientAddress)
		}
		return nil
	}) != nil {
		return
	}
	for address := range lacking {
		n.judge.judgeAnswer(proofQuery{node: node.Name + " in bulk", address: address, sent: sent}, answerUnassigned)
	}
}

// askPrefixes makes one attempt to get all prefixes, and judges the answer.
func (n *night) askPrefixes(ctx context.Context, from *netlab.Host, node *nsNode) nightAnswer {
	ctx, cancel := context.WithTimeout(ctx, routerPatience)
	defer cancel()
	a := nightAnswer{node: node, sent: time.Now(), leases: map[nightLease]bool{}, end: endUnreached}
	config := nsRequestor(from)
	config.AcceptPartial = true
	conn, err := requestor.Dial(ctx, node.Leasequery, config)
	if a.err = err; err != nil {
		return a
	}
	defer conn.Close()
	a.err = conn.Query(ctx, requestor.Query{Type: dhcpv6.QueryByLinkAddress, LinkAddress: n.ipv6.link.Next()}, func(c *requestor.Client) error {
		for _, p := range c.Prefixes {
			a.leases[nightLease{p.Prefix.Addr(), clientOfDUID(c.DUID)}] = p.Valid > 0
		}
		return nil
	})
	switch {
	case a.err == nil:
		a.end = endComplete
		n.judgePrefixes(&a)
	case errors.Is(a.err, requestor.ErrPartialAnswer), errors.Is(a.err, requestor.ErrUnwatched):
		a.end = endPartial
		n.judgePrefixes(&a)
	case errors.Is(a.err, requestor.ErrIncomplete) && ctx.Err() == nil && !errors.Is(a.err, syscall.ETIMEDOUT), errors.As(a.err, new(*requestor.StatusError)):
		a.end = endRefused
	default:
		a.end = endBroken
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ends[a.end]++
	return a
}

// judgePrefixes requires each prefix in use that is due. One that the servers of a cut pair have given to two clients has no right answer.
func (n *night) judgePrefixes(a *nightAnswer) {
	for address, claims := range n.judge.listLeases(n.ipv6) {
		l := nightLease{address, claims[0].client}
		u, uses := n.book.findTenure(l.client)
		why := n.explainDue(a, l, claims)
		if !uses || u.address != address || why == "" {
			continue
		}
		n.judge.mu.Lock()
		if !slices.ContainsFunc(n.judge.addresses[address].claims, func(c *claim) bool { return c.client != l.client && c.until.After(u.from) }) {
			if a.due++; !a.leases[l] {
				n.judge.reportLocked(address, &claims[0], fmt.Sprintf("the %s answer of %s, asked at %s, lacks a prefix that %s", a.end, a.node.Name,
					a.sent.Format(eventTime), why))
			}
		}
		n.judge.mu.Unlock()
	}
}

// explainDue says why an answer must have a lease, or returns nothing.
func (n *night) explainDue(a *nightAnswer, l nightLease, claims []claim) string {
	for _, node := range n.Nodes {
		n.mu.Lock()
		seen, had := n.had[node][l]
		n.mu.Unlock()
		if had && (node == a.node && seen.Before(a.sent) || a.end == endComplete && a.sent.Sub(seen) > nightStaleness) {
			return node.Name + " had"
		}
	}
	for _, c := range claims {
		site, early := siteName(slices.Index(n.ipv6.servers, c.server)), a.sent.Add(-nightDelivery)
		if a.end == endComplete && c.from.Before(early) && n.worksSince(early, "kea "+site, "agents "+site, nightLines) {
			return "a running agent kept"
		}
	}
	return ""
}
