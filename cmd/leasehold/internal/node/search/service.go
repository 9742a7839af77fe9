package search

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/admin"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/policy"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/searchtext"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/partial"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Limits on a search. The sum of the three times is less than the usual --timeout of a command.
const (
	leaderWait = time.Second     // how long to wait for a leader to confirm that the node's copy is the newest
	turnWait   = 3 * time.Second // how long to wait for other scans to end
	scanTime   = 5 * time.Second

	maxLeases     = 100     // the maximum number of leases (in force or ended) shown for one client. It also limits the client's conflicts
	maxAnswerSize = 3 << 20 // the maximum size of an answer in octets; gRPC accepts 4 MiB
)

// Service is the gRPC service Search of a node.
type Service struct {
	adminv1.UnimplementedSearchServer
	node      *cluster.Node
	admin     *admin.Service // provides the list of lease conflicts
	policies  *policy.Store
	findRelay admin.FindRelayLeases

	turn               chan struct{} // holds a token while a scan runs, so that searches never use more than one processor
	turnWait, scanTime time.Duration
	names              atomic.Pointer[versionedNames]
}

type versionedNames struct {
	version uint64 // the version of the policy that the names come from
	*clientinfo.RelayNames
}

// NewService returns the service of a node.
func NewService(node *cluster.Node, admin *admin.Service, policies *policy.Store, findRelay admin.FindRelayLeases) *Service {
	return &Service{node: node, admin: admin, policies: policies, findRelay: findRelay, turn: make(chan struct{}, 1), turnWait: turnWait, scanTime: scanTime}
}

// Find returns the clients that match a text, or those behind a relay.
func (s *Service) Find(ctx context.Context, r *adminv1.FindRequest) (*adminv1.FindResponse, error) {
	text, err := searchtext.Read(r.GetText())
	if err != nil && r.GetRelay() == "" {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	out := &adminv1.FindResponse{Kind: text.Kind(), ReadAs: text.Readings(), Node: s.node.Name(), Customers: r.GetCustomers()}
	view, now, err := s.view(ctx, out)
	if err != nil {
		return nil, err
	}
	defer view.Release()
	conflicts, err := s.admin.ListConflicts(ctx, &adminv1.ListConflictsRequest{})
	if err != nil {
		return nil, err
	}
	limits := limitsOf(r)
	found, a := &hits{view: view, most: limits.hits}, answerBuilder{view: view, now: now}
	if r.GetRelay() != "" {
		a.relay, err = s.findBehind(ctx, view, r.GetRelay(), found, out)
	} else {
		if !found.lookUp(&text) {
			out.CutShort, err = s.scan(ctx, func(ctx context.Context) bool { return found.scan(ctx, &text) })
		}
		found.addConflictWinners(&text, conflicts.GetConflicts())
	}
	if err != nil {
		return nil, err
	}
	if a.names, err = s.relayNames(); err != nil {
		return nil, err
	}
	list, customers := found.list(), newCustomerFinder(view, a.relay)
	if out.CutShort == "" && (r.GetCustomers() || len(list) <= clientinfo.MaxWhole) && customers.collectTraits(list) {
		if why, err := s.scan(ctx, customers.scan); why != "" || err != nil { // still answer with the clients that were found
			out.CutShort, customers = "the leases of the other address family could not be searched now", newCustomerFinder(view, a.relay)
		}
	}
	if left := s.node.PartialStatus().Left; left > 0 && view.Grace() > 0 {
		a.keptUntil = now.Add(left)
	}
	// Leave the conflicts out of a large export. Comparing each client with each conflict would be slow, and the exported file shows no conflicts.
	if len(list) <= maxClients || !r.GetExport() {
		a.conflicts = conflicts.GetConflicts()
	}
	list, relations, more := customers.selectCustomers(list, limits.customers)
	if more || found.overflows() {
		out.CutShort = cmp.Or(out.CutShort, limits.exceeded)
	}
	a.fill(out, list, limits.octets)
	addRelations(out.Clients, relations)
	return out, nil
}

// limits holds the maximum sizes of one answer.
type limits struct {
	customers int // the maximum number of customers; if related clients were not searched for, each client counts as one customer
	hits      int // how many matching clients are enough to fill the answer
	octets    int
	exceeded  string // the text for FindResponse.CutShort if there are more matches than the limits allow
}

func limitsOf(r *adminv1.FindRequest) limits {
	most, octets := maxClients, maxAnswerSize
	if r.GetExport() {
		most, octets = maxExported, clientinfo.MaxExport
	}
	if r.GetCustomers() { // allow two hits per customer, because its IPv4 client and its IPv6 client may both match
		return limits{most, 2 * most, clientinfo.MaxExport, "too many customers match"}
	}
	return limits{most, most, octets, moreClientsThan(most)}
}

func moreClientsThan(n int) string {
	return "more than " + binding.FormatCount(n, "client matches", "clients match")
}

// findBehind looks up the relay with the given name, and adds the clients behind that relay to "found". It returns the relay's leases.
func (s *Service) findBehind(ctx context.Context, view *store.View, name string, found *hits, out *adminv1.FindResponse) (relay *admin.RelayLeases, err error) {
	cutShort, busy := s.scan(ctx, func(ctx context.Context) bool {
		if relay, err = s.findRelay(ctx, view, name); err != nil {
			return ctx.Err() == nil
		}
		return found.addBehind(ctx, relay)
	})
	if cutShort != "" {
		err = status.Error(codes.ResourceExhausted, cutShort+": `leasehold bindings --relay` has no such limit")
	}
	if err = cmp.Or(busy, err); err != nil {
		return nil, err
	}
	out.Kind, out.ReadAs, out.RelayLeases = "a relay", []string{"the relay " + name}, &relay.Count
	return relay, nil
}

// view returns the leases that relays get from this node and the time by which they run out, and notes in out how old they may be. People search
// most when the cluster has trouble, so an old copy is better than none.
func (s *Service) view(ctx context.Context, out *adminv1.FindResponse) (view *store.View, now binding.Time, err error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	if v, err := s.node.View(ctx); err == nil {
		v.Release()
	} else if errors.Is(err, fsm.ErrDiverged) {
		return nil, 0, status.Error(codes.Unavailable, "its copy of the leases differs from the cluster's")
	}
	age, proven := s.node.Fresh()
	view, now = s.node.ServedView(), s.node.Now()
	if !proven && view.Clock() == 0 {
		view.Release()
		return nil, 0, status.Error(codes.Unavailable, "it has no copy of the leases until the cluster has a leader")
	}
	if !proven {
		// The node has started from a snapshot, and its cluster time continues from there. Only the wall clock shows how long the node was down.
		now = max(now, binding.FromWall(time.Now()))
		if m, at := s.node.Replayed(); m != nil {
			now = max(now, at)
		}
		age = now.Sub(view.Clock())
	}
	if !proven || age > time.Since(began) {
		out.Stale, out.AgeMs = true, age.Milliseconds()
	}
	return view, now, nil
}

// scan waits until no other scan runs, and then calls read with a time limit. If read did not finish, cutShort has the reason.
func (s *Service) scan(ctx context.Context, read func(context.Context) (complete bool)) (cutShort string, err error) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-time.After(s.turnWait):
		return "", status.Error(codes.Unavailable, "it is busy with other searches: try again")
	case <-ctx.Done():
		return "", status.FromContextError(ctx.Err()).Err()
	}
	ctx, cancel := context.WithTimeout(ctx, s.scanTime)
	defer cancel()
	if !read(ctx) {
		return fmt.Sprintf("not all leases could be read in %v", s.scanTime), nil
	}
	return "", nil
}

func (s *Service) relayNames() (*clientinfo.RelayNames, error) {
	p, err := s.policies.Of(s.node.Document(fsm.DocumentPolicy))
	if err != nil {
		return nil, err
	}
	n := s.names.Load()
	if n == nil || n.version != p.Version {
		n = &versionedNames{p.Version, clientinfo.NewRelayNames(p)}
		s.names.Store(n)
	}
	return n.RelayNames, nil
}

// addConflictWinners handles conflicts in which the client that lost matches the search text. It adds the client that holds the address now,
// because the store may have no other record of the client that lost.
func (h *hits) addConflictWinners(t *searchtext.Text, conflicts []*adminv1.Conflict) {
	m := newMatcher(t)
	for _, c := range conflicts {
		if m.matchClient(&binding.Client{DUID: c.GetLost().GetDuid()}).whole || t.MAC != nil && bytes.Equal(t.MAC, c.GetLost().GetHardwareAddress()) {
			h.addHolders("conflict", keyOf(c))
		}
	}
}

func keyOf(c *adminv1.Conflict) binding.Key {
	if p, err := netip.ParsePrefix(c.GetPrefix()); err == nil {
		return binding.Key{Prefix: p, Delegated: true}
	}
	a, _ := netip.ParseAddr(c.GetAddress()) // this node has written it
	return binding.Key{Prefix: netip.PrefixFrom(a, a.BitLen())}
}

// answerBuilder turns hits into the clients of an answer.
type answerBuilder struct {
	view      *store.View
	now       binding.Time
	keptUntil binding.Time // until when partial answers keep leases that run out; else 0
	names     *clientinfo.RelayNames
	relay     *admin.RelayLeases // if not nil, the answer shows only the leases of this relay
	conflicts []*adminv1.Conflict
}

func (a *answerBuilder) fill(out *adminv1.FindResponse, list []hit, room int) {
	out.NowMs = int64(a.now)
	for i, h := range list {
		c := a.buildClient(h)
		if room -= proto.Size(c); room < 0 {
			out.CutShort = cmp.Or(out.CutShort, moreClientsThan(i))
			return
		}
		out.Clients = append(out.Clients, c)
	}
}

func (a *answerBuilder) buildClient(h hit) *adminv1.FoundClient {
	c := h.read(a.view)
	out := &adminv1.FoundClient{Duid: h.duid, Link: a.view.Representative(h.link).String(), LinkLabels: a.view.Links().Labels(h.link), Matched: h.field,
		LinkName: a.view.Links().Name(h.link)}
	is := func(x *adminv1.Claim) bool { return bytes.Equal(x.GetDuid(), h.duid) }
	if h.family == binding.IPv4 {
		mac := binding.ReadLease4(netip.Addr{}, h.duid, nil).HardwareAddress
		out.Duid, is = nil, func(x *adminv1.Claim) bool { return mac != nil && bytes.Equal(x.GetHardwareAddress(), mac) }
	}
	entries := slices.Clone(c.Entries)
	if a.relay != nil {
		entries = slices.DeleteFunc(entries, func(e binding.Entry) bool { return !a.relay.Has(h.link, &e) })
	}
	for i := range entries {
		partial.Keep(&entries[i], a.view.Clock(), a.keptUntil)
	}
	slices.SortStableFunc(entries, func(x, y binding.Entry) int {
		endX, endY := a.endTime(&x), a.endTime(&y)
		return cmp.Or(cmp.Compare(min(endX, 1), min(endY, 1)), cmp.Compare(endY, endX), cmp.Compare(y.LastTransaction, x.LastTransaction))
	})
	for i := range entries[:min(len(entries), maxLeases)] {
		out.Leases = append(out.Leases, a.buildLease(h.duid, &entries[i]))
	}
	out.LeftOut = uint32(len(entries) - len(out.Leases))
	for _, x := range a.conflicts {
		if len(out.Conflicts) < maxLeases && (is(x.GetWon()) || is(x.GetLost())) {
			out.Conflicts = append(out.Conflicts, x)
		}
	}
	return out
}

// endTime returns when a lease has ended, or 0 if it is in force.
func (a *answerBuilder) endTime(e *binding.Entry) binding.Time {
	switch e.State {
	case binding.Active: // the cluster ends it a moment after it has run out, and only while it has a leader
		if at, ok := binding.Expiry(e.Valid, e.LastTransaction); ok && at <= a.now && !e.Overdue(a.now) {
			return at
		}
		return 0
	case binding.Released, binding.Declined: // a deletion may have the time of the lease that it ends
		return cmp.Or(e.LastTransaction, e.Changed)
	}
	return e.Changed
}

func (a *answerBuilder) buildLease(duid []byte, e *binding.Entry) *adminv1.FoundLease {
	b := &adminv1.Binding{
		Iaid: e.IAID, Preferred: e.Preferred, Valid: e.Valid, LastTransactionMs: int64(e.LastTransaction), State: e.State.String(),
		Source: a.view.SourceName(e.Source), Temporary: e.Kind == binding.TA, RelayChain: bytes.Clone(e.Chain), Ipv4: admin.Lease4(duid, e),
	}
	if e.Kind == binding.PD {
		b.Prefix = e.Prefix.String()
	} else {
		b.Address = e.Prefix.Addr().String()
	}
	ended := a.endTime(e)
	if ended == 0 {
		b.RemainingValid, b.Overdue = binding.Remaining(e.Valid, e.LastTransaction, a.now), e.Overdue(a.now)
		b.RemainingPreferred = min(binding.Remaining(e.Preferred, e.LastTransaction, a.now), b.RemainingValid)
	} else if e.State == binding.Active {
		b.State = binding.Expired.String()
	}
	out := &adminv1.FoundLease{Binding: b, EndedMs: int64(ended), RelayNames: a.names.Of(b)}
	if b.Ipv4 == nil {
		out.Options = bytes.Clone(e.Options)
	}
	return out
}
