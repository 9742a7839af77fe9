package leasefile

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
)

// The problems of an Input. Only deadFile means that leases are missed: the file has every change, also without the command API and pushes.
var (
	deadFile  = problem.Problem{About: "Kea's lease file", Code: problem.Fault, MissesLeases: true}
	fileMoves = problem.Problem{About: "Kea's next lease file", Code: problem.Notice,
		Text: "Kea's configuration names another place for its leases, so the lease file does not prove that a lease is missing: change leases when Kea restarts"}
)

// LineReader is what an Input needs of a Follower.
type LineReader interface {
	input.Reader
	Look(ctx context.Context) bool
	IsUnwritten() bool
}

// Input is the input.Journal of Kea's lease file. It adds Kea's links to the resyncs of a Follower, and has the file read again when Kea's status
// or configuration changes.
type Input struct {
	Evidence *Evidence // nil: there is no list to compare the file with

	follower LineReader
	kea      *keastate.State
	roles    input.Roles
	watcher  *keastate.LinkWatcher
	orphan   orphanState  // only the goroutine of Read uses it
	failed   atomic.Bool  // Read has failed, and no resync has begun since
	guessed  atomic.Bool  // Kea does not say in which folder its lease file is, and the kernel does not say that this one is written
	granted  atomic.Int64 // if so: how many leases Kea had given when the newest resync began; negative if unknown

	mu    sync.Mutex
	moved time.Time // when configChanged last reported that Kea writes another file
}

var _ input.Journal = (*Input)(nil)

// NewInput returns the Input for the lease file of kea, which follower reads. It starts nothing.
func NewInput(follower LineReader, kea *keastate.State, roles input.Roles) *Input {
	in := &Input{follower: follower, kea: kea, roles: roles, watcher: kea.NewLinkWatcher(roles)}
	if roles.Lister {
		in.Evidence = NewEvidence(kea)
		in.watcher.Links.Logger = slog.New(slog.DiscardHandler) // the Lister reads the configuration at each resync too, and logs the same
	}
	return in
}

// Problems implements input.Reader.
func (in *Input) Problems() problem.List {
	if in.failed.Load() { // only the notices about Kea's configuration are still true
		return slices.DeleteFunc(in.watcher.Problems.List(), func(p problem.Problem) bool { return p.Code == problem.Fault })
	}
	l := in.follower.Problems()
	// A file that cannot be read lacks Kea's leases too, but the advice for a dead file would be wrong: a restart may lose leases.
	if in.Evidence != nil && !slices.ContainsFunc(l, func(p problem.Problem) bool { return p.About == unreadable.About }) {
		l = l.Add(deadFile.With(in.Evidence.trouble()))
	}
	return l.Add(in.watcher.Problems.List()...)
}

// IsElsewhere implements input.Journal. A lease file is no database.
func (*Input) IsElsewhere() bool { return false }

// IsUnwritten implements input.Journal.
func (in *Input) IsUnwritten() bool { return in.follower.IsUnwritten() }

// NoteListed implements input.Journal.
func (in *Input) NoteListed(transaction int64) { in.Evidence.noteListed(transaction) }

// CatchUp implements input.Journal. If Kea does not report its reloads, a query also needs the links of the current configuration file.
func (in *Input) CatchUp(ctx context.Context, queried bool) bool {
	if queried && !in.watcher.HasLinksOfFile() {
		return false
	}
	// Kea is asked first. If it has given a lease by then, its file has grown at the look.
	unproven := in.Evidence != nil && in.guessed.Load() && !in.Evidence.isAlive()
	if unproven && queried {
		granted := in.countGranted(ctx)
		unproven = granted < 0 || granted != in.granted.Load()
	}
	if !in.follower.Look(ctx) || in.watcher.Problems.Has(fileMoves) {
		return false
	}
	return in.Evidence == nil || !in.Evidence.mayBeDead(unproven)
}

// countGranted returns how many leases Kea has given, or -1. While that number stands, no lease is new since the list that has followed the resync.
func (in *Input) countGranted(ctx context.Context) int64 {
	granted, err := in.kea.Control.Granted(ctx)
	if err != nil { // the polls report that
		return -1
	}
	return granted
}

// Read implements input.Reader. The error wraps keaconfig.ErrOrphan if Kea does not write the file.
func (in *Input) Read(ctx context.Context, requests <-chan struct{}, send input.Send) (err error) {
	defer func(ctx context.Context) { in.failed.Store(in.failed.Load() || err != nil && ctx.Err() == nil) }(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in.configChanged() // what changes from now on may be missing in the first resync
	resync := input.NewSignal()
	group.Go(func() { in.watchKea(ctx, requests, resync, send) })
	if keaconfig.Absent(in.kea.LeaseFile) { // the follower would wait for a file that Kea perhaps never writes
		if err := in.Describe(ctx, &input.Begin{}, send); err != nil {
			return err
		}
	}
	return in.follower.Read(ctx, resync, func(ctx context.Context, m input.Message) error {
		if in.Evidence != nil {
			in.Evidence.NoteSending(m)
			defer in.Evidence.NoteSent()
		}
		b, begins := m.(*input.Begin)
		if !begins {
			return send(ctx, m)
		}
		if err := in.Describe(ctx, b, send); err != nil {
			return err
		}
		defer in.failed.Store(false)
		if err := send(ctx, b); err != nil {
			return err
		}
		if in.guessed.Load() { // only now, when looks wait for the next list
			in.granted.Store(in.countGranted(ctx))
		}
		return nil
	})
}

// Describe adds Kea's links and its setup to the Begin of a resync. It returns an error if they show that Kea does not write the file.
func (in *Input) Describe(ctx context.Context, b *input.Begin, send input.Send) error {
	if in.kea.Control != nil {
		in.CheckStatus(ctx, in.kea.AskStatus(ctx), send) // a resync begins in any case
	}
	in.watcher.Describe(ctx, b)
	guessed := in.Evidence != nil && !in.watcher.Links.Database.NamesFolder()
	if guessed {
		isWritten, _ := filewatch.KernelOf(in.kea.Host).HasWriter(in.kea.LeaseFile)
		guessed = !isWritten
	}
	in.guessed.Store(guessed)
	in.granted.Store(-1)
	return in.checkOrphan(ctx, send)
}

// watchKea raises resync for each request, and when a poll of Kea shows that one is needed.
func (in *Input) watchKea(ctx context.Context, requests <-chan struct{}, resync input.Signal, send input.Send) {
	polls, stop := in.kea.Watch()
	defer stop()
	if in.Evidence != nil {
		in.Evidence.ListIsDue(ctx, false) // only counts Kea's leases, for the next poll
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-requests:
		case <-in.watcher.Stale:
		case status := <-polls:
			serves := status.Err == nil && !status.Health.Behind()
			if !in.CheckStatus(ctx, status, send) && (!serves || !in.checkUnreported(ctx, send)) {
				continue
			}
		}
		resync.Raise()
	}
}

// CheckStatus takes the result of a poll, and reports whether a resync is due.
func (in *Input) CheckStatus(ctx context.Context, status keastate.Status, send input.Send) (resync bool) {
	change, wasAway, checkFile := in.watcher.TakeStatus(ctx, status)
	if change == control.Synced && in.roles.Lister { // the file has these leases as lines, and would prove nothing during a resync of its own
		change, _ = "", send(ctx, input.ListNeeded{}) // it cannot fail
	}
	if change != "" && in.Evidence != nil {
		in.Evidence.noteReload()
	}
	return change != "" || wasAway || checkFile && in.configChanged()
}

// checkUnreported checks for changes that Kea's status does not show: a dead lease file, and new subnets. It reports whether a resync is due.
func (in *Input) checkUnreported(ctx context.Context, send input.Send) (resync bool) {
	if in.Evidence != nil && in.Evidence.ListIsDue(ctx, in.guessed.Load()) {
		_ = send(ctx, input.ListNeeded{}) // it cannot fail
	}
	return in.kea.Control != nil && in.kea.Control.ConfigChanged(ctx)
}
