package leasefile

import (
	"errors"
	"math"
	"os"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// resync is a full statement that is being made.
type resync struct {
	*FollowRun
	survey *FileIndex
	older  []LeaseFile // files that were set aside before
	next   *FileChain  // begins with the file that is current
}

// state gives a full statement of what Kea's lease files have, and leaves behind the tail that begins where it ended.
func (s *FollowRun) state() (err error) {
	t, err := s.open()
	if err != nil {
		return err
	}
	defer func() {
		s.stating = nil
		if s.Tail != t.next {
			err = errors.Join(err, t.next.Close())
		}
		err = errors.Join(err, t.next.release(), CloseFiles(t.older))
	}()
	if err := t.read(); err != nil {
		return err
	}
	if err := t.survey.Headed(); err != nil {
		return err
	}
	if err := t.say(); err != nil {
		return err
	}
	if t.next.Broken != nil {
		return t.next.Broken
	}
	s.tells, s.lost = false, s.lost && s.replaced
	return s.Out(input.End{Oldest: t.survey.oldest})
}

// open opens Kea's lease files for a full statement.
func (s *FollowRun) open() (*resync, error) {
	files, err := OpenSet(s.Ctx, s.Disk, s.Config.Path)
	if err != nil {
		return nil, err
	}
	t := &resync{FollowRun: s}
	t.survey = NewFileIndex(t.reported)
	t.survey.Parser.Family = s.Config.Family
	t.survey.Ends, t.survey.since, t.survey.now = true, t.stated, s.Clock().Unix()
	if s.memory == 0 { // later, the agent has sent each line when Kea wrote it
		t.survey.leased = map[[4]byte]runningLease{}
	}
	for _, f := range files {
		r, err := NewFileCursor(f)
		if err != nil {
			return nil, errors.Join(err, CloseFiles(files))
		}
		t.survey.Files = append(t.survey.Files, r)
	}
	current := len(files) - 1
	t.older = files[:current]
	t.next = &FileChain{Disk: s.Disk, Clock: s.Clock, Path: s.Config.Path, Files: []*FileCursor{t.survey.Files[current]}, holds: true}
	t.recognize()
	return t, nil
}

// recognize finds out which lines of Kea's lease files were read before, so that what is wrong with them is not reported
// again.
func (t *resync) recognize() {
	if t.Tail == nil || t.Tail.Broken != nil {
		return
	}
	old := t.Tail.Files[0]
	for i, r := range t.survey.Files {
		if !os.SameFile(r.info, old.info) {
			continue
		}
		r.known = old.Next.Offset
		for _, older := range t.survey.Files[:i] {
			older.known = math.MaxInt64
		}
	}
}

// reported reports a line of a lease file that the survey could not read. The tail, if it comes to the same line, does not.
func (t *resync) reported(e *scan.LineError) {
	t.badLine(e)
	for _, r := range t.survey.Files {
		if t.Tail != nil && os.SameFile(r.info, t.Tail.Files[0].info) && r.File.Name() == e.File {
			t.Tail.Files[0].known = t.survey.Lines.End
		}
	}
}

// read surveys Kea's lease files. Meanwhile the tail that there is goes on.
func (t *resync) read() error {
	for i := range t.survey.Files {
		if err := t.survey.Read(i, i == len(t.survey.Files)-1, t.beat); err != nil {
			return err
		}
	}
	return t.beat()
}

// beat is done now and then while Kea's lease files are read.
func (t *resync) beat() error {
	if err := t.Ctx.Err(); err != nil {
		return err
	}
	_ = t.next.Look() // remembered; an error comes again
	if t.Tail == nil || t.Tail.Broken != nil {
		return nil
	}
	if err := t.Advance(); t.over(err) {
		return err
	}
	t.recognize()
	return nil
}

// say states what was found in Kea's lease files. Between the begin and the end of the statement the lines that are appended
// are told already. The begin comes before the newest lines are read, so that whatever came another way before the begin is
// in the statement.
func (t *resync) say() error {
	if err := t.Out(t.begin()); err != nil {
		return err
	}
	rows := &rowBatch{out: t.Out, most: t.Rows, asked: t.Clock()}
	if err := t.catchUp(); err != nil {
		return err
	}
	t.stating = t.survey
	flush := func() error {
		if err := rows.flush(); err != nil {
			return err
		}
		if err := t.Advance(); t.over(err) {
			return err
		}
		if t.next.Broken != nil {
			return t.next.Broken
		}
		return nil
	}
	err := t.survey.Winners(flush, func(r *record.Row, of *FileCursor) error {
		if !r.Leased() && (!t.tells || r.Expired()) { // the cluster ends expired leases by itself
			return nil
		}
		if r.RelaysFail != nil && t.survey.Lines.Start >= of.known {
			t.badLine(r.LostLine(of.File.Name(), t.survey.Lines.Number))
		}
		if rows.add(r) {
			return flush()
		}
		return nil
	})
	if err == nil {
		err = flush()
	}
	if err != nil {
		return err
	}
	if first := t.survey.First; first != nil {
		bad := badLines{first, t.survey.Totals.Skipped + t.survey.Totals.Partial - 1, t.survey.Unread}
		return bad.flush(t.Out)
	}
	return nil
}

// catchUp surveys what was appended to Kea's lease file meanwhile, and makes the place where that ends the beginning of the
// tail.
func (t *resync) catchUp() error {
	none := func() error { return t.Ctx.Err() }
	for {
		if err := t.next.Look(); err != nil {
			return err
		}
		if t.next.Broken != nil {
			return t.next.Broken
		}
		if err := t.survey.Read(len(t.survey.Files)-1, !t.next.complete(), none); err != nil {
			return err
		}
		if len(t.next.Files) == 1 {
			break
		}
		t.rotated = true
		if err := t.next.pass(); err != nil {
			return err
		}
		t.survey.Files = append(t.survey.Files, t.next.Files[0])
	}
	tail := *t.next.Files[0] // the survey's stays where the survey ended
	t.next.Files[0] = &tail
	old := t.Tail
	t.FollowRun.Tail = t.next
	if old != nil {
		return old.Close()
	}
	return nil
}
