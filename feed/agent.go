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
	"github.com/leasehold/leasehold/feed/internal/retry"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Errors that end Run.
var (
	// ErrGaveUp is wrapped when nothing was acknowledged for Config.GiveUp; it stands beside the last error of each node that was asked.
	ErrGaveUp = errors.New("no node of the cluster accepted anything")
	// ErrRefused is wrapped when the cluster refuses the session itself: its source name, or a resync's begin or end.
	ErrRefused = errors.New("the cluster refuses the feed")
)

// errEpochLost is wrapped when the cluster no longer knows the session, and the source must begin anew.
var errEpochLost = errors.New("the cluster no longer has this session")

// oftenLost is how soon after another a lost session is worth a warning.
const oftenLost = 10 * time.Minute

// errClockSet is why a full statement has no end: it may lack leases that only seem to have run out.
var errClockSet = errors.New("somebody set the clock of this machine or of the DHCP server while all leases were sent")

// Agent feeds a cluster with what a source states.
type Agent struct {
	config Config
	source Source
	totals totalsCounter
	status agentStatus
	outage outageLog
	now    func() time.Time
	clock  *clockCheck
	family sourceFamily

	complaints *rate.Limiter // of refused changes that are logged

	at      int       // index of the address in use
	failed  int       // sessions that failed since the cluster last took what there was
	failing time.Time // when the first of these failed
	causes  causes    // why they failed
}

// New makes an agent, which feeds the cluster with what a source states; it starts nothing. The error wraps ErrConfig.
func New(config Config, source Source) (*Agent, error) {
	config, err := config.complete()
	if err != nil {
		return nil, err
	}
	return &Agent{config: config, source: source, now: time.Now, clock: newClockCheck(), status: agentStatus{due: make(chan struct{}, 1)},
		outage: outageLog{advice: config.Advice}, complaints: loglimit.New()}, nil
}

// log is the log of what concerns the source.
func (a *Agent) log() *slog.Logger { return a.config.Logger.With("source", a.config.Source) }

// Totals is what the agent has done so far. It may be called at any time from any goroutine.
func (a *Agent) Totals() Totals { return a.totals.read(a.now()) }

// Run feeds until the source has said everything and the cluster has acknowledged it: nil. Otherwise the error is the source's, or
// the end of ctx, or wraps ErrGaveUp, ErrRefused or ErrNeedsUpgrade. Run is called once. When ctx ends, what the source has stated by then is still
// sent, for Config.Linger at most.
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
		err := a.runEpoch(ctx)
		switch {
		case errors.Is(err, errClockSet):
			a.log().Warn("starting the source again", "error", err)
			continue
		case !errors.Is(err, errEpochLost):
			return err
		}
		if now := a.now(); now.Sub(lost) >= oftenLost { // nobody has to do anything. The other nodes may be lost
			lost = now
			a.log().Info("starting the source again", "error", plain(err.Error()))
			continue
		}
		a.log().Warn("starting the source again", "error", plain(err.Error()))
		if err := a.pause(ctx, err); err != nil {
			return err
		}
	}
}

// deliver runs sessions, one after the other, until everything in the window is acknowledged.
func (a *Agent) deliver(ctx context.Context, w *window, epoch uint64) error {
	for {
		node := a.config.Cluster[a.at]
		s := &session{config: a.config, window: w, agent: a, node: node, epoch: epoch, now: a.now}
		a.status.connecting(node)
		err := s.run(ctx, node)
		if errors.Is(err, errGreetAgain) && ctx.Err() == nil {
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
		if errors.Is(err, ErrNeedsUpgrade) || refusedFor(err, ingestv1.RefusalNeedsUpgrade) {
			if err := a.awaitUpgrade(ctx, epoch); err != nil {
				return err
			}
			continue
		}
		if s.acked || (s.welcomed && w.idle()) {
			a.failed = 0
		}
		if err := a.recover(ctx, w, err, s.welcomed); err != nil {
			return err
		}
	}
}

// awaitUpgrade follows a session with a cluster that does not take IPv4: nil to run the next one. The changes stay in the window.
func (a *Agent) awaitUpgrade(ctx context.Context, epoch uint64) error {
	if ingestv1.OfCommand(epoch) {
		return ErrNeedsUpgrade
	}
	a.outage.upgrade(a.log(), a.now())
	return a.pause(ctx, ErrNeedsUpgrade)
}

// recover decides what follows the end of a session: nil to run the next one.
func (a *Agent) recover(ctx context.Context, w *window, err error, welcomed bool) error {
	code := status.Code(err)
	switch {
	case errors.Is(err, errEpochLost):
		return err
	case code == codes.FailedPrecondition:
		return fmt.Errorf("%w: %w", errEpochLost, err)
	case refusedFor(err, ingestv1.RefusalOtherFamily):
		return fmt.Errorf("%w: %w: %s", ErrRefused, ErrOtherFamily, plain(plain(err.Error()))) // the node wraps a status in another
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
	a.outage.failed(a.log(), a.failed+1 >= len(a.config.Cluster), w, err, a.now())
	return a.pause(ctx, err)
}

// refuse reports a change of the source that will not reach the cluster.
func (a *Agent) refuse(c *ingestv1.Change, err error) {
	var refused uint64
	a.totals.add(func(t *Totals) { t.Refused++; refused = t.Refused })
	if a.complaints.Allow() {
		a.log().Error("a change was refused; skipping it", "change", describe(c), "error", err, "refused", refused)
	}
}

// pause moves to the next address of the cluster and, when all had their turn, waits: longer each round, at random between
// half and all of it, so that many agents do not come back at once.
func (a *Agent) pause(ctx context.Context, last error) error {
	if a.failed == 0 {
		a.failing, a.causes = a.now(), make(causes, len(a.config.Cluster))
	}
	a.failed++
	a.causes[a.at] = last
	if quiet := a.now().Sub(a.failing); a.config.GiveUp > 0 && quiet >= a.config.GiveUp {
		return fmt.Errorf("%w for %v:\n%w", ErrGaveUp, quiet.Round(time.Millisecond), a.causes)
	}
	a.at = (a.at + 1) % len(a.config.Cluster)
	rounds := a.failed / len(a.config.Cluster)
	if a.failed%len(a.config.Cluster) != 0 {
		return nil
	}
	wait := min(a.config.BackoffMax, a.config.BackoffMin<<min(rounds-1, 20))
	return retry.PauseFor(ctx, retry.Spread(wait))
}
