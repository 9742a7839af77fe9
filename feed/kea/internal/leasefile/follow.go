package leasefile

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed/internal/doorbell"
	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/internal/look"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/host"
)

// The intervals and limits of a Follower.
const (
	FollowPoll  = time.Second           // polling interval for a file whose changes the kernel does not report
	resyncPause = 50 * time.Millisecond // the shortest pause between two resyncs
	LongestRest = 5 * time.Second       // the longest pause between two attempts at a resync, unless the files change
	TailRows    = 512                   // the most rows in a message
)

// FollowConfig says which file a Follower reads.
type FollowConfig struct {
	Path   string
	Logger *slog.Logger          // nil: none
	Report func(*scan.LineError) // called once for each line that is skipped or loses a field; may be nil
	Family *scan.SourceFamily    // nil: that of the first file
	Past   *Past                 // what the previous run knew; nil: nothing
	Host   *host.Host            // nil: this machine
	Lister bool                  // whether Kea can list its leases in place of a file that cannot be read
}

// Follower reads Kea's lease file: first its contents, and then each line that Kea appends.
//
// It begins with a resync of the file set. Its first event is the first line that the resync does not have, so no line is missed or sent twice,
// even if Kea rotates the file meanwhile. After a rotation it continues in the new file, if that is known to be the direct successor. Otherwise
// it makes a resync: after more than one rotation since the last read, after a rotation and lease6-write, and after the operator has replaced,
// truncated or rewritten the file.
//
// The read position is not saved for the next start, which needs a resync in any case. Kea may have compacted away the leases that ended
// meanwhile, and a position in a file does not show what the cluster has received. A resync costs seconds and cannot be wrong.
//
// A resync after lease6-write has the leases that Kea would load from the files. So a lease that ended between the last LFC and that command
// appears again, because the file .2 has it and no line records its end.
//
// An unreadable line is reported as an input.Gap, at each resync until Kea has compacted it away, because Kea's memory has the lease and the file
// does not. If the file cannot be read (it does not exist yet, permission is denied, it has no header), Problems reports that, and the follower
// retries.
type Follower struct {
	*Past
	Config  FollowConfig
	Disk    disk
	Clock   func() time.Time
	NewBell func() Bell
	Kernel  host.Kernel
	Rows    int           // the most rows in a message
	limit   *rate.Limiter // limits the log lines about bad lines

	problems  problem.Set
	looks     look.Requests[bool]
	following atomic.Bool // true while Read runs and is not in a resync; only then can Read answer a look at once
	unwritten atomic.Bool // whether Kea runs without writing its lease file; from filewatch.LossWatch.IsUnwritten

	mu    sync.Mutex
	count FollowCounts
}

// FollowCounts has the counters of a Follower, since it was created.
type FollowCounts struct {
	Resyncs   uint64 // completed resyncs
	Lines     uint64 // lines that were reported as events
	Refused   uint64 // lines that were left out
	Rotations uint64 // rotations that were followed
	Gaps      uint64 // times that lines may have been missed, so that a resync was needed
}

// NewFollower returns a Follower. It starts nothing.
func NewFollower(config FollowConfig) *Follower {
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	config.Family = cmp.Or(config.Family, new(scan.SourceFamily))
	f := &Follower{Past: cmp.Or(config.Past, new(Past)), Config: config, Disk: RealDisk{}, Clock: time.Now, Rows: TailRows, limit: loglimit.New()}
	f.Kernel = filewatch.KernelOf(config.Host)
	f.NewBell = func() Bell { return filewatch.NewBell(config.Host, config.Path, config.Logger) }
	return f
}

// Bell wakes a Follower when the file may have changed.
type Bell = filewatch.Bell

// unreadable is the problem of a Follower that cannot read the file.
var unreadable = problem.Problem{About: "Kea's lease file", Code: problem.Fault, MissesLeases: true}

// Problems returns why the follower cannot read Kea's lease file at present. It is safe for concurrent use.
func (f *Follower) Problems() problem.List { return f.problems.List() }

// Counts returns the follower's counters. It is safe for concurrent use.
func (f *Follower) Counts() FollowCounts {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count
}

func (f *Follower) addCount(add func(*FollowCounts)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	add(&f.count)
}

// noteReadError stores why the file cannot be read, or with nil that it can, and logs a change.
func (f *Follower) noteReadError(err error) {
	p := unreadable.WithError(err)
	switch before := f.problems.Put(p); {
	case p.Text == before:
	case err == nil:
		f.Config.Logger.Info("following Kea's lease file again", "file", f.Config.Path)
	default:
		f.Config.Logger.Warn("cannot follow Kea's lease file; retrying", "error", err)
	}
}

func (f *Follower) noteBadLine(e *scan.LineError) {
	if !e.Kept {
		f.addCount(func(c *FollowCounts) { c.Refused++ })
	}
	if f.Config.Report != nil {
		f.Config.Report(e)
	}
	if f.limit.AllowN(f.Clock(), 1) {
		f.Config.Logger.Warn(e.Outcome(), "file", e.File, "line", e.Line, "field", e.Field,
			"lease_used", e.Kept, "error", e.Err)
	}
}

// Read follows Kea's lease file; see input.Reader. It returns an error only when ctx ends or send fails.
func (f *Follower) Read(ctx context.Context, requests <-chan struct{}, send input.Send) (err error) {
	b := f.NewBell()
	s := &FollowRun{Follower: f, Ctx: ctx, resyncDue: true, sendsEnds: true, pause: resyncPause, Lines: scan.NewLines()}
	s.parser.Family = f.Config.Family
	s.Out = func(m input.Message) error {
		if err := send(ctx, m); err != nil {
			return &sendError{err}
		}
		return nil
	}
	defer func() {
		f.following.Store(false)
		s.savePosition()
		err = errors.Join(err, s.Tail.Close(), b.Close())
	}()
	for {
		if err := s.step(); err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx) // the error only follows from that
			}
			return err
		}
		most := FollowPoll
		if s.resyncDue {
			most = max(0, min(most, s.nextAttempt.Sub(f.Clock())))
		}
		why, err := s.wait(b, requests, most)
		switch {
		case err != nil:
			return err
		case why == doorbell.Rung:
			s.resyncDue, s.nextList = true, time.Time{}
		case why == doorbell.Changed && s.resyncDue:
			s.retrySoon()
		}
	}
}

// sendError marks an error of input.Send, which ends the run. Other errors are retried.
type sendError struct{ err error }

func (e *sendError) Error() string { return e.err.Error() }
func (e *sendError) Unwrap() error { return e.err }

// replacedFile is the problem that is reported while FollowRun.replaced is true.
var replacedFile = problem.Problem{About: "the replaced lease file", Code: problem.Notice,
	Text: "the lease file was replaced and has not grown since, so it does not prove that a lease is missing: if Kea ran at that time, restart Kea"}

// abandonedFile is the problem that is reported while FollowRun.abandoned is true.
var abandonedFile = replacedFile.With("a DHCP server runs, but does not have the lease file open, so the file does not prove that a lease is " +
	"missing: if it was replaced while Kea ran, restart Kea. " + unwrittenAdvice)

// unwrittenAdvice is for a Kea that may serve without a file. An agent lists Kea's leases only from time to time, and at a reload.
const unwrittenAdvice = "If Kea has logged that new leases will not persist, a restart loses leases: first repair its disk (space, inodes) " +
	"and reload the agent, then restart one Kea at a time"

// Look makes Read go to the end of the lease file at once. It returns true if Read has then passed on every whole line that Kea had written
// before the call. It returns false during a resync, while the file is missing, and if Kea may write to another file.
func (f *Follower) Look(ctx context.Context) bool { return f.following.Load() && f.looks.Ask(ctx) }

// IsUnwritten reports whether Kea runs without writing its lease file.
func (f *Follower) IsUnwritten() bool { return f.unwritten.Load() }

// isCurrent reports whether the run reads the file that Kea writes, and has missed no line since its resync.
func (s *FollowRun) isCurrent() bool {
	c := s.Tail
	chainIsWhole := c != nil && c.Broken == nil && c.missing.IsZero() && !c.removed
	return chainIsWhole && !s.resyncDue && !s.replaced && !s.abandoned
}

// saveTime is how long an editor may have the lease file open.
const saveTime = 2 * time.Second

// checkReopened trusts a replaced file again when Kea has opened it, as after a restore. An idle Kea would never show that by a new line.
func (s *FollowRun) checkReopened() {
	var isOpen bool
	if s.replaced {
		isOpen, _ = s.Kernel.HasWriter(s.Config.Path)
	}
	switch {
	case !isOpen:
		s.openSince = time.Time{}
	case s.openSince.IsZero():
		s.openSince = s.Clock()
	case s.Clock().Sub(s.openSince) >= saveTime:
		s.replaced = false
	}
}

// checkAbandoned checks whether Kea runs without having the lease file open. Either the file was replaced, or Kea could not open it again for LFC, and
// serves without a file from then on.
func (s *FollowRun) checkAbandoned() {
	program, ipv4 := "kea-dhcp6", s.Config.Family.Get() != scan.IPv6
	if ipv4 {
		program = "kea-dhcp4"
	}
	s.abandoned = s.Kernel.IsAbandoned(program, ipv4, s.Config.Path)
	writesFormer := s.replaced && s.abandoned
	// The loss is reported at both ends of that time: this agent may not see the second, and the doubt must last from then. Kea's list lacks nothing.
	if writesFormer != s.writesFormer && !s.Config.Lister {
		s.seen.Add(loss.Lost, "Kea has run while its lease file was replaced")
		s.resyncDue = true
	}
	s.writesFormer = writesFormer
}

// reportLoss tells the sender if Kea has stopped while it had no lease file. readErr is the result of the last read.
func (s *FollowRun) reportLoss(readErr error) error {
	isGone := errors.Is(readErr, fs.ErrNotExist) && s.hasHadFile()
	hasLost := s.lossWatch.CheckLost(&s.Kernel, s.abandoned || isGone, s.Config.Family.Get() != scan.IPv6)
	s.unwritten.Store(s.lossWatch.IsUnwritten())
	if !hasLost {
		return s.seen.Flush(s.Out)
	}
	const cause = "Kea has stopped while it did not write its lease file"
	s.seen.Add(loss.LostIfAlone, cause)
	s.resyncDue = true
	if err := s.seen.Flush(s.Out); err != nil {
		return err
	}
	return s.Out(input.Gap{Reason: s.Config.Path + ": " + cause})
}

// hasHadFile tells a Kea that has lost its file from one that has never run. Its cleanup leaves older files.
func (s *FollowRun) hasHadFile() bool {
	return s.lastResync != 0 || !keaconfig.Absent(s.Config.Path+".1") || !keaconfig.Absent(s.Config.Path+".2")
}

// noteReplaced stores or ends the problems replacedFile and abandonedFile.
func (s *FollowRun) noteReplaced() {
	switch {
	case s.replaced:
		s.problems.Put(replacedFile)
	case s.abandoned && s.Tail != nil:
		s.problems.Put(abandonedFile)
	default:
		s.problems.Put(replacedFile.With(""))
	}
}

// wait is Bell.Wait, but also returns when a look is requested.
func (s *FollowRun) wait(b Bell, requests <-chan struct{}, most time.Duration) (doorbell.Wakeup, error) {
	ctx, cancel := context.WithCancel(s.Ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	group.Go(func() {
		select {
		case <-s.looks.Wake():
			cancel()
		case <-ctx.Done():
		}
	})
	why, err := b.Wait(ctx, requests, most)
	if err != nil && ctx.Err() != nil && s.Ctx.Err() == nil {
		return doorbell.Late, nil
	}
	return why, err
}
