package leasefile

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// FollowRun is one run of a follower.
type FollowRun struct {
	*Follower
	Ctx    context.Context
	Out    func(input.Message) error
	Lines  *scan.Lines
	parser record.Parser

	Tail     *FileChain // nil: no statement was ever possible
	stating  *FileIndex // of the statement that is being given; nil: none is
	due      bool       // a full statement is due
	earliest time.Time
	tried    time.Time // when a statement was tried last
	pause    time.Duration
	problem  error // why there was none

	memory    uint64        // see feed.Statement; 0: none yet
	compacted bool          // whether the files of the newest statement included one that LFC had compacted
	aside     []fs.FileInfo // the files of that statement that Kea had set aside
	rotated   bool          // Kea has rotated its file since
	replaced  bool          // somebody else has replaced the file, and it has not grown since: Kea may still write to the old one
	abandoned bool          // the same may have happened before this run; see checkAbandoned
	lost      bool          // Kea ran while the file was replaced, so it may have written leases to the former one
	stated    int64         // when the newest statement began, in seconds since 1970; 0: there was none
	tells     bool          // whether statements also report the ends in the files: with a new memory, a missing lease does not end
}

// over tells whether an error ends the reading of Kea's lease file.
func (s *FollowRun) over(err error) bool {
	var out *outError
	return s.Ctx.Err() != nil || errors.As(err, &out)
}

// step does what there is to do now for Kea's lease file.
func (s *FollowRun) step() error {
	if s.due && !s.Clock().Before(s.earliest) {
		s.following.Store(false)
		if err := s.tryResync(); err != nil {
			return err
		}
	}
	s.following.Store(true)
	round := s.looks.Begin()
	defer round.End(false)
	var looked error
	if s.Tail != nil {
		if looked = s.Advance(); s.over(looked) {
			return looked
		}
		if err := s.reportChain(); err != nil {
			return err
		}
	}
	s.complain(errors.Join(s.problem, looked))
	s.checkAbandoned()
	s.noteReplaced()
	round.End(looked == nil && s.current())
	return nil
}

// tryResync tries to read all lease files of Kea again.
func (s *FollowRun) tryResync() error {
	s.due, s.problem, s.tried = false, nil, s.Clock()
	err := s.state()
	var lost *chainBreak
	switch {
	case err == nil:
		s.pause = statementPause
		s.tally(func(c *FollowCounts) { c.Statements++ })
	case s.over(err):
		return err
	case errors.As(err, &lost):
		s.due = true
		tell := func() error { return s.reportBreak(lost) }
		if s.Tail != nil && s.Tail.Broken == lost {
			tell = s.reportChain
		}
		if err := tell(); err != nil {
			return err
		}
	default:
		s.due, s.problem = true, err
		s.pause = min(2*s.pause, LongestRest)
	}
	s.earliest = s.Clock().Add(s.pause)
	return nil
}

// retrySoon brings the next attempt forward, because something happened to Kea's lease files.
func (s *FollowRun) retrySoon() {
	if soon := s.tried.Add(statementPause); soon.Before(s.earliest) {
		s.earliest = soon
	}
}

// reportChain tells, once, that Kea's lease file was taken away or that the chain broke.
func (s *FollowRun) reportChain() error {
	c := s.Tail
	if c.Broken != nil && !c.told.broken {
		c.told.broken, s.due = true, true
		return s.reportBreak(c.Broken)
	}
	if c.removed && !c.told.removed {
		c.told.removed = true
		return s.Out(input.Gap{Reason: c.Path + ": the lease file was removed while Kea may write to it"})
	}
	return nil
}

// reportBreak tells that a lease file is not the successor of the one before.
func (s *FollowRun) reportBreak(g *chainBreak) error {
	s.tally(func(c *FollowCounts) { c.Gaps++ })
	s.Config.Logger.Info("reading the lease files again", "file", s.Config.Path, "reason", g.reason)
	if g.doubt {
		s.replaced = s.replaced || !g.anew
		return s.Out(input.Gap{Reason: fmt.Sprintf("%s: %s", s.Config.Path, g.reason), Rewritten: g.anew})
	}
	return nil
}

// Advance tells what Kea has appended to its lease file since, as events. An error for which the run is not over is one that
// time may heal.
func (s *FollowRun) Advance() error {
	for {
		looked := s.Tail.Look()
		if err := s.reportChain(); err != nil { // first: what is read on may be somebody's backup
			return err
		}
		whole, chained, from := s.Tail.complete(), len(s.Tail.Files) > 1, s.Tail.Files[0].Next
		if err := s.readOn(s.Tail.Files[0], whole); err != nil {
			return errors.Join(looked, err)
		}
		if !chained {
			looked = errors.Join(looked, s.Tail.checkRead(from))
		}
		if !chained && whole != s.Tail.complete() {
			continue // the name was given away meanwhile, and perhaps something was appended before that
		}
		if !chained {
			return looked
		}
		if err := s.Tail.pass(); err != nil {
			return fmt.Errorf("close rotated lease file: %w", err)
		}
		s.rotated, s.replaced = true, false
		s.tally(func(c *FollowCounts) { c.Rotations++ })
	}
}

// readOn tells what was appended to a lease file; whole says that nothing more will be.
func (s *FollowRun) readOn(r *FileCursor, whole bool) error {
	rows := &rowBatch{out: s.Out, most: s.Rows, events: true}
	bad := badLines{}
	whole = whole || r.rests()
	flush := func() error {
		_ = s.Tail.Look() // remembered; an error comes again
		if err := s.reportChain(); err != nil {
			return err
		}
		if err := rows.flush(); err != nil {
			return err
		}
		return bad.flush(s.Out)
	}
	err := r.Each(s.Lines, &s.parser, WholeFile, flush, func(line []byte, err error) error {
		if errors.Is(err, scan.ErrTorn) && !whole {
			return nil // its rest is to come
		}
		if err = s.parser.Read(line, err); err != nil {
			if _, other := record.ParseHeader(line); other == nil {
				return nil // a second header: the file was started again, and a full statement follows
			}
			e := scan.NewLineError(err, r.File.Name(), s.Lines.Number, false)
			if bad.add(e); !errors.Is(err, scan.ErrTorn) { // Kea answers a client only when it has written the whole line
				bad.unread.AddLine(&s.parser.Columns, line)
			}
			if s.Lines.Start >= r.known {
				s.badLine(e)
			}
			return nil
		}
		bad.unread.Remove(&s.parser.Row)
		return s.event(rows, r, flush)
	})
	if err != nil {
		if e := (*scan.LineError)(nil); errors.As(err, &e) {
			s.due = true // the header: a full statement tells what comes of it
		}
		return err
	}
	if whole && s.Lines.Torn {
		r.Next = scan.Position{Offset: s.Lines.End, Number: s.Lines.Number} // it was told of
	}
	return flush()
}

// event takes the parser's row of a line that was appended to the lease file.
func (s *FollowRun) event(rows *rowBatch, r *FileCursor, flush func() error) error {
	row := &s.parser.Row
	if row.RelaysFail != nil {
		s.badLine(row.LostLine(r.File.Name(), s.Lines.Number))
	}
	if s.stating != nil {
		s.stating.Outdate(row)
	}
	if s.Tail.Broken == nil {
		s.due = s.due || s.lost && s.replaced
		s.replaced, s.abandoned = false, false
	}
	s.tally(func(c *FollowCounts) { c.Lines++ })
	if rows.add(row) {
		return flush()
	}
	return nil
}

// Close closes the lease files that are open.
func (s *FollowRun) Close() error {
	if s.Tail == nil {
		return nil
	}
	return s.Tail.Close()
}

// rowBatch gathers rows for a chunk.
type rowBatch struct {
	out    func(input.Message) error
	most   int
	rows   []record.Row
	events bool
	asked  time.Time
}

// add adds a row of the lease file, and tells whether the chunk is full.
func (h *rowBatch) add(r *record.Row) bool {
	if h.rows == nil && !h.events { // most batches of a snapshot get full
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
	if h.events {
		return h.out(input.Changes{Rows: rows})
	}
	return h.out(input.Snapshot{Rows: rows, Asked: h.asked})
}

// badLines gathers lines that cannot be read for a doubt.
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
