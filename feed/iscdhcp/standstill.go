package iscdhcp

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/text"
)

// dhcpd goes on serving when it cannot write its lease file. This file tells that from a dhcpd that is idle or has stopped.

// standstill is what a Source remembers of the end of the lease file.
type standstill struct {
	grown     fs.FileInfo // the file when it was first seen with its present size
	attempted bool        // a write may have failed before that
	since     time.Time   // when the file began to look like a failed write; zero if it does not
	lacks     bool        // a write has failed. dhcpd does not repeat it, so this holds until dhcpd begins a new file
}

// writeTimeout is longer than a write that succeeds can look like one that has failed.
const writeTimeout = 500 * time.Millisecond

// checkWritten reports whether dhcpd writes its leases into the file that is read, as far as the agent can see. If not, it tells the operator why.
func (f *follower) checkWritten() bool {
	s := f.source
	if f.file == nil {
		s.problems.Put(stillFile)
		s.setProblem(unwrittenFile, nil)
		return true
	}
	err := cmp.Or(s.kernel.CheckReadOnly(s.config.Leases, s.IPv4()), f.checkWrites(), f.checkWriter())
	if s.lossWatch.CheckLost(&s.kernel, err != nil, s.IPv4()) {
		s.loss.Note(loss.Lost, "dhcpd has stopped while it did not write its lease file")
		f.resyncDue = true
	}
	if err == nil {
		f.writtenAt = time.Now()
	}
	s.problems.Put(stillFile.WithError(err))
	if err == nil || time.Since(f.writtenAt) >= incompleteTimeout { // dhcpd closes its file while it writes the next one
		s.setProblem(unwrittenFile, err)
	}
	return err == nil
}

// checkWrites finds a write that has failed. It leaves a part of a record, or it changes the file's time and not its size.
func (f *follower) checkWrites() error {
	info, err := f.file.File.Stat()
	if err != nil {
		return fmt.Errorf("look at lease file: %w", err)
	}
	s, path := &f.source.standstill, f.source.config.Leases
	switch {
	case s.grown == nil:
		*s = standstill{grown: info, attempted: info.Size() > 0 && info.Size()%filewatch.Block == 0}
	case !os.SameFile(s.grown, info):
		*s = standstill{grown: info}
	case s.grown.Size() != info.Size():
		*s = standstill{grown: info, lacks: s.lacks}
	}
	s.lacks = s.lacks || f.cutShort
	torn := f.split.torn()
	if !s.lacks && !torn && !s.attempted && info.ModTime().Equal(s.grown.ModTime()) {
		s.since = time.Time{}
		return nil
	}
	if s.since.IsZero() {
		s.since = time.Now()
	}
	switch {
	case s.lacks || f.source.kernel.DiskIsFull(path):
		s.lacks = s.lacks || time.Since(s.since) >= writeTimeout
		return fmt.Errorf("the disk of %s is or was full, so dhcpd may have given leases that the file lacks: free space, and leave this agent running. "+
			"Do not restart dhcpd until this message is gone, after about an hour: it would lose them", path)
	case !torn: // somebody has touched the file
		*s = standstill{grown: info}
	case f.whole && time.Since(s.since) >= incompleteTimeout && !f.stopped():
		return fmt.Errorf("%s ends inside a record, so dhcpd may give leases that it cannot write: look for the reason in dhcpd's log", path)
	}
	return nil
}

// isCutShort reports whether a write has failed inside the record, and dhcpd has written later records. That tells an agent what happened before it
// started. A full disk cuts a record at the end of a block; other damage may be anywhere.
func (r record) isCutShort() bool {
	for at := int(filewatch.Block - r.start.offset%filewatch.Block); at <= len(r.text); at += filewatch.Block {
		// The splitter ends a torn record only at the next lease, so a failover state may come between.
		if rest := r.text[at:]; r.err == ErrTorn && len(rest) == 0 || bytes.HasPrefix(rest, []byte("\nfailover peer ")) {
			return true
		}
	}
	return false
}

// checkWriter finds a dhcpd that writes to none of the files that the agent has open. If dhcpd cannot put a new lease file in place, it deletes the
// new file, and goes on writing to it. It never tries again, so only a restart helps.
func (f *follower) checkWriter() error {
	s := f.source
	has, known := s.kernel.HasWriter(pathOf(f.file))
	if !known {
		has = !f.stopped()
	}
	hasWriter := func(a formerFile) bool { has, _ := s.kernel.HasWriter(pathOf(a.file)); return has }
	if has || slices.ContainsFunc(s.formerFiles, hasWriter) || !s.kernel.ServerRuns("dhcpd", s.IPv4(), s.config.Leases) {
		return nil
	}
	return fmt.Errorf(`dhcpd runs, but does not have %s open, so it may give leases that the file lacks. If its log says "Can't backup lease database", `+
		"let dhcpd own the file and its folder; in a container, mount the folder and not the file. Then restart dhcpd, which does not recover by itself. "+
		"First save its newest leases: see docs/isc-dhcpd.md", s.config.Leases)
}

// pathOf returns a path of an open file, which may have lost its name.
func pathOf(file *text.File) string { return fmt.Sprintf("/proc/self/fd/%d", file.Fd()) }
