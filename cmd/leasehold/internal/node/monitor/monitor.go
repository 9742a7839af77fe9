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
	"github.com/leasehold/leasehold/cmd/leasehold/config"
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
	Config func() *config.Config     // what the node goes by now
	Own    func() *adminv1.NodeFacts // what the process knows of itself; counts are totals since its start
	Log    *slog.Logger

	Archives func(...*adminv1.Archive) []*adminv1.Archive // takes reports of archives, and returns the newest of each
}

// Monitor is the gRPC service Monitor of a node. Make one with New.
type Monitor struct {
	adminv1.UnimplementedMonitorServer
	deps    Deps
	started time.Time
	wanted  chan struct{}             // has something when a caller waits for a gathering
	newest  atomic.Pointer[gathering] // never nil
	own     ownFacts

	// Of Run alone.
	absences map[string]*absence // of members, by name
	sources  map[string]*activity
	findings findings
	history  history
}

// gathering is the result of asking all nodes once.
type gathering struct {
	overview *adminv1.Overview // not changed any more; nil before the first
	history  *adminv1.History
	began    time.Time
	replaced chan struct{} // closed when there is a newer one
}

// New makes a monitor. It starts nothing.
func New(deps Deps) *Monitor {
	m := &Monitor{deps: deps, started: time.Now(), wanted: make(chan struct{}, 1), absences: map[string]*absence{}, sources: map[string]*activity{}}
	m.newest.Store(&gathering{replaced: make(chan struct{})})
	return m
}

const (
	interval = 10 * time.Second       // between gatherings for the log and the gauge, whose alerts wait longer
	rest     = 100 * time.Millisecond // after each gathering, so that callers cannot keep the nodes busy
)

// Run gathers the facts every interval, and whenever a caller waits for them, until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	tick := time.NewTicker(interval)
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
		silence(o.GetFindings(), m.deps.Config().Findings.Silence)
		m.findings.follow(o, m.deps.Log)
		next.overview, next.history = o, m.history.follow(o)
		close(m.newest.Swap(next).replaced)
		select {
		case <-time.After(rest):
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
