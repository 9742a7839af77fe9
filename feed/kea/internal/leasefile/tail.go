package leasefile

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// FollowRun is one call of Follower.Read.
type FollowRun struct {
	*Follower
	Ctx    context.Context
	Out    func(input.Message) error
	Lines  *scan.Lines
	parser record.Parser

	Tail        *FileChain // nil: no resync was possible yet
	sending     *FileIndex // the index of the resync that is being sent; nil at other times
	resyncDue   bool
	nextAttempt time.Time
	lastAttempt time.Time
	pause       time.Duration
	resyncErr   error     // why the last attempt failed
	nextList    time.Time // when requestList may ask again; zero: at once
	openSince   time.Time // since when a replaced file has had a writer

	hasBegun  bool // this run has begun a resync
	abandoned bool // Kea runs without having the file open
	sendsEnds bool // whether resyncs also send ended leases; this is needed after a new memory, when the cluster keeps missing leases
}

// isFatal reports whether an error ends the run.
func (s *FollowRun) isFatal(err error) bool {
	return s.Ctx.Err() != nil || errors.As(err, new(*sendError))
}

// step makes a resync if one is due, sends the new lines, and answers the looks that wait.
func (s *FollowRun) step() error {
	if s.resyncDue && !s.Clock().Before(s.nextAttempt) {
		s.following.Store(false)
		if err := s.tryResync(); err != nil {
			return err
		}
	}
	s.following.Store(true)
	round := s.looks.Begin()
	defer round.End(false)
	var readErr error
	if s.Tail != nil {
		if readErr = s.Advance(); s.isFatal(readErr) {
			return readErr
		}
		if err := s.reportChain(); err != nil {
			return err
		}
	}
	err := errors.Join(s.resyncErr, readErr)
	s.noteReadError(err)
	if err := s.requestList(err); err != nil {
		return err
	}
	s.checkReopened()
	s.checkAbandoned()
	if err := s.reportLoss(err); err != nil {
		return err
	}
	s.noteReplaced()
	round.End(readErr == nil && s.isCurrent())
	return nil
}

// requestList asks for Kea's list while the file cannot be read, at once and then every minute. Otherwise a list follows only a resync of the
// file, and none can be made.
func (s *FollowRun) requestList(readErr error) error {
	switch now := s.Clock(); {
	case readErr == nil:
		s.nextList = time.Time{}
	case s.Config.Lister && !now.Before(s.nextList):
		s.nextList = now.Add(control.DefaultPoll)
		return s.Out(input.ListNeeded{})
	}
	return nil
}

// tryResync attempts a resync, and schedules the next attempt. It returns only fatal errors.
func (s *FollowRun) tryResync() error {
	s.resyncDue, s.resyncErr, s.lastAttempt = false, nil, s.Clock()
	err := s.makeResync()
	switch lost, isBreak := errors.AsType[*chainBreak](err); {
	case err == nil:
		s.pause = resyncPause
		s.addCount(func(c *FollowCounts) { c.Resyncs++ })
	case s.isFatal(err):
		return err
	case isBreak:
		s.resyncDue = true
		if s.Tail != nil && s.Tail.Broken == lost {
			err = s.reportChain()
		} else {
			err = s.reportBreak(lost)
		}
		if err != nil {
			return err
		}
	default:
		s.resyncDue, s.resyncErr = true, err
		s.pause = min(2*s.pause, LongestRest)
	}
	s.nextAttempt = s.Clock().Add(s.pause)
	return nil
}

// retrySoon brings the next attempt forward, because the files have changed.
func (s *FollowRun) retrySoon() {
	if soon := s.lastAttempt.Add(resyncPause); soon.Before(s.nextAttempt) {
		s.nextAttempt = soon
	}
}

// reportChain reports a broken chain, and a removed lease file. It reports each of these events only once.
func (s *FollowRun) reportChain() error {
	c := s.Tail
	if c.Broken != nil && !c.reportedBreak {
		c.reportedBreak, s.resyncDue = true, true
		return s.reportBreak(c.Broken)
	}
	if c.removed && !c.reportedRemoval {
		c.reportedRemoval = true
		return s.Out(input.Gap{Reason: c.Path + ": the lease file was removed while Kea may write to it"})
	}
	return nil
}

func (s *FollowRun) reportBreak(g *chainBreak) error {
	s.addCount(func(c *FollowCounts) { c.Gaps++ })
	s.Config.Logger.Info("reading the lease files again", "file", s.Config.Path, "reason", g.reason)
	if g.mayLackLeases {
		s.replaced = s.replaced || !g.rewritten
		return s.Out(input.Gap{Reason: fmt.Sprintf("%s: %s", s.Config.Path, g.reason), Rewritten: g.rewritten})
	}
	return nil
}

// Advance sends the lines that Kea has appended, and follows rotations. An error that is not fatal is temporary.
func (s *FollowRun) Advance() error {
	for {
		readErr := s.Tail.CheckPath()
		if err := s.reportChain(); err != nil { // first, because the next lines may come from a backup
			return err
		}
		final, chained, from := s.Tail.isFinal(), len(s.Tail.Files) > 1, s.Tail.Files[0].Next
		if err := s.sendNewLines(s.Tail.Files[0], final); err != nil {
			return errors.Join(readErr, err)
		}
		if !chained {
			if readErr = errors.Join(readErr, s.Tail.checkRead(from)); final == s.Tail.isFinal() {
				return readErr
			}
			continue // the file was renamed meanwhile, and Kea may have appended lines before that
		}
		if err := s.Tail.nextFile(); err != nil {
			return fmt.Errorf("close rotated lease file: %w", err)
		}
		s.rotated, s.replaced = true, false
		s.addCount(func(c *FollowCounts) { c.Rotations++ })
	}
}

// sendNewLines sends the lines that were appended to one file. final means that Kea will append no more.
func (s *FollowRun) sendNewLines(r *FileCursor, final bool) error {
	rows := &rowBatch{out: s.Out, most: s.Rows, changes: true}
	bad := badLines{}
	final = final || r.isAtRest()
	flush := func() error {
		_ = s.Tail.CheckPath() // the chain keeps the result, and an error recurs at the next check
		if err := s.reportChain(); err != nil {
			return err
		}
		if err := rows.flush(); err != nil {
			return err
		}
		return bad.flush(s.Out)
	}
	err := r.Each(s.Lines, &s.parser, WholeFile, flush, func(line []byte, err error) error {
		if errors.Is(err, scan.ErrTorn) && !final {
			return nil // Kea is still writing this line
		}
		if err = s.parser.Read(line, err); err != nil {
			if _, other := record.ParseHeader(line); other == nil {
				return nil // a second header: the file was started again, and a resync follows
			}
			e := scan.NewLineError(err, r.File.Name(), s.Lines.Number, false)
			if bad.add(e); !errors.Is(err, scan.ErrTorn) { // Kea answers a client only when it has written the whole line
				bad.unread.AddLine(&s.parser.Columns, line)
			}
			if s.Lines.Start >= r.known {
				s.noteBadLine(e)
			}
			return nil
		}
		bad.unread.Remove(&s.parser.Row)
		return s.addChange(rows, r, flush)
	})
	if err != nil {
		if errors.As(err, new(*scan.LineError)) {
			s.resyncDue = true // the header is wrong; the resync reports that
		}
		return err
	}
	if final && s.Lines.Torn {
		r.Next = scan.Position{Offset: s.Lines.End, Number: s.Lines.Number} // skip the torn line, which was reported
	}
	return flush()
}

// addChange adds the row that the parser has just read to the batch.
func (s *FollowRun) addChange(rows *rowBatch, r *FileCursor, flush func() error) error {
	row := &s.parser.Row
	if row.RelaysFail != nil {
		s.noteBadLine(row.LostLine(r.File.Name(), s.Lines.Number))
	}
	if s.sending != nil {
		s.sending.Supersede(row)
	}
	if s.Tail.Broken == nil {
		s.replaced = false
	}
	s.addCount(func(c *FollowCounts) { c.Lines++ })
	if rows.add(row) {
		return flush()
	}
	return nil
}

// rowBatch collects the rows of one message.
type rowBatch struct {
	out     func(input.Message) error
	most    int
	rows    []record.Row
	changes bool
	asked   time.Time
}

// add adds a copy of r, and reports whether the batch is full.
func (h *rowBatch) add(r *record.Row) bool {
	if h.rows == nil && !h.changes { // most batches of a snapshot get full
		h.rows = make([]record.Row, 0, h.most)
	}
	h.rows = append(h.rows, r.Clone())
	return len(h.rows) >= h.most
}

func (h *rowBatch) flush() error {
	if len(h.rows) == 0 {
		return nil
	}
	rows := h.rows
	h.rows = nil
	if h.changes {
		return h.out(input.Changes{Rows: rows})
	}
	return h.out(input.Snapshot{Rows: rows, Asked: h.asked})
}

// badLines collects unreadable lines for one input.Gap.
type badLines struct {
	first  *scan.LineError
	more   uint64
	unread record.Unread
}

func (b *badLines) add(e *scan.LineError) {
	if b.first == nil {
		b.first = e
	} else {
		b.more++
	}
}

func (b *badLines) flush(out func(input.Message) error) error {
	if b.first == nil {
		return nil
	}
	text := b.first.Error()
	if b.more > 0 {
		text = fmt.Sprintf("%s, and %s that cannot be read", text, binding.FormatCount(b.more, "more line", "more lines"))
	}
	c := input.Gap{Reason: text, Unread: b.unread}
	*b = badLines{}
	return out(c)
}
