package leasefile

import (
	"cmp"
	"errors"
	"math"
	"os"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// resync is one attempt to read and send all lease files.
type resync struct {
	*FollowRun
	index *FileIndex
	older []LeaseFile // the older lease files, which Kea's rotation and cleanup have set aside
	next  *FileChain  // the chain that becomes the new Tail; it begins with the current lease file
}

// makeResync sends the contents of all lease files. Afterwards Tail continues where the resync has ended.
func (s *FollowRun) makeResync() (err error) {
	t, err := s.openResync()
	if err != nil {
		return err
	}
	defer func() {
		s.sending = nil
		if s.Tail != t.next {
			err = errors.Join(err, t.next.Close())
		}
		err = errors.Join(err, t.next.closeHeld(), CloseFiles(t.older))
	}()
	if err := t.buildIndex(); err != nil {
		return err
	}
	if err := t.sendLeases(); err != nil {
		return err
	}
	if t.next.Broken != nil {
		return t.next.Broken
	}
	s.sendsEnds = false
	return s.Out(input.End{Oldest: t.index.oldest, ExpiredUntil: t.index.expired})
}

func (s *FollowRun) openResync() (*resync, error) {
	files, err := OpenSet(s.Ctx, s.Disk, s.Config.Path)
	if err != nil {
		return nil, err
	}
	t := &resync{FollowRun: s}
	t.index = NewFileIndex(t.reportBadLine)
	t.index.Parser.Family = s.Config.Family
	t.index.Ends, t.index.since, t.index.now = true, t.lastResync, s.Clock().Add(s.Config.Host.Offset()).Unix()
	if !s.hasBegun { // later, the agent has sent each line when Kea wrote it
		t.index.leased = blocks[runningLease]{}
	}
	for _, f := range files {
		r, err := NewFileCursor(f)
		if err != nil {
			return nil, errors.Join(err, CloseFiles(files))
		}
		t.index.Files = append(t.index.Files, r)
	}
	current := len(files) - 1
	t.older = files[:current]
	t.next = &FileChain{Disk: s.Disk, Clock: s.Clock, Path: s.Config.Path, Files: []*FileCursor{t.index.Files[current]}, holds: true}
	t.markKnownLines()
	return t, nil
}

// markKnownLines finds the lines that the tail has read already, so that their errors are not reported twice.
func (t *resync) markKnownLines() {
	if t.Tail == nil || t.Tail.Broken != nil {
		return
	}
	old := t.Tail.Files[0]
	for i, r := range t.index.Files {
		if !os.SameFile(r.info, old.info) {
			continue
		}
		r.known = old.Next.Offset
		for _, older := range t.index.Files[:i] {
			older.known = math.MaxInt64
		}
	}
}

// reportBadLine reports a line that the index cannot read. The tail does not report it again.
func (t *resync) reportBadLine(e *scan.LineError) {
	t.noteBadLine(e)
	for _, r := range t.index.Files {
		if t.Tail != nil && os.SameFile(r.info, t.Tail.Files[0].info) && r.File.Name() == e.File {
			t.Tail.Files[0].known = t.index.Lines.End
		}
	}
}

// buildIndex reads all files into the index. Meanwhile the old tail goes on sending changes.
func (t *resync) buildIndex() error {
	for i := range t.index.Files {
		if err := t.index.Read(i, i == len(t.index.Files)-1, t.keepUp); err != nil {
			return err
		}
	}
	return cmp.Or(t.keepUp(), t.index.CheckHeader())
}

// keepUp is called regularly while the index is built, so that no rotation is missed and no change waits.
func (t *resync) keepUp() error {
	if err := t.Ctx.Err(); err != nil {
		return err
	}
	_ = t.next.CheckPath() // the chain keeps the result, and an error recurs at the next check
	if t.Tail == nil || t.Tail.Broken != nil {
		return nil
	}
	if err := t.Advance(); t.isFatal(err) {
		return err
	}
	t.markKnownLines()
	return nil
}

// sendLeases sends the Begin, and then the leases of the index, mixed with the lines that Kea appends meanwhile. It sends the Begin before it indexes
// the newest lines. So the resync includes every lease that another input sent before the Begin.
func (t *resync) sendLeases() error {
	begin := t.newBegin()
	if err := t.seen.Flush(t.Out); err != nil {
		return err
	}
	if err := t.Out(begin); err != nil {
		return err
	}
	rows := &rowBatch{out: t.Out, most: t.Rows, asked: t.Clock()}
	if err := t.catchUp(); err != nil {
		return err
	}
	t.sending = t.index
	flush := func() error {
		if err := rows.flush(); err != nil {
			return err
		}
		if err := t.Advance(); t.isFatal(err) {
			return err
		}
		if t.next.Broken != nil {
			return t.next.Broken
		}
		return nil
	}
	err := t.index.EachLastLine(flush, func(r *record.Row, of *FileCursor) error {
		declined := r.State == record.StateDeclined && r.Valid > 0                   // needed, because each resync counts the declined addresses
		reclaimed := r.Expired() && r.Valid > 0 && !r.IPv4()                         // needed, because Kea's lease cache may have renewed the lease
		if !r.Leased() && !declined && !reclaimed && (!t.sendsEnds || r.Expired()) { // expired leases are not needed: the cluster ends them by itself
			return nil
		}
		if r.RelaysFail != nil && t.index.Lines.Start >= of.known {
			t.noteBadLine(r.LostLine(of.File.Name(), t.index.Lines.Number))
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
	if first := t.index.First; first != nil {
		bad := badLines{first, t.index.Totals.Skipped + t.index.Totals.Partial - 1, t.index.Unread}
		return bad.flush(t.Out)
	}
	return nil
}

// catchUp indexes the lines that Kea has appended meanwhile, and starts the new tail after them.
func (t *resync) catchUp() error {
	for {
		if err := t.next.CheckPath(); err != nil {
			return err
		}
		if t.next.Broken != nil {
			return t.next.Broken
		}
		if err := t.index.Read(len(t.index.Files)-1, !t.next.isFinal(), t.Ctx.Err); err != nil {
			return err
		}
		if len(t.next.Files) == 1 {
			break
		}
		t.rotated = true
		if err := t.next.nextFile(); err != nil {
			return err
		}
		t.index.Files = append(t.index.Files, t.next.Files[0])
	}
	tail := *t.next.Files[0] // the cursor of the index must stay where the index ends
	t.next.Files[0] = &tail
	old := t.Tail
	t.FollowRun.Tail = t.next
	return old.Close()
}
