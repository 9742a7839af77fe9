package leasefile

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed/doorbell"
	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// Times of a follower.
const (
	FollowPoll     = time.Second           // how often a file is looked at of which the kernel does not tell
	statementPause = 50 * time.Millisecond // between two full statements, at least
	LongestRest    = 5 * time.Second       // between two attempts at one, unless something happens to the files
	TailRows       = 512                   // rows of a chunk, at most
)

// FollowConfig says what a follower follows.
type FollowConfig struct {
	Path   string
	Logger *slog.Logger          // nil: none
	Report func(*scan.LineError) // told of each line that is left out or loses a field, once; nil: nobody
	Family *scan.SourceFamily    // nil: that of the first file
	Past   *Past                 // of the run before; nil: each run is the first
}

// Follower is the way by Kea's lease file: what is in it, and then each line as Kea appends it.
//
// It begins with a full statement of the file set, and the first line of the lease file that the statement does not have is the
// first that it tells as an event: nothing is missing between the two and nothing is in both, also when Kea rotates meanwhile. After
// a rotation it goes on in the new file if that is the direct successor. When it is not, or is not known to be (more than one
// rotation since it was looked at, one and lease6-write, a file that an operator replaced, truncated or wrote anew), a full statement
// tells what is so.
//
// Where it has read to is not kept for the next start. A start must state everything in any case: what happened while nobody read
// may have been compacted away with all traces of the leases that ended, and a position in a file does not tell what the cluster
// has got. A full statement costs seconds and cannot be wrong.
//
// A full statement after lease6-write has what the files say, and Kea would load: a lease that ended between the last LFC and that
// command is there again, as .2 has it and nothing tells of its end.
//
// It tells of a line that nobody can read as a doubt, with each statement anew as long as Kea has not compacted it away, because
// Kea's memory knows the lease and the file does not. Everything that keeps it from the file (not there yet, no permission, no
// header) is trouble that may pass.
type Follower struct {
	Config  FollowConfig
	Disk    disk
	Clock   func() time.Time
	NewBell func() Bell
	Rows    int           // of a chunk, at most
	limit   *rate.Limiter // of the bad lines that are logged

	problems problem.Set

	mu    sync.Mutex
	count FollowCounts
}

// FollowCounts is what a follower has done since it was made.
type FollowCounts struct {
	Statements uint64 // full statements that ended
	Lines      uint64 // that were told as events
	Refused    uint64 // lines that were left out
	Rotations  uint64 // that were followed
	Gaps       uint64 // after which only a full statement told what is so
}

// NewFollower makes a Follower of Kea's lease file; it starts nothing.
func NewFollower(config FollowConfig) *Follower {
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	config.Family = cmp.Or(config.Family, new(scan.SourceFamily))
	f := &Follower{Config: config, Disk: RealDisk{}, Clock: time.Now, Rows: TailRows, limit: loglimit.New()}
	f.NewBell = func() Bell { return doorbell.New(config.Path, config.Logger) }
	return f
}

var _ record.LeaseReader = (*Follower)(nil)

// Bell wakes a follower.
type Bell interface {
	Wait(ctx context.Context, ring <-chan struct{}, most time.Duration) (doorbell.Wakeup, error)
	Close() error
}

// unreadable is the only problem that a Follower can have.
var unreadable = problem.Problem{About: "Kea's lease file", Code: problem.Fault, MissesLeases: true}

// Problems returns why the follower cannot read Kea's lease file at present. It is safe for concurrent use.
func (f *Follower) Problems() problem.List { return f.problems.List() }

// Counts is what the follower has done with Kea's lease file. It may be called at any time from any goroutine.
func (f *Follower) Counts() FollowCounts {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count
}

// Refused is how many lines of Kea's lease file could not be used.
func (f *Follower) Refused() uint64 { return f.Counts().Refused }

func (f *Follower) tally(add func(*FollowCounts)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	add(&f.count)
}

// complain stores why the follower cannot read Kea's lease file, or with nil that it can, and logs a change.
func (f *Follower) complain(err error) {
	p := unreadable.WithError(err)
	switch before := f.problems.Put(p); {
	case p.Text == before:
	case err == nil:
		f.Config.Logger.Info("following Kea's lease file again", "file", f.Config.Path)
	default:
		f.Config.Logger.Warn("cannot follow Kea's lease file; retrying", "error", err)
	}
}

// badLine tells of a line of Kea's lease file that cannot be used.
func (f *Follower) badLine(e *scan.LineError) {
	if !e.Kept {
		f.tally(func(c *FollowCounts) { c.Refused++ })
	}
	if f.Config.Report != nil {
		f.Config.Report(e)
	}
	if f.limit.AllowN(f.Clock(), 1) {
		f.Config.Logger.Warn(e.Outcome(), "file", e.File, "line", e.Line, "field", e.Field,
			"lease_used", e.Kept, "error", e.Err)
	}
}

// Read follows Kea's lease file, as a record.LeaseReader does. Its only errors are the end of ctx and what out gives.
func (f *Follower) Read(ctx context.Context, ring <-chan struct{}, out func(context.Context, record.Chunk) error) (err error) {
	b := f.NewBell()
	s := &FollowRun{Follower: f, Ctx: ctx, due: true, tells: true, pause: statementPause, Lines: scan.NewLines()}
	s.parser.Family = f.Config.Family
	if f.Config.Past != nil {
		s.stated = f.Config.Past.stated
	}
	s.Out = func(c record.Chunk) error {
		if err := out(ctx, c); err != nil {
			return &outError{err}
		}
		return nil
	}
	defer func() {
		s.leave()
		err = errors.Join(err, s.Close(), b.Close())
	}()
	for {
		if err := s.step(); err != nil {
			if ctx.Err() != nil {
				return context.Cause(ctx) // whatever was being done
			}
			return err
		}
		most := FollowPoll
		if s.due {
			most = max(0, min(most, s.earliest.Sub(f.Clock())))
		}
		why, err := b.Wait(ctx, ring, most)
		switch {
		case err != nil:
			return err
		case why == doorbell.Rung:
			s.due = true
		case why == doorbell.Changed && s.due:
			s.retrySoon()
		}
	}
}

// outError is an error of the one who takes the chunks.
type outError struct{ err error }

func (e *outError) Error() string { return e.err.Error() }
func (e *outError) Unwrap() error { return e.err }
