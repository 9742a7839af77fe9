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

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// newBegin returns the Begin message for a resync from Kea's lease files. The resync keeps the previous memory (see feed.Statement) only if Kea alone
// has written to the files since the last resync, and has not rotated them. LFC always leaves a compacted file. If that file has disappeared, the resync
// is partial, because the other files have only the newest leases.
func (t *resync) newBegin() *input.Begin {
	first := t.memory == 0
	if first {
		t.restorePast(t.next.Files[0])
	}
	compacted := slices.ContainsFunc(t.older, func(f LeaseFile) bool { return !strings.HasSuffix(f.Name(), ".1") })
	b := &input.Begin{Partial: t.compacted && !compacted, Since: t.Clock(), Lost: t.lost, Overwritten: t.index.findOverwritten()}
	if t.Tail != nil && t.Tail.Broken != nil && !t.Tail.Broken.at.IsZero() {
		b.Since = t.Tail.Broken.at // lines appended since then were sent, although Kea may have lost leases: see input.Begin
	}
	aside := statAll(t.older)
	unreadable := t.index.First != nil // the lease in such a line is lost, to Kea or to this agent
	// Kea still has a lease that has expired since the last resync. If a clock was set, that lease may still be valid in the cluster.
	clockMayBeSet := len(t.index.ranOut) > 0
	if t.memory == 0 || unreadable || b.Partial || clockMayBeSet || !t.lostNothing(first, slices.EqualFunc(t.aside, aside, isUnchanged)) {
		t.memory, t.sendsEnds = feed.NewMemory(), true
	}
	t.lastResync = t.index.now
	t.compacted, t.aside, t.rotated = compacted, aside, false
	b.Memory, t.resyncDue = t.memory, t.resyncDue || b.Partial
	return b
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

// Past is what one run that follows Kea's lease file leaves to the next run in the same process. After a restart of the agent it is empty.
type Past struct {
	memory     uint64 // the last run's feed.Statement.Memory; 0 if there was no run
	compacted  bool   // this field and the next four are copies of the FollowRun fields with the same names
	aside      []fs.FileInfo
	rotated    bool
	lastResync int64
	replaced   bool
	file       fs.FileInfo // the lease file that the last run was reading; nil if that run did not follow it to the end
	read       scan.Position
}

// savePast keeps what this run knows of Kea's lease file for the next run.
func (s *FollowRun) savePast() {
	past := s.Config.Past
	if past == nil || s.memory == 0 {
		return
	}
	*past = Past{memory: s.memory, compacted: s.compacted, aside: s.aside, rotated: s.rotated, lastResync: s.lastResync, replaced: s.replaced}
	if s.Tail != nil && s.Tail.Broken == nil {
		last := s.Tail.Files[len(s.Tail.Files)-1]
		past.file, past.read = last.info, last.Next
	}
}

// restorePast takes over the previous run's memory (see feed.Statement), if that run followed the current lease file to its end. Otherwise it restores
// nothing, because no run saw whether Kea copied all leases into this file.
func (s *FollowRun) restorePast(current *FileCursor) {
	past := s.Config.Past
	if past == nil || past.memory == 0 || past.file == nil || !os.SameFile(past.file, current.info) {
		return
	}
	if rewritten, err := current.rewrittenBefore(past.read); err == nil && !rewritten {
		s.memory, s.compacted, s.aside, s.rotated = past.memory, past.compacted, past.aside, past.rotated
	}
}
