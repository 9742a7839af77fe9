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

// maxChained is how many files may wait to be read while Kea goes on rotating. Each holds a descriptor, and its octets on the
// disk.
const maxChained = 16

// absence is for how long the lease file may be away before that is trouble.
const absence = time.Second

// FileChain is the lease file, and the files that took its name since: each the direct successor of the one before, so that reading
// them one after the other misses nothing.
//
// Kea closes the file before it renames it, so a file that the name means no more is whole, and an open descriptor reads it to its
// end whatever becomes of it. The name is looked at often, also while the files are not read, because what proves a succession
// stays for a few milliseconds.
type FileChain struct {
	Disk  disk
	Clock func() time.Time
	Path  string
	Files []*FileCursor // the first is being read; the last is what the name meant when it was looked at
	held  []*FileCursor // that were read to their end, and are needed once more
	holds bool          // whether files that were read to their end are held

	Broken  *chainBreak // how it ended; what the name means now is not known to succeed the last
	missing time.Time   // since when the name means nothing; zero: it does mean a file
	removed bool        // and that was not Kea
	told    reported    // in doubts and in the log
}

// reported is what was told of a chain.
type reported struct{ broken, removed bool }

// chainBreak is how a chain ends.
type chainBreak struct {
	reason string
	at     time.Time            // when it was noticed
	doubt  bool                 // whether Kea may know leases that its files do not have
	read   scan.PrecedingOctets // the last octets that were read before the file was truncated or rewritten; none: it was not
	anew   bool                 // whether it was truncated or rewritten
}

func (g *chainBreak) Error() string { return g.reason }

// Look finds out whether the name of Kea's lease file means another file by now. Its error is one that time may heal.
func (c *FileChain) Look() error {
	if c.Broken != nil {
		return nil
	}
	last := c.Files[len(c.Files)-1]
	now, err := c.Disk.Stat(c.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return c.absent(last)
	case err != nil:
		return fmt.Errorf("look at lease file: %w", err)
	}
	c.missing = time.Time{}
	if !os.SameFile(now, last.info) {
		return c.addSuccessor(last)
	}
	c.removed, c.told.removed = false, false
	switch size := now.Size(); {
	case size < last.Next.Offset:
		c.breakOff(size, "the lease file was truncated")
	case size > last.Next.Offset:
		rewritten, err := last.rewritten()
		if err != nil {
			return err
		}
		if rewritten {
			c.breakOff(size, "the lease file was rewritten in place")
		}
	}
	return nil
}

// checkRead notices that the lease file was rewritten in place between Look and reading on from a place.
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

// breakOff breaks the chain where the place to read on is lost. What Kea appends from now on is read all the same, from the next line on:
// if the file has lost its header, nothing else tells of it.
func (c *FileChain) breakOff(size int64, why string) {
	last := c.Files[len(c.Files)-1]
	c.Broken = &chainBreak{reason: why, at: c.Clock(), doubt: true, read: last.Next.Trace, anew: true}
	last.Next = scan.Position{Offset: size, Number: last.Next.Number, Long: size > 0}
}

// absent is for a name that means nothing: Kea is about to create the file, or somebody took it away while Kea writes to it.
func (c *FileChain) absent(last *FileCursor) error {
	switch now := c.Clock(); {
	case c.missing.IsZero():
		c.missing = now
		return nil
	case now.Sub(c.missing) < absence:
		return nil // mostly Kea's next step takes no millisecond
	}
	rotated, err := c.isLast(last, c.Path+".1")
	if err != nil {
		return err
	}
	replaced, _, err := c.dumped(last)
	c.removed = c.removed || (!rotated && !replaced && err == nil)
	return fmt.Errorf("look at lease file %s: %w", c.Path, fs.ErrNotExist)
}

// addSuccessor takes the file that has taken the last one's name, if it is the direct successor: it is opened first, and if the last
// has the name .1 after that, Kea cannot have rotated twice, for it never replaces a .1.
func (c *FileChain) addSuccessor(last *FileCursor) error {
	file, err := c.Disk.Open(c.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil // renamed again; the next look sees to it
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

// checkSuccessor breaks the chain unless what was opened just now succeeds the last file. It does after lease6-write too, which dumps Kea's
// memory into a new file: the last then has a name with .bak, and LFC has made nothing since. In a folder that may be entered and
// not listed nobody knows whether lease6-write came too.
func (c *FileChain) checkSuccessor(last *FileCursor) error {
	rotated, err := c.isLast(last, c.Path+".1")
	if err != nil {
		return err
	}
	replaced, again, hidden := c.dumped(last)
	compacted, err := c.compacted(last)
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
		c.Broken = &chainBreak{reason: "the lease file was replaced, and not by Kea", doubt: !c.removed}
	}
	return nil
}

// isLast tells whether a name means the last lease file that is followed.
func (c *FileChain) isLast(last *FileCursor, name string) (bool, error) {
	info, err := c.Disk.Stat(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("look at rotated lease file: %w", err)
	}
	return err == nil && os.SameFile(info, last.info), nil
}

// dumped tells whether lease6-write has replaced the last lease file, or again a successor of it that was never seen: what
// it replaces gets the name .bak with a number. Such a successor was written to after the last file.
func (c *FileChain) dumped(last *FileCursor) (replaced, again bool, err error) {
	names, err := c.Disk.Siblings(c.Path + ".bak")
	if err != nil {
		return false, false, fmt.Errorf("look for replaced lease files: %w", err)
	}
	for _, name := range names {
		if !keaBackup(name[len(c.Path):]) {
			continue
		}
		is, err := c.isLast(last, name)
		if err != nil {
			return false, false, err
		}
		newer, err := c.since(last, name)
		if err != nil {
			return false, false, err
		}
		replaced, again = replaced || is, again || (newer && !is)
	}
	return replaced, again, nil
}

// keaBackup reports whether Kea's command lease6-write has made a file name with this ending: it adds a number to .bak, which people rarely
// do.
func keaBackup(ending string) bool {
	number, ok := strings.CutPrefix(ending, ".bak")
	return ok && number != "" && strings.Trim(number, "0123456789") == ""
}

// compacted tells whether LFC has made anything since the last file was written to.
func (c *FileChain) compacted(last *FileCursor) (bool, error) {
	for _, suffix := range []string{".completed", ".2", ".1"} {
		if newer, err := c.since(last, c.Path+suffix); newer || err != nil {
			return newer, err
		}
	}
	return false, nil
}

// since tells whether a name means a lease file that was written to no earlier than the last one.
func (c *FileChain) since(last *FileCursor, name string) (bool, error) {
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

// complete tells whether the lease file that is being read is at its end for ever when nothing more can be read of it.
func (c *FileChain) complete() bool { return len(c.Files) > 1 || (c.Broken != nil && !c.Broken.doubt) }

// pass goes on to the successor of the lease file that is being read.
func (c *FileChain) pass() error {
	old := c.Files[0]
	c.Files = c.Files[1:]
	if c.holds {
		c.held = append(c.held, old)
		return nil
	}
	return old.File.Close()
}

// release closes the lease files of Kea that are held open and not needed any more.
func (c *FileChain) release() error {
	c.holds = false
	var errs []error
	for _, r := range c.held {
		errs = append(errs, r.File.Close())
	}
	c.held = nil
	return errors.Join(errs...)
}

// Close closes all lease files of the chain.
func (c *FileChain) Close() error {
	err := c.release()
	for _, r := range c.Files {
		err = errors.Join(err, r.File.Close())
	}
	c.Files = nil
	return err
}
