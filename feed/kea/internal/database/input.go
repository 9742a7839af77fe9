package database

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// The pauses between two sessions.
const (
	firstPause, lastPause = 100 * time.Millisecond, 2 * time.Second
	// A fault that comes after each snapshot must not keep the database busy. So after a session that was shorter than stableAfter, the pause
	// includes listRest times its first resync. It grows to recurringPause if the operator must change something.
	stableAfter    = time.Minute
	listRest       = 4
	recurringPause = 20 * time.Second
)

// statusTimeout is how long a resync waits for Kea. A Kea that hangs, perhaps on its database, must not hold up the leases of the others.
const statusTimeout = 2 * time.Second

// unreadable is the problem of an Input that has no session.
var unreadable = problem.Problem{About: "Kea's database", Code: problem.Unreachable, MissesLeases: true}

// noSnapshot is the problem from a snapshot that has failed until one is read to its end.
var noSnapshot = problem.Problem{About: "the snapshot of Kea's database", Code: problem.Fault}

// Input is the input.Journal of Kea's SQL database.
type Input struct {
	config  Config
	kea     *keastate.State
	report  *input.Reporter
	past    *Past
	watcher *keastate.LinkWatcher

	problems problem.Set
	current  atomic.Pointer[session] // nil until a session has ended its first resync
	loads    atomic.Uint64           // control.Health.Loads from before the links were read
	resync   input.Signal
	newLinks input.Signal // raised with resync if Kea's links may have changed
}

var _ input.Journal = (*Input)(nil)

// NewInput returns the Input for one run. past is shared by all runs. It starts nothing.
func NewInput(config Config, kea *keastate.State, report *input.Reporter, roles input.Roles, past *Past) *Input {
	return &Input{config: config, kea: kea, report: report, past: past, watcher: kea.NewLinkWatcher(roles), resync: input.NewSignal(),
		newLinks: input.NewSignal()}
}

// Problems implements input.Reader.
func (in *Input) Problems() problem.List {
	return in.problems.List().Add(in.past.doubts.listProblems(time.Now())...).Add(in.watcher.Problems.List()...)
}

// IsElsewhere implements input.Journal.
func (in *Input) IsElsewhere() bool { return in.past.doubts.aboutServer() }

// NoteListed implements input.Journal. There is no list beside a database.
func (*Input) NoteListed(int64) {}

// IsUnwritten implements input.Journal.
func (*Input) IsUnwritten() bool { return false }

// CatchUp implements input.Journal.
func (in *Input) CatchUp(ctx context.Context, queried bool) bool {
	s := in.current.Load()
	if s == nil || queried && !in.hasLinks() {
		return false
	}
	activity, asked := s.askActivity(ctx, queried) // first, so that the log has each of these leases after the look
	if !s.looks.Ask(ctx) {
		return false
	}
	if asked {
		in.past.doubts.noteActivity(activity)
	}
	return !in.past.doubts.any(time.Now())
}

// hasLinks reports whether the cluster has got the links of Kea's current configuration, which a query needs.
func (in *Input) hasLinks() bool {
	if status := in.kea.LastStatus(); status != nil && status.Loads() != in.loads.Load() {
		in.kea.PollSoon.Raise()
		return false
	}
	return in.watcher.HasLinksOfFile()
}

// Read implements input.Reader. It returns only when ctx ends.
func (in *Input) Read(ctx context.Context, requests <-chan struct{}, send input.Send) error {
	var group sync.WaitGroup
	defer group.Wait()
	in.watcher.ReadFile() // what changes from now on may be missing in the first resync
	group.Go(func() { in.watchKea(ctx, requests) })
	for pause, slow := firstPause, false; ; pause *= 2 {
		s, began := &session{Input: in, send: send, moved: input.NewSignal(), patient: slow}, time.Now()
		err := s.run(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		slow = errors.Is(err, context.DeadlineExceeded)
		rest := listRest * s.firstResync
		if recurs := in.noteFailure(err); time.Since(began) > stableAfter {
			pause, rest = firstPause, 0
		} else if pause = min(pause, recurringPause); !recurs {
			pause = min(pause, lastPause)
		}
		if errors.Is(err, errClusterStalls) {
			_ = awaitCluster(ctx, send) // it fails only when ctx ends
		}
		if err := retry.PauseFor(ctx, retry.Spread(pause)+rest); err != nil {
			return err
		}
	}
}

// noteFailure records why a session has ended, and logs a new reason. It returns sqllog.DoubtError.Recurs.
func (in *Input) noteFailure(err error) (recurs bool) {
	text := "cannot read Kea's database: " + oneLine(err)
	if in.problems.Put(unreadable.With(text)) != text {
		in.report.WarnLimited("cannot read Kea's database; nothing is proven until a new snapshot is read", "error", err)
	}
	doubt, ok := errors.AsType[*sqllog.DoubtError](err)
	if recurs = ok && doubt.Recurs; recurs {
		in.past.doubts.noteRecurring(doubt.Reason, time.Now())
	}
	return recurs
}

func oneLine(err error) string {
	lines := slices.Compact(strings.Split(err.Error(), "\n\t")) // PostgreSQL's driver has a line for each attempt, with and without TLS
	return strings.Join(strings.Fields(strings.Join(lines, " ")), " ")
}

// awaitCluster waits until the cluster has acknowledged all that was sent.
func awaitCluster(ctx context.Context, send input.Send) error {
	request := make(input.ReceiptRequest, 1)
	if err := send(ctx, request); err != nil {
		return err
	}
	for receipt := (<-chan struct{})(nil); ; {
		select {
		case receipt = <-request:
		case <-receipt:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// watchKea raises in.resync for each request, and when Kea's links may have changed.
func (in *Input) watchKea(ctx context.Context, requests <-chan struct{}) {
	polls, stop := in.kea.Watch()
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-requests:
			in.resync.Raise()
			continue
		case <-in.watcher.Stale:
		case status := <-polls:
			if !in.mayHaveNewLinks(ctx, status) {
				continue
			}
		}
		in.newLinks.Raise()
		in.resync.Raise()
	}
}

func (in *Input) mayHaveNewLinks(ctx context.Context, status keastate.Status) bool {
	change, changed, checkFile := in.watcher.TakeStatus(ctx, status)
	if checkFile {
		_, fileChanged := in.watcher.ReadFile()
		changed = changed || fileChanged
	}
	if changed || change != "" { // also after an HA synchronization, which may have brought back missing leases
		return true
	}
	return in.kea.Control != nil && status.Err == nil && !status.Health.Behind() && in.kea.Control.ConfigChanged(ctx)
}

// learnFamily returns whose leases are read. The database has the tables of both of Kea's servers, so it cannot tell.
func (in *Input) learnFamily(ctx context.Context) (scan.Family, error) {
	kea, guess := in.kea, scan.IPv6
	switch kea.ReadFamily(); {
	case kea.Family.Get() != 0:
	case kea.Control != nil:
		err := kea.Control.Identify(ctx)
		if guess = kea.Control.Prefer.Get(); err != nil && guess == 0 {
			return 0, fmt.Errorf("ask Kea whether it is the DHCPv6 or the DHCPv4 server: %w", err)
		}
	case kea.ConfigFile != "":
		in.watcher.Describe(ctx, new(input.Begin))
		return 0, errors.New(cmp.Or(in.watcher.Links.Refusal, "Kea's configuration does not say whether it is of the DHCPv6 or the DHCPv4 server"))
	}
	kea.Family.Claim(guess)
	return kea.Family.Get(), nil
}

// describeKea returns the Begin of a resync with Kea's links. It returns an error if Kea's configuration names another database.
func (in *Input) describeKea(ctx context.Context, login sqllog.Login) (b *input.Begin, loads uint64, err error) {
	asking, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status := in.kea.AskStatus(asking)
	if in.watcher.TakeStatus(ctx, status); status.Err != nil { // the links follow when Kea answers again
		ctx = asking
	}
	if last := in.kea.LastStatus(); last != nil {
		loads = last.Loads()
	}
	b = new(input.Begin)
	in.watcher.Describe(ctx, b)
	return b, loads, in.watcher.Links.Database.CheckSQL(login.Kind, login.Database)
}
