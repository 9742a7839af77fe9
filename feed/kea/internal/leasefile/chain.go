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

// maxChained is the most files that may wait to be read while Kea goes on rotating. Each keeps a descriptor, and its space on the disk.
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
	held  []*FileCursor // read to their end, and kept open because a resync reads them again
	holds bool          // whether files that were read to their end are held

	Broken  *chainBreak // not nil: the file that has the name now may not succeed the last one
	missing time.Time   // since when no file has the name; zero: one has
	removed bool        // somebody other than Kea has removed it

	reportedBreak, reportedRemoval bool
}

// chainBreak is why a chain cannot be continued.
type chainBreak struct {
	reason        string
	at            time.Time            // when it was noticed
	mayLackLeases bool                 // whether Kea may know leases that its files do not have
	read          scan.PrecedingOctets // the last octets that were read before the file was truncated or rewritten; none: it was not
	rewritten     bool                 // whether it was truncated or rewritten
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

// breakOff breaks the chain because the read position is lost. Lines that Kea appends later are still read: if the file has lost its header, no
// resync can read them.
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
	return fmt.Errorf("look at lease file %s: %w", c.Path, fs.ErrNotExist)
}

// addSuccessor adds the file that now has the name, if it is the direct successor of last. It opens the file first. If last has the suffix .1 after
// that, Kea cannot have rotated twice, because it never replaces a file .1.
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

// checkSuccessor breaks the chain unless the file that was just opened succeeds last. It also does after lease6-write, which writes Kea's memory to
// a new file: last then has the suffix .bak, and LFC has not run since. If the folder cannot be listed, a lease6-write cannot be ruled out.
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

// findBackups reports whether lease6-write has replaced last, and whether it has replaced a successor that was never seen (again). The command
// renames the old file to .bak and a number. Such a successor was written later than last.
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

// isKeaBackup reports whether lease6-write has made a file name with this ending. It adds a number to .bak, which people rarely do.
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
