package leasefile

import (
	"bufio"
	"bytes"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// newBegin returns the Begin message for a resync from Kea's lease files. It observes that the data may be other data, unless Kea alone
// has written to the files since the last resync, and has not rotated them. LFC always leaves a compacted file. If that file has disappeared, the resync
// is partial, because the other files have only the newest leases.
func (t *resync) newBegin() *input.Begin {
	first := !t.hasBegun
	isUnknown := first && !t.continuesIn(t.next.Files[0])
	compacted := slices.ContainsFunc(t.older, func(f LeaseFile) bool { return !strings.HasSuffix(f.Name(), ".1") })
	b := &input.Begin{Partial: !isUnknown && t.compacted && !compacted, Since: t.Clock(), Overwritten: t.index.takeOverwritten()}
	if t.Tail != nil && t.Tail.Broken != nil && !t.Tail.Broken.at.IsZero() {
		b.Since = t.Tail.Broken.at // lines appended since then were sent, although Kea may have lost leases: see input.Begin
	}
	isUnbroken := t.Tail == nil || t.Tail.Broken == nil
	b.Followed = !isUnknown && isUnbroken && !b.Partial && !t.replaced && t.index.First == nil
	aside := statAll(t.older)
	switch {
	case isUnknown:
		t.observeBreak(loss.Replaced, "the agent has not followed this lease file")
	case t.index.First != nil: // the lease in such a line is lost, to Kea or to this agent
		t.observeBreak(loss.Replaced, "a line of the lease file cannot be read")
	case b.Partial || !t.lostNothing(first, slices.EqualFunc(t.aside, aside, isUnchanged)):
		t.observeBreak(loss.Replaced, "a lease file was rotated, replaced or removed")
	case len(t.index.ranOut) > 0:
		t.observeBreak(loss.RanOut, "Kea has a lease that has run out")
	}
	t.hasBegun, t.lastResync = true, t.index.now
	t.compacted, t.aside = compacted, aside
	t.rotated = false
	t.resyncDue = t.resyncDue || b.Partial
	return b
}

// observeBreak queues an observation after which the cluster keeps missing leases. So the resync must also send the ends that the files have.
func (t *resync) observeBreak(kind loss.Kind, cause string) {
	t.seen.Add(kind, cause)
	t.sendsEnds = true
}

// lostNothing reports whether Kea's lease files have certainly lost no lease since the last resync. After a rotation it returns false, because a lease
// that somebody removed from the older files looks like a lease that LFC left out. Returning false does no harm, because the end of each lease was sent
// when Kea wrote it.
//
// An editor may have saved the current file without loss. Then the file still has the last line that was read, and all its lines are readable. A backup,
// or a copy that was cut short, lacks that line.
func (t *resync) lostNothing(recalled, asideUnchanged bool) bool {
	if t.rotated || !asideUnchanged {
		return false
	}
	return recalled || t.Tail != nil && (t.Tail.Broken == nil || hasLine(t.next.Files[0].File, t.Tail.lastLine()))
}

// lastLine returns the last line that was read of Kea's lease file; nil if it is unknown, or too long to be remembered completely. The end of a
// line would not be enough: an older line of the same client may end in the same way.
func (c *FileChain) lastLine() []byte {
	trace := c.Files[len(c.Files)-1].Next.Trace
	if c.Broken != nil && c.Broken.read.N > 0 {
		trace = c.Broken.read
	}
	text := bytes.TrimRight(trace.Octets[:trace.N], "\r\n")
	if newline := bytes.LastIndexByte(text, '\n'); newline >= 0 {
		return bytes.Clone(text[newline+1:])
	}
	return nil
}

// hasLine reports whether the lease file has this line, below the header.
func hasLine(file io.ReaderAt, want []byte) bool {
	lines := bufio.NewReaderSize(io.NewSectionReader(file, 0, math.MaxInt64), scan.MaxLine)
	for first := true; len(want) > 0; first = false {
		line, err := lines.ReadSlice('\n')
		if !first && bytes.Equal(bytes.TrimRight(line, "\r\n"), want) {
			return true
		}
		if err != nil && err != bufio.ErrBufferFull {
			return false
		}
	}
	return false
}

func statAll(files []LeaseFile) (out []fs.FileInfo) {
	for _, f := range files {
		if info, err := f.Stat(); err == nil {
			out = append(out, info)
		}
	}
	return out
}

// isUnchanged reports whether a and b describe the same file, with the same size and modification time.
func isUnchanged(a, b fs.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// Past is what the agent knows of Kea's lease file. It outlives the runs, but not the process. The zero value is ready.
type Past struct {
	seen      input.Observations
	lossWatch filewatch.LossWatch

	lastResync   int64         // when the newest resync began, in seconds since 1970; 0: there was none
	compacted    bool          // whether the files of the newest resync included one that LFC had compacted
	aside        []fs.FileInfo // the older lease files (.1, .2, .completed) that the newest resync read
	rotated      bool          // Kea has rotated its file since the newest resync
	replaced     bool          // the file was replaced, not by Kea, and the new file has not grown yet: Kea may still write to the old file
	writesFormer bool          // it does: Kea runs, and does not have the new file open

	file fs.FileInfo // the lease file that the last run was reading; nil if that run did not follow it to the end
	read scan.Position
}

// savePosition keeps for the next run how far this one has read.
func (s *FollowRun) savePosition() {
	if !s.hasBegun {
		return
	}
	s.file = nil
	if s.Tail != nil && s.Tail.Broken == nil {
		last := s.Tail.Files[len(s.Tail.Files)-1]
		s.file, s.read = last.info, last.Next
	}
}

// continuesIn reports whether the previous run has followed the current lease file. Otherwise no run saw whether Kea copied all leases into it.
func (p *Past) continuesIn(current *FileCursor) bool {
	if p.file == nil || !os.SameFile(p.file, current.info) {
		return false
	}
	rewritten, err := current.rewrittenBefore(p.read)
	return err == nil && !rewritten
}
