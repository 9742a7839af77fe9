package leasefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// maxChained is the maximum number of rotated files that may wait to be read. Each waiting file holds a descriptor and disk space.
const maxChained = 16

// maxAbsence is how long the lease file may be missing before that is a problem.
const maxAbsence = time.Second

// FileChain is the open lease file, and the files that have had its name since. Each is the direct successor of the one before, so reading them in
// order misses no line.
//
// Kea closes a file before it renames it. So a renamed file is complete, and an open descriptor can read it to its end even after it is removed.
// The name is checked often, also while no file is read, because the evidence for a succession lasts only a few milliseconds.
type FileChain struct {
	Disk  disk
	Clock func() time.Time
	Path  string
	Files []*FileCursor // the first is being read; the last had the name at the last check
	held  []*FileCursor // files that were read to their end, and stay open because a resync reads them again
	holds bool          // whether nextFile keeps a finished file open in held, instead of closing it

	Broken  *chainBreak // not nil: the file that has the name now may not succeed the last one
	missing time.Time   // since when no file exists at Path; zero while a file exists there
	removed bool        // somebody other than Kea has removed the lease file

	reportedBreak, reportedRemoval bool
}

// chainBreak says why a FileChain cannot be continued.
type chainBreak struct {
	reason        string
	at            time.Time            // when the break was noticed
	mayLackLeases bool                 // whether Kea may know leases that its files do not have
	read          scan.PrecedingOctets // the last octets read before the file was truncated or rewritten; empty for other breaks
	rewritten     bool                 // whether the file was truncated or rewritten
}

func (g *chainBreak) Error() string { return g.reason }

// CheckPath checks whether the lease file was rotated, removed or rewritten. Its error is temporary.
func (c *FileChain) CheckPath() error {
	if c.Broken != nil {
		return nil
	}
	last := c.Files[len(c.Files)-1]
	now, err := c.Disk.Stat(c.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return c.noteAbsence(last)
	case err != nil:
		return fmt.Errorf("look at lease file: %w", err)
	}
	c.missing = time.Time{}
	if !os.SameFile(now, last.info) {
		return c.addSuccessor(last)
	}
	c.removed, c.reportedRemoval = false, false
	switch size := now.Size(); {
	case size < last.Next.Offset:
		c.breakOff(size, "the lease file was truncated")
	case size > last.Next.Offset:
		rewritten, err := last.rewrittenBefore(last.Next)
		if rewritten {
			c.breakOff(size, "the lease file was rewritten in place")
		}
		return err
	}
	return nil
}

// checkRead detects that the file was rewritten in place between CheckPath and the read that began at from.
func (c *FileChain) checkRead(from scan.Position) error {
	last := c.Files[len(c.Files)-1]
	if c.Broken != nil || len(c.Files) > 1 || last.Next.Offset == from.Offset {
		return nil // or Kea has begun another file meanwhile
	}
	rewritten, err := last.rewrittenBefore(from)
	if rewritten {
		c.breakOff(last.Next.Offset, "the lease file was rewritten in place")
		c.Broken.read = from.Trace
	}
	return err
}

// breakOff marks the chain as broken because the read position is lost. Reading continues at the offset size, so lines that Kea appends later are still
// read. This matters if the file has lost its header, because then no resync can read those lines.
func (c *FileChain) breakOff(size int64, why string) {
	last := c.Files[len(c.Files)-1]
	c.Broken = &chainBreak{reason: why, at: c.Clock(), mayLackLeases: true, read: last.Next.Trace, rewritten: true}
	last.Next = scan.Position{Offset: size, Number: last.Next.Number, Long: size > 0}
}

// noteAbsence handles a missing file: either Kea is about to create it, or somebody has removed it while Kea writes to it.
func (c *FileChain) noteAbsence(last *FileCursor) error {
	switch now := c.Clock(); {
	case c.missing.IsZero():
		c.missing = now
		return nil
	case now.Sub(c.missing) < maxAbsence:
		return nil // Kea usually creates the next file within a millisecond
	}
	rotated, err := c.hasName(last, c.Path+".1")
	if err != nil {
		return err
	}
	replaced, _, err := c.findBackups(last)
	c.removed = c.removed || (!rotated && !replaced && err == nil)
	return fmt.Errorf("look at lease file %s: %w. %s", c.Path, fs.ErrNotExist, unwrittenAdvice)
}

// addSuccessor adds the file that is now at c.Path to the chain, if that file directly follows last. It opens the new file before it checks. If last
// then still has the suffix .1, Kea cannot have rotated twice, because Kea never replaces a .1 file.
func (c *FileChain) addSuccessor(last *FileCursor) error {
	file, err := c.Disk.Open(c.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil // renamed again; the next check handles that
	case err != nil:
		return fmt.Errorf("open lease file: %w", err)
	}
	next, err := NewFileCursor(file)
	if err == nil && !os.SameFile(next.info, last.info) {
		err = c.checkSuccessor(last)
		if err == nil && c.Broken == nil {
			c.Files = append(c.Files, next)
			return nil
		}
	}
	return errors.Join(err, file.Close())
}

// checkSuccessor breaks the chain unless the newly opened file directly follows last. That is so after one rotation, or after lease6-write (which dumps Kea's leases
// to a new file and renames last to .bak) if LFC has not run since. If the folder cannot be listed, a lease6-write cannot be ruled out, so the chain breaks.
func (c *FileChain) checkSuccessor(last *FileCursor) error {
	rotated, err := c.hasName(last, c.Path+".1")
	if err != nil {
		return err
	}
	replaced, again, hidden := c.findBackups(last)
	compacted, err := c.hasLFCRun(last)
	switch direct := (rotated || (replaced && !compacted)) && !again && hidden == nil; {
	case err != nil:
		return err
	case direct && len(c.Files) < maxChained:
	case direct:
		c.Broken = &chainBreak{reason: "the lease file was rotated too often while it could not be read"}
	case replaced || again:
		c.Broken = &chainBreak{reason: last.Columns.Family.Spell("lease6-write replaced the lease file, and it was rotated")}
	case hidden != nil && (rotated || compacted):
		c.Broken = &chainBreak{reason: fmt.Sprintf("the lease file was rotated, and perhaps replaced too: %v", hidden)}
	case compacted:
		c.Broken = &chainBreak{reason: "the lease file was rotated, and perhaps more than once"}
	default:
		c.Broken = &chainBreak{reason: "the lease file was replaced, and not by Kea", mayLackLeases: !c.removed}
	}
	return nil
}

// hasName reports whether last is the file with the given name.
func (c *FileChain) hasName(last *FileCursor, name string) (bool, error) {
	info, err := c.Disk.Stat(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("look at rotated lease file: %w", err)
	}
	return err == nil && os.SameFile(info, last.info), nil
}

// findBackups looks at the files that lease6-write has renamed to .bak plus a number. replaced is true if last is such a file. again is true if another
// such file is at least as new as last: then lease6-write has replaced a file that the chain never saw.
func (c *FileChain) findBackups(last *FileCursor) (replaced, again bool, err error) {
	names, err := c.Disk.Siblings(c.Path + ".bak")
	if err != nil {
		return false, false, fmt.Errorf("look for replaced lease files: %w", err)
	}
	for _, name := range names {
		if !isKeaBackup(name[len(c.Path):]) {
			continue
		}
		is, err := c.hasName(last, name)
		if err != nil {
			return false, false, err
		}
		newer, err := c.isWrittenSince(last, name)
		if err != nil {
			return false, false, err
		}
		replaced, again = replaced || is, again || (newer && !is)
	}
	return replaced, again, nil
}

// isKeaBackup reports whether a file name's ending is .bak plus a number. lease6-write makes such names, and people rarely do.
func isKeaBackup(ending string) bool {
	number, ok := strings.CutPrefix(ending, ".bak")
	return ok && number != "" && strings.Trim(number, "0123456789") == ""
}

// hasLFCRun reports whether LFC has written a file since the last write to last.
func (c *FileChain) hasLFCRun(last *FileCursor) (bool, error) {
	for _, suffix := range []string{".completed", ".2", ".1"} {
		if newer, err := c.isWrittenSince(last, c.Path+suffix); newer || err != nil {
			return newer, err
		}
	}
	return false, nil
}

// isWrittenSince reports whether the named file exists, and was written no earlier than last.
func (c *FileChain) isWrittenSince(last *FileCursor, name string) (bool, error) {
	then, err := last.File.Stat()
	if err != nil {
		return false, fmt.Errorf("look at open lease file: %w", err)
	}
	now, err := c.Disk.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("look at lease file: %w", err)
	}
	return !now.ModTime().Before(then.ModTime()), nil
}

// isFinal reports whether Kea will append no more to the file that is being read.
func (c *FileChain) isFinal() bool {
	return len(c.Files) > 1 || (c.Broken != nil && !c.Broken.mayLackLeases)
}

// nextFile moves on to the successor of the file that is being read.
func (c *FileChain) nextFile() error {
	old := c.Files[0]
	c.Files = c.Files[1:]
	if c.holds {
		c.held = append(c.held, old)
		return nil
	}
	return old.File.Close()
}

// closeHeld closes the files that were kept open for a resync.
func (c *FileChain) closeHeld() (err error) {
	for _, r := range c.held {
		err = errors.Join(err, r.File.Close())
	}
	c.held, c.holds = nil, false
	return err
}

// Close closes all files of the chain, which may be nil.
func (c *FileChain) Close() error {
	if c == nil {
		return nil
	}
	c.held, c.Files = append(c.held, c.Files...), nil
	return c.closeHeld()
}
