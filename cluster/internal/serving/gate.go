package serving

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/clustertime"
	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/documents"
	"github.com/leasehold/leasehold/cluster/internal/read"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/partial"
)

// Config is the part of cluster.Config that a Gate needs. The fields are documented there.
type Config struct {
	Limits
	DataDir                                          string
	HeartbeatTimeout, ElectionTimeout, ProofInterval time.Duration
}

// Machine is what a Gate needs of the state machine.
type Machine interface {
	Applied() uint64
	View() *store.View
	Settings() fsm.Settings
}

// Deps holds the dependencies of a Gate.
type Deps struct {
	Replica   *replica.Replica
	Survey    *survey.Survey
	Reads     *read.Confirmer
	Time      *clustertime.Keeper
	Documents *documents.Enforcer
	Machine   Machine
	Logger    *slog.Logger
	TLS       *mtls.Credentials      // nil: clear text
	Revoked   *storage.CertificateID // from the data directory; may be nil

	HoldsReads func() string // returns Facts.HoldsReads
	Unclear    func() string // returns Facts.Unclear
}

// Gate stands between a node's state and those who read it. Its methods may be called from any goroutine.
type Gate struct {
	cfg        Config
	replica    *replica.Replica
	survey     *survey.Survey
	reads      *read.Confirmer
	time       *clustertime.Keeper
	documents  *documents.Enforcer
	sm         Machine
	log        *slog.Logger
	tls        *mtls.Credentials
	holdsReads func() string
	unclear    func() string

	// What the last attempts to get a confirmation have shown.
	isolated         atomic.Bool
	leaderHoldsReads atomic.Bool
	isBehind         atomic.Bool                           // the last attempt got a read index, but the node had not applied it in time
	revoked          atomic.Pointer[storage.CertificateID] // the own certificate, if nodes have refused it since the last confirmation
	try              atomic.Pointer[try]                   // the newest, since the node became isolated or ceased to be
	standstill       standstill

	// The start alone.
	logGrewAt  atomic.Int64                    // the instant at which the newest entry of replayed came; 0: before the start
	replayed   atomic.Pointer[fsm.FSM]         // the state from the node's own log, until the first confirmation
	unusable   atomic.Pointer[partial.Refusal] // why that state could not be built
	serverDUID atomic.Pointer[[]byte]          // from that state; kept, because Raft's state may get it later than relays need it

	readiness        *routine.Signal
	ready, answering latch
}

// New returns a Gate. It starts nothing.
func New(cfg Config, d Deps) *Gate {
	g := &Gate{cfg: cfg, replica: d.Replica, survey: d.Survey, reads: d.Reads, time: d.Time, documents: d.Documents, sm: d.Machine, log: d.Logger,
		tls: d.TLS, holdsReads: d.HoldsReads, unclear: d.Unclear, readiness: routine.NewSignal(), ready: newLatch(), answering: newLatch()}
	g.revoked.Store(d.Revoked)
	return g
}

func (g *Gate) contact() Contact {
	age, confirmed := g.reads.Fresh()
	return Contact{Confirmed: confirmed, Age: age, Isolated: g.isolated.Load()}
}

// answerFacts adds to c the other facts that the answer depends on. replayed is the state that they describe, if Facts.Replayed is set.
func (g *Gate) answerFacts(c Contact) (f Facts, replayed *fsm.FSM) {
	rep := g.replica
	f = Facts{Contact: c, Diverged: rep.Divergence(), Restoring: rep.Raft() == nil, HasCluster: rep.ClusterID() != "", Removed: rep.Removed(),
		HoldsReads: g.holdsReads(), LeaderHoldsReads: g.leaderHoldsReads.Load()}
	_, f.Listed = rep.Server(rep.ID())   // read last: a node is listed before it learns the id of its cluster
	if c.Isolated || !g.cfg.isFresh(c) { // the check is costly, and matters only then
		f.Revoked = g.isRevoked()
	}
	if replayed = g.replayed.Load(); replayed != nil {
		f.Replayed, f.ReplayedAge = true, g.ageOf(replayed.Clock())
	}
	if why := g.unusable.Load(); why != nil {
		f.ReplayRefusal = *why
	}
	return f, replayed
}

// decide returns how the node answers now. Its Reasons are incomplete: see allFacts.
func (g *Gate) decide(c Contact) (d Decision, replayed *fsm.FSM) {
	f, replayed := g.answerFacts(c)
	return Decide(f, g.cfg.Limits), replayed
}

// decideIfAlone is decide for callers that only want to know about partial answers. For a node that is not alone it gathers no more facts, and
// returns the zero Decision. So a usual query takes no lock here.
func (g *Gate) decideIfAlone() (d Decision, replayed *fsm.FSM) {
	c := g.contact()
	if !g.cfg.isAlone(c) {
		return Decision{}, nil
	}
	d, replayed = g.decide(c)
	if c.Confirmed { // Raft's state is the newer one, even if the other is not dropped yet
		replayed = nil
	}
	return d, replayed
}

// CatchUp waits until the node's state is new enough for a complete answer. cluster.Node.View has the errors.
func (g *Gate) CatchUp(ctx context.Context) error {
	err := g.reads.CatchUp(ctx)
	if errors.Is(err, contract.ErrNotFresh) {
		if d, _ := g.decide(g.contact()); d.Trusted {
			return nil
		}
	}
	return err
}

// View returns the state for a complete answer. The caller must release it.
func (g *Gate) View(ctx context.Context) (*store.View, error) {
	g.reads.NoteRead()
	if err := g.CatchUp(ctx); err != nil {
		return nil, err
	}
	v := g.sm.View()
	if err := g.replica.Divergence(); err != nil { // checked after the view is taken, so that no earlier divergence is missed
		v.Release()
		return nil, err
	}
	return v, nil
}

// ViewAlone returns the state for a partial answer, or nil if the node gives none. It does not wait. The caller must release the view.
func (g *Gate) ViewAlone() partial.View {
	d, replayed := g.decideIfAlone()
	if d.Answer != Partial {
		return nil
	}
	v := &aloneView{gate: g, taken: time.Now(), status: d.Alone, recent: d.Recent}
	if replayed != nil {
		v.now, v.View = replayed.Clock().Add(d.Alone.Age), replayed.View()
	} else {
		v.now, v.View = max(g.time.Now(), g.time.Carried()), g.sm.View() // old entries that are being applied hold the clock back
	}
	return v
}

// PartialStatus says whether the node gives partial answers, for how long, or why not.
func (g *Gate) PartialStatus() partial.Status {
	d, _ := g.decideIfAlone()
	return d.Alone
}

// ExpectsLeases reports whether feeders are about to deliver IPv6 leases that the view lacks, because an outage has just ended. It is true for
// at most ReadHold, so that a dead agent costs no more.
func (g *Gate) ExpectsLeases(v *store.View) bool {
	since := v.AwaitsIPv6Since()
	return since != 0 && g.time.Now().Sub(since) < g.cfg.ReadHold
}
