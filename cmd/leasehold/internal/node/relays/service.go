package relays

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/access"
	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/internal/host"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
)

const (
	reportTimeout = time.Second     // how long a report waits for other nodes and for a census
	listTimeout   = 3 * time.Second // how long a request from a command or the web page waits for other nodes and for a census
	perMessage    = 64              // how many relays or requestors one message holds. Each has at most maxQueries queries of under 1 KiB; gRPC accepts 4 MiB
)

// Config is what the Service of a node reads.
type Config struct {
	Node    *cluster.Node
	Dialer  forward.Dialer
	Queries *querylog.Log
	DataDir string
	Host    *host.Host // nil: this machine
	Log     *slog.Logger
	IPv4    bool // whether the node answers DHCPv4 leasequery
	// Policy returns the node's policy, and the requestors that were made from it. The pointer is a new one after each change.
	Policy func() (config.Policy, *leasequery.Policy)
}

// Service is the gRPC service Relays of a node.
type Service struct {
	adminv1.UnimplementedRelaysServer
	config  Config
	counter *counter
	unsent  unsentCache

	resolved   atomic.Bool   // whether an outstanding query was resolved since the file was saved
	stalls     atomic.Int64  // how many the last report had
	saveWanted chan struct{} // holds a token when that has changed

	mu            sync.Mutex
	contacts      map[string]contact // by the member's name
	roster        *roster
	routes        map[netip.Addr]route    // the result of the last checkRoutes; the map is replaced, never modified
	routesChecked time.Time               // when checkRoutes last ran
	declined      map[netip.Prefix]uint64 // the number of declined addresses on each link, by the link's first prefix; NoteSources sets it
}

// NewService makes the service. It starts nothing.
func NewService(c Config) *Service {
	return &Service{config: c, counter: newCounter(c.Node.StaleView), saveWanted: make(chan struct{}, 1)}
}

// Run counts leases whenever a call needs it, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	s.loadRenewals()
	running.Go(func() { s.keepOutstanding(ctx) })
	running.Go(func() { s.keepRenewals(ctx) })
	s.counter.run(ctx, s.config.Node.Ready())
}

// Report returns the facts from which the findings about relays are made. They contain no data about customers. It takes at most about a
// second.
func (s *Service) Report(ctx context.Context) *adminv1.RelayReport {
	return s.report(s.fetchAndJoin(ctx, true, false, reportTimeout))
}

func (s *Service) fetchAndJoin(ctx context.Context, brief, fresh bool, timeout time.Duration) *joinedRelays {
	var counted *census
	var counting sync.WaitGroup
	counting.Go(func() { counted = s.getCensus(ctx, fresh, timeout) })
	m := s.fetchRecords(ctx, brief, timeout)
	counting.Wait()
	j, view := joinRelays(s.currentRoster(), m, counted, time.Now()), s.config.Node.StaleView()
	defer view.Release()
	if j.noteResolved(s.config.Node.Name(), s.config.Queries) {
		s.resolved.Store(true)
	}
	j.declined = s.countDeclined(counted)
	j.findUnsent(view, &s.unsent)
	return j
}

// getCensus is counter.get, but returns nil until the node has caught up: its state may be empty, although relays get partial answers.
func (s *Service) getCensus(ctx context.Context, fresh bool, timeout time.Duration) *census {
	if _, caughtUp := s.config.Node.Fresh(); !caughtUp {
		return nil
	}
	return s.counter.get(ctx, fresh, timeout)
}

func (s *Service) currentRoster() *roster {
	policy, requestors := s.config.Policy()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.roster == nil || s.roster.requestors != requestors {
		s.roster = newRoster(policy, requestors, s.config.IPv4)
	}
	return s.roster
}

// ListRelays sends the report, and then the relays.
func (s *Service) ListRelays(r *adminv1.ListRelaysRequest, stream grpc.ServerStreamingServer[adminv1.ListRelaysResponse]) error {
	j := s.fetchAndJoin(stream.Context(), r.GetBrief(), !r.GetRecentCounts(), listTimeout)
	if err := stream.Send(&adminv1.ListRelaysResponse{Report: s.report(j)}); err != nil {
		return err
	}
	role := mtls.Role(access.Caller(stream.Context()).Role) // empty without TLS, where everybody may do everything
	seesCustomers := role == "" || role == mtls.Operator || role == mtls.Support
	for some := range slices.Chunk(j.list(r.GetName()), perMessage) {
		for _, relay := range some {
			if r.GetName() != "" {
				s.addRenewals(j, relay)
			}
			for _, q := range relay.GetQueries() {
				if !seesCustomers {
					diagnose.HideCustomer(q)
				}
			}
		}
		if err := stream.Send(&adminv1.ListRelaysResponse{Relays: some}); err != nil {
			return err
		}
	}
	return nil
}

// CountLeases returns the counts of this node's copy of the leases.
func (s *Service) CountLeases(ctx context.Context, r *adminv1.CountLeasesRequest) (*adminv1.CountLeasesResponse, error) {
	counts := s.getCensus(ctx, false, reportTimeout).summary(s.currentRoster().owners, r.GetRelayId(), time.Now())
	return &adminv1.CountLeasesResponse{Counts: counts, ServerDuid: s.config.Node.ServerDUID()}, nil
}

// ListRequestors sends what this node remembers.
func (s *Service) ListRequestors(r *adminv1.ListRequestorsRequest, stream grpc.ServerStreamingServer[adminv1.ListRequestorsResponse]) error {
	if err := stream.Send(&adminv1.ListRequestorsResponse{SinceMs: s.config.Queries.Since().UnixMilli()}); err != nil {
		return err
	}
	for some := range slices.Chunk(s.ownRequestors(r.GetBrief()), perMessage) {
		if err := stream.Send(&adminv1.ListRequestorsResponse{Requestors: some}); err != nil {
			return err
		}
	}
	return nil
}
