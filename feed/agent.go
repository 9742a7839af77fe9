package feed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/internal/look"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/internal/retry"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Errors that end Run.
var (
	// ErrGaveUp means that the timeout Config.GiveUp has expired without an acknowledgement from the cluster. The returned error wraps ErrGaveUp,
	// and also wraps the last error of each node that was tried.
	ErrGaveUp = errors.New("no node of the cluster accepted anything")
	// ErrRefused is wrapped when the cluster refuses the source's name, or the begin or end of a resync. A single refused change does not cause
	// this error.
	ErrRefused = errors.New("the cluster refuses the feed")
)

// errEpochLost is wrapped when the cluster has forgotten the session, and the source must start again.
var errEpochLost = errors.New("the cluster no longer has this session")

// frequentLossInterval selects the log level for a lost session. A loss within this time after the previous one is a warning.
const frequentLossInterval = 10 * time.Minute

// shortestEpoch tells a node that loses every session from one that asks for a resync now and then.
const shortestEpoch = 5 * time.Second

// errClockSet aborts a resync during which a clock was set. Such a resync may lack leases that only seem to have expired.
var errClockSet = errors.New("somebody set the clock of this machine or of the DHCP server while all leases were sent")

// Agent sends the changes of one Source to a cluster.
type Agent struct {
	config Config
	source Source
	totals totalsCounter
	status agentStatus
	outage outageLog
	now    func() time.Time
	clock  *clockCheck
	family sourceFamily

	subnets subnets

	hasInstance bool       // whether the operator has set Config.Instance
	server      ServerName // the DHCP server's name in the current epoch

	clusterTime clusterTime  // as the newest Look has told it
	timeJump    error        // why the current epoch must prove nothing more: see checkClusterTime
	leftOut     look.LeftOut // the leases that the cluster has refused
	loss        loss.Record  // the changes that the cluster may lack because an earlier epoch ended too soon

	refusalLogLimit *rate.Limiter // limits the log lines about refused changes

	nodeIndex      int       // index in Config.Cluster of the address in use
	failedSessions int       // number of sessions that have failed since the cluster last accepted everything
	roundBegan     time.Time // when the current round over all addresses began
	failingSince   time.Time // when the first session counted in failedSessions failed
	causes         causes    // the last error of each node since failingSince
}

// New returns an agent that sends the changes of source to the cluster. It starts nothing. The error wraps ErrConfig.
func New(config Config, source Source) (*Agent, error) {
	hasInstance := config.Instance != ""
	config, err := config.complete()
	if err != nil {
		return nil, err
	}
	clock := newClockCheck(config.Host)
	if p, ok := source.(*PersistentSource); ok {
		clock.resync = p.Again
	}
	return &Agent{loss: loss.Record{Log: config.Logger.With("source", config.Source)}, config: config, source: source, now: time.Now, clock: clock, status: agentStatus{due: make(chan struct{}, 1)},
		outage: outageLog{advice: config.Advice}, refusalLogLimit: loglimit.New(), hasInstance: hasInstance}, nil
}

// log returns the logger, with the source's name as an attribute.
func (a *Agent) log() *slog.Logger { return a.config.Logger.With("source", a.config.Source) }

// Totals returns the agent's counters. It is safe for concurrent use.
func (a *Agent) Totals() Totals { return a.totals.read(a.now()) }

// Run sends the source's changes to the cluster. It returns nil when the source has finished and the cluster has acknowledged everything.
// Otherwise it returns the source's error, context.Cause(ctx), or an error that wraps ErrGaveUp or ErrRefused. Call Run only
// once. When ctx ends, the pending changes are still sent, for at most Config.Linger.
func (a *Agent) Run(ctx context.Context) error {
	a.totals.start(a.now())
	a.outage.begin(a.now())
	defer func() { a.totals.end(a.now()) }()
	if a.config.Metrics != nil {
		a.config.Metrics.follow(a)
	}
	observing, end := context.WithCancel(ctx)
	var observed sync.WaitGroup
	observed.Go(func() { a.observe(observing) })
	defer observed.Wait()
	defer end()
	var lost time.Time
	for {
		a.timeJump = nil
		err := a.runEpoch(ctx)
		switch {
		case errors.Is(err, errRenamed):
			a.log().Info("starting the source again", "reason", err)
			continue
		case errors.Is(err, errClockSet), errors.Is(err, errTimeJumped):
			a.log().Warn("starting the source again", "error", err)
			continue
		case !errors.Is(err, errEpochLost):
			return err
		}
		lasted, level := a.now().Sub(lost), slog.LevelInfo
		if lost = a.now(); lasted < frequentLossInterval {
			level = slog.LevelWarn
		}
		a.log().Log(ctx, level, "starting the source again", "error", trimGRPCPrefix(err.Error()))
		if lasted >= shortestEpoch+a.config.BackoffMax { // this node works, and the others may be lost
			continue
		}
		if err := a.nextNode(ctx, err); err != nil {
			return err
		}
	}
}

// deliver runs sessions, one after the other, until everything in the window is acknowledged.
func (a *Agent) deliver(ctx context.Context, w *window, epoch uint64) error {
	for {
		node := a.config.Cluster[a.nodeIndex]
		s := &session{config: a.config, window: w, agent: a, node: node, epoch: epoch, now: a.now,
			looks: make(chan *ingestv1.Look, 1), looked: make(chan *ingestv1.Looked, 1)}
		a.status.connecting(node)
		err := s.run(ctx, node)
		if errors.Is(err, errNewHandshake) && ctx.Err() == nil {
			a.status.disconnected(nil)
			continue
		}
		a.status.disconnected(err)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if s.acked || (s.welcomed && w.idle()) {
			a.failedSessions = 0
		}
		if err := a.handleSessionError(ctx, w, err, s.welcomed); err != nil {
			return err
		}
	}
}

// handleSessionError handles the error that ended a session. It returns nil if the next session is to start.
func (a *Agent) handleSessionError(ctx context.Context, w *window, err error, welcomed bool) error {
	code := status.Code(err)
	switch {
	case errors.Is(err, errEpochLost), errors.Is(err, errTimeJumped):
		return err
	case code == codes.FailedPrecondition:
		return fmt.Errorf("%w: %w", errEpochLost, err)
	case refusedFor(err, ingestv1.RefusalOtherFamily):
		return fmt.Errorf("%w: %w: %s", ErrRefused, ErrOtherFamily, trimGRPCPrefix(trimGRPCPrefix(err.Error()))) // the node wraps a status in another
	case refusedFor(err, ingestv1.RefusalHasAgent):
		return fmt.Errorf("%w: %s", ErrRefused, trimGRPCPrefix(trimGRPCPrefix(err.Error())))
	case code == codes.PermissionDenied && a.config.FailIfDenied:
		return fmt.Errorf("%w: %s", ErrDenied, trimGRPCPrefix(err.Error()))
	case code == codes.InvalidArgument && !welcomed:
		return fmt.Errorf("%w: %w", ErrRefused, err)
	case code == codes.InvalidArgument && w.inFlight() > 0:
		refused, errIsolate := w.isolate(refusedChangeOf(err))
		if errIsolate != nil {
			return fmt.Errorf("%w: %w", errIsolate, err)
		}
		if refused != nil {
			a.refuse(refused, err)
		}
		return nil
	}
	a.outage.logFailure(a.log(), a.failedSessions+1 >= len(a.config.Cluster), w, err, a.now())
	return a.nextNode(ctx, err)
}

// refuse counts and logs a change that will not reach the cluster.
func (a *Agent) refuse(c *ingestv1.Change, err error) {
	a.leaveOut(c)
	var refused uint64
	a.totals.add(func(t *Totals) { t.Refused++; refused = t.Refused })
	if a.refusalLogLimit.Allow() {
		a.log().Error("a change was refused; skipping it", "change", describe(c), "error", err, "refused", refused)
	}
}

// nextNode selects the next address of the cluster. After each round over all addresses it waits, with exponential backoff. The wait is
// randomly shortened by up to half, so that many agents do not reconnect at once. The time that the round took counts as part of it.
func (a *Agent) nextNode(ctx context.Context, last error) error {
	if a.failedSessions == 0 {
		a.failingSince, a.causes = a.now(), make(causes, len(a.config.Cluster))
		a.roundBegan = a.failingSince
	}
	a.failedSessions++
	a.causes[a.nodeIndex] = last
	if quiet := a.now().Sub(a.failingSince); a.config.GiveUp > 0 && quiet >= a.config.GiveUp {
		return fmt.Errorf("%w for %v:\n%w", ErrGaveUp, quiet.Round(time.Millisecond), a.causes)
	}
	a.nodeIndex = (a.nodeIndex + 1) % len(a.config.Cluster)
	rounds := a.failedSessions / len(a.config.Cluster)
	if a.failedSessions%len(a.config.Cluster) != 0 {
		return nil
	}
	wait := min(a.config.BackoffMax, a.config.BackoffMin<<min(rounds-1, 20))
	wait = max(0, retry.Spread(wait)-a.now().Sub(a.roundBegan)) // after an outage, relays wait for this agent
	a.roundBegan = a.now().Add(wait)
	return retry.PauseFor(ctx, wait)
}
