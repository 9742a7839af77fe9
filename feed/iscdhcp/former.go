package iscdhcp

import (
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/leasehold/leasehold/feed/text"
)

// formerFile is a lease file that was replaced by another one, and that the agent keeps open. When dhcpd itself writes a new file, it has closed
// the old one. But if another program has replaced the file (sed -i, an editor, a backup), dhcpd continues to write to the old one until it
// makes a new file, up to an hour later.
type formerFile struct {
	file         *text.File
	size         int64 // the file's last known size; growth shows that dhcpd still writes to the file; negative if that is already known
	reportedUpTo int64 // errors of records that begin before this offset were reported already
}

// maxFormerFiles is the maximum number of replaced lease files that stay open. Several are needed, because the operator may edit the file several times
// before dhcpd's next write shows which file dhcpd uses.
const maxFormerFiles = 4

// formerFileError means that dhcpd writes to a replaced file, and not to the file at the configured path.
type formerFileError struct{ file string }

func (e formerFileError) Error() string {
	return fmt.Sprintf("%s was replaced while dhcpd runs. dhcpd still writes to the file that was there before, and its leases are read from there. "+
		"Do not restart dhcpd until this message is gone, after about an hour: it would lose its newest leases. Next time, stop dhcpd before you edit its lease file", e.file)
}

// returnToFormerFile returns to a lease file that was replaced, if dhcpd still writes to it. Then a resync from this file is due, because the
// file that replaced it may lack leases.
func (f *follower) returnToFormerFile() {
	i := slices.IndexFunc(f.source.formerFiles, func(a formerFile) bool {
		info, err := a.file.Stat()
		return err == nil && info.Size() > a.size
	})
	if i < 0 {
		return
	}
	a := f.source.formerFiles[i]
	info, err := a.file.Stat()
	if err != nil {
		return
	}
	f.source.formerFiles = slices.Delete(f.source.formerFiles, i, i+1)
	f.source.closeFormerFiles()
	if f.file != nil {
		_ = f.file.Close() // it was only read
	}
	f.fileAtPath, _ = os.Stat(f.source.config.Leases) // an error leaves nil: then any file that appears there is a new one
	f.startReading(a.file, info, nil)
	f.readsFormerFile, f.reportedUpTo = true, a.reportedUpTo
	f.source.setProblem(replacedFile, formerFileError{f.source.config.Leases})
}

// replaced reports whether dhcpd or another program has replaced the lease file that the agent reads. If the agent already reads a replaced
// file, any change of the file at the configured path counts as a replacement: it may be dhcpd's new file.
func (f *follower) replaced(now fs.FileInfo) bool {
	if f.readsFormerFile {
		return !os.SameFile(now, f.fileAtPath) || now.Size() != f.fileAtPath.Size()
	}
	return !os.SameFile(now, f.info)
}

// keepFormerFile keeps the replaced lease file open. size is the file's size before the last read. If dhcpd has written to this file, dhcpd no longer uses
// the files that were replaced earlier, so keepFormerFile closes those files.
func (f *follower) keepFormerFile(size int64) {
	s := f.source
	if f.readsFormerFile || size != f.info.Size() {
		s.closeFormerFiles()
	}
	if len(s.formerFiles) == maxFormerFiles { // the first one stays: dhcpd has certainly written to it
		_ = s.formerFiles[1].file.Close() // it was only read
		s.formerFiles = slices.Delete(s.formerFiles, 1, 2)
	}
	s.formerFiles = append(s.formerFiles, formerFile{f.file, size, f.reportedUpTo})
	f.file, f.readsFormerFile = nil, false
	s.setProblem(replacedFile, nil)
}

// closeFormerFiles closes the lease files that were replaced.
func (s *Source) closeFormerFiles() {
	for _, a := range s.formerFiles {
		_ = a.file.Close() // it was only read
	}
	s.formerFiles = nil
}
