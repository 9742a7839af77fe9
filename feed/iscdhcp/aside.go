package iscdhcp

import (
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/leasehold/leasehold/feed/text"
)

// aside is a lease file that was replaced by another one, and that the agent keeps open. When dhcpd itself writes a new file, it has closed
// the old one. But if another program has replaced the file (sed -i, an editor, a backup), dhcpd continues to write to the old one until it
// makes a new file, up to an hour later.
type aside struct {
	file  *text.File
	size  int64 // if the file gets longer than this, dhcpd writes to it; below 0: dhcpd is known to write to it
	known int64 // see follower
}

// maxAside is how many replaced files stay open until dhcpd writes to one of them: the operator may edit the file several times before dhcpd
// writes again.
const maxAside = 4

// astrayError means that dhcpd writes to another file than the one that has the configured name.
type astrayError struct{ file string }

func (e astrayError) Error() string {
	return fmt.Sprintf("%s was replaced while dhcpd runs. dhcpd still writes to the file that was there before, and its leases are read from there. "+
		"Do not restart dhcpd until this message is gone, after about an hour: it would lose its newest leases. Next time, stop dhcpd before you edit its lease file", e.file)
}

// goBack returns to a lease file that was replaced, if dhcpd still writes to it. Then a resync from this file is due, because the
// file that replaced it may lack leases.
func (f *follower) goBack() {
	i := slices.IndexFunc(f.source.aside, func(a aside) bool {
		info, err := a.file.Stat()
		return err == nil && info.Size() > a.size
	})
	if i < 0 {
		return
	}
	a := f.source.aside[i]
	info, err := a.file.Stat()
	if err != nil {
		return
	}
	f.source.aside = slices.Delete(f.source.aside, i, i+1)
	f.source.closeAside()
	if f.file != nil {
		_ = f.file.Close() // it was only read
	}
	f.named, _ = os.Stat(f.source.config.Leases) // an error leaves nil: then any file that appears there is a new one
	f.take(a.file, info)
	f.astray, f.known = true, a.known
	f.source.note(replacedFile, astrayError{f.source.config.Leases})
}

// replaced reports whether dhcpd or another program has replaced the lease file that the agent reads. If the agent already reads a replaced file
// (astray), any change of the file at the configured path counts as a replacement: it may be dhcpd's new file.
func (f *follower) replaced(now fs.FileInfo) bool {
	if f.astray {
		return !os.SameFile(now, f.named) || now.Size() != f.named.Size()
	}
	return !os.SameFile(now, f.info)
}

// setAside keeps the replaced lease file open. size is its size before it was read to its end. If dhcpd has written to this file, it no
// longer writes to those that were replaced earlier, so these are closed.
func (f *follower) setAside(size int64) {
	s := f.source
	if f.astray || size != f.info.Size() {
		s.closeAside()
	}
	if len(s.aside) == maxAside { // the first one stays: dhcpd has certainly written to it
		_ = s.aside[1].file.Close() // it was only read
		s.aside = slices.Delete(s.aside, 1, 2)
	}
	s.aside = append(s.aside, aside{f.file, size, f.known})
	f.file, f.astray = nil, false
	s.note(replacedFile, nil)
}

// closeAside closes the lease files that were replaced.
func (s *Source) closeAside() {
	for _, a := range s.aside {
		_ = a.file.Close() // it was only read
	}
	s.aside = nil
}
