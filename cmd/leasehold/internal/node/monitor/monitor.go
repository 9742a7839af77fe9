package monitor

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/admin"
	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Deps is what a monitor works with.
type Deps struct {
	Node   *cluster.Node
	Admin  *admin.Service
	Policy adminv1.PolicyServer
	Relays func(context.Context) *adminv1.RelayReport
	Dialer forward.Dialer
	Peers  func() []membership.Peer  // the other nodes, as gossip knows them
	Config func() *config.Config     // the configuration in force
	Own    func() *adminv1.NodeFacts // the facts about this process, whose counts are totals since its start
	Log    *slog.Logger

	Archives    func(...*adminv1.Archive) []*adminv1.Archive // takes reports of archives, and returns the newest of each
	NoteSources func(*adminv1.SourcesResponse)               // is given the sources of each gathering

	SharedAddresses func() uint64 // how many conflicts between two clients the node lists
}

// Monitor is the gRPC service Monitor of a node. Make one with New.
type Monitor struct {
	adminv1.UnimplementedMonitorServer
	deps    Deps
	started time.Time
	wanted  chan struct{}             // holds a token when a caller waits for a gathering
	newest  atomic.Pointer[gathering] // never nil
	own     ownFacts

	// Only the goroutine of Run uses these fields.
	absences map[string]*absence // the members that do not answer, by name
	sources  map[string]*activity
	findings findingTracker
	history  history
}

// gathering is the result of asking all nodes once.
type gathering struct {
	overview *adminv1.Overview // read-only, and nil before the first gathering
	history  *adminv1.History
	began    time.Time
	replaced chan struct{} // closed when a newer gathering replaces this one
}

// New makes a monitor. It starts nothing.
func New(deps Deps) *Monitor {
	m := &Monitor{deps: deps, started: time.Now(), wanted: make(chan struct{}, 1), absences: map[string]*absence{}, sources: map[string]*activity{}}
	m.newest.Store(&gathering{replaced: make(chan struct{})})
	return m
}

const (
	gatherInterval = 10 * time.Second       // how often facts are gathered for the log and the metric; alerts wait longer than this
	gatherPause    = 100 * time.Millisecond // the pause after each gathering, so that callers cannot keep the nodes busy
)

// Run gathers the facts every gatherInterval, and whenever a caller waits for them, until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	tick := time.NewTicker(gatherInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-m.wanted:
		case <-ctx.Done():
			return
		}
		next := &gathering{began: time.Now(), replaced: make(chan struct{})}
		o := m.gather(ctx)
		if ctx.Err() != nil {
			return
		}
		o.Findings = diagnose.Find(o)
		applySilences(o.GetFindings(), m.deps.Config().Findings.Silence)
		m.findings.update(o, m.deps.Log)
		next.overview, next.history = o, m.history.update(o)
		close(m.newest.Swap(next).replaced)
		select {
		case <-time.After(gatherPause):
		case <-ctx.Done():
		}
	}
}

// GetOverview returns facts whose gathering began at most the request's age before the call.
func (m *Monitor) GetOverview(ctx context.Context, r *adminv1.GetOverviewRequest) (*adminv1.Overview, error) {
	oldest := time.Now().Add(-time.Duration(min(r.GetMaxAgeMs(), 3600_000)) * time.Millisecond)
	for {
		g := m.newest.Load()
		if g.began.After(oldest) && r.GetHistory() {
			o := proto.CloneOf(g.overview)
			o.History = g.history
			return o, nil
		} else if g.began.After(oldest) {
			return g.overview, nil
		}
		select {
		case m.wanted <- struct{}{}:
		default:
		}
		select {
		case <-g.replaced:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
