package iscdhcp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/look"
	"github.com/leasehold/leasehold/feed/text"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// follower is one Run of a Source.
type follower struct {
	source *Source
	sink   feed.Sink

	file    *text.File // nil: not open
	info    fs.FileInfo
	astray  bool        // dhcpd writes to this file, although another file has its name now: see aside
	named   fs.FileInfo // if astray: the file that has the name; nil: there was none
	at      place       // where to read on
	known   int64       // errors of records that begin before this offset were reported already
	split   *splitter
	parser  *recordParser
	whole   bool      // the file was complete once: if its end is incomplete now, dhcpd is still writing
	shape   wholeness // whether the part that was read can be complete
	oldest  int64     // transaction that the last survey has read, seconds since 1970; 0: none
	marks   marks     // of the part that was read
	earlier *earlier  // what was known before the file was read again from its beginning; nil after the next full statement

	seen    filewatch.Stamp   // of the file when it was last read to its end
	writes  *filewatch.Writes // of the file
	leftOut look.LeftOut      // the leases of the records that cannot be read
	refusal error             // why the newest of these records cannot be read
	shares  ingestv1.Partner  // the last result of partner

	config       configuration
	hosts        addedHosts
	hostsChanged bool // since the links were sent
	announced    bool // the cluster has the family and the links

	sunk    error     // of the sink: the end
	due     bool      // a full statement is
	stated  bool      // there was one
	listed  uint64    // the memory of the last full statement, see feed.Statement; 0: there was none
	next    time.Time // when the next one is due
	waiting time.Time // since when a file is not whole; zero: none is
}

// close closes dhcpd's lease file. If another file has its name now, it stays open for the next Run, which could not find it again.
func (f *follower) close() error {
	f.writes.Close()
	if f.writes = nil; f.file == nil {
		return nil
	}
	if f.astray {
		f.source.aside = append(f.source.aside, aside{f.file, -1, f.known})
		f.file = nil
		return nil
	}
	err := f.file.Close()
	f.file = nil
	return err
}

// look states what dhcpd has written since it was called last.
func (f *follower) look(ctx context.Context) error {
	f.checkConfig(ctx)
	if err := f.orphan(); err != nil {
		return err
	}
	f.goBack()
	for {
		if f.file == nil {
			if err := f.open(); err != nil {
				return err
			}
		}
		// If dhcpd has replaced the file, nothing more is written to it. So first look whether it was replaced, then read it to the end.
		began := time.Now()
		now, lookErr := os.Stat(f.source.config.Leases)
		if lookErr == nil && !f.due && f.seen.Fits(now) {
			return nil
		}
		f.seen = filewatch.Stamp{}
		replaced := lookErr == nil && f.replaced(now)
		if lookErr == nil && !replaced && f.source.journal.is(f.info) && !f.source.journal.still(f.file) { // somebody else has changed the file: dhcpd only appends
			f.begin()
		}
		before, err := f.file.Stat()
		if err == nil {
			err = f.read(ctx, replaced)
		}
		switch {
		case f.sunk != nil || err != nil && !replaced:
			return err
		case !replaced:
			if lookErr == nil && !f.astray {
				f.seen = filewatch.Stamp{Info: now, Read: began}
			}
			return lookErr
		case err != nil: // the rest of a replaced file cannot be read: the new file has these leases
			_ = f.file.Close()
			f.file, f.astray = nil, false
		default:
			f.setAside(before.Size())
		}
		f.source.count(func(t *Totals) { t.Rewrites++ })
	}
}

// open opens the lease file of dhcpd that has the name now, of which everything is to be stated.
func (f *follower) open() error {
	file, err := text.Open(f.source.config.Leases)
	if errors.Is(err, fs.ErrNotExist) && filepath.Base(f.source.config.Leases) == "-" {
		return fmt.Errorf("open lease file: %w (to read standard input, use --once --leases /dev/stdin)", err)
	}
	if err != nil {
		return fmt.Errorf("open lease file: %w%s", err, text.OpenAdvice(err, "dhcpd", "dhcpv6-lease-file-name"))
	}
	info, err := file.Stat()
	if err != nil {
		return errors.Join(fmt.Errorf("look at lease file: %w", err), file.Close())
	}
	f.take(file, info)
	return nil
}

// take begins to read a lease file to which dhcpd writes.
func (f *follower) take(file *text.File, info fs.FileInfo) {
	f.file, f.info, f.split = file, info, newSplitter()
	f.watchWriter()
	memory := f.source.memory // of an earlier Run
	f.begin()
	switch {
	case !f.source.journal.is(info):
		f.earlier = nil // dhcpd has lost the leases that its new file lacks, such as those of a pool that is no longer configured
	case f.source.journal.still(file): // an earlier Run has read the same file
		f.source.memory = memory
	}
}

// begin begins to read a file of dhcpd, or what somebody has written in its place. dhcpd records the end of a lease before it leaves the
// lease out. So if a lease is missing without a recorded end, dhcpd has lost it, or somebody has removed it, or it ended while the agent
// was not running.
func (f *follower) begin() {
	f.at, f.known, f.due, f.whole = place{line: 1}, 0, true, false
	if f.earlier == nil {
		f.earlier = &earlier{memory: f.source.memory, marks: f.source.marks}
	}
	f.source.memory = feed.NewMemory()
}

// read states what is due of dhcpd's lease file; whole tells that nothing more is appended to that.
func (f *follower) read(ctx context.Context, whole bool) error {
	switch {
	case f.due && whole && !f.whole:
		return nil // it was replaced before it was ever complete: nothing was stated from it
	case f.due && !whole:
		return f.statement(ctx)
	}
	some := false
	err := f.records(whole, func(l *lease) error {
		some = true
		return f.change(ctx, l)
	})
	f.source.marks = f.marks
	if f.source.familyNow() == 0 && f.shape.family != 0 { // the first lease of a new server
		f.source.claim(f.shape.family)
		f.due = f.due || f.source.IPv4()
	}
	if err == nil && f.hostsChanged && !f.due {
		if links, known := f.links(); known {
			some, err = true, f.sendLinks(ctx, links)
		}
	}
	if err != nil || !some {
		return err
	}
	return f.keepSinkError(f.sink.Flush(ctx))
}

func (f *follower) change(ctx context.Context, l *lease) error {
	now := f.sink.Now()
	if l.status == expired || l.status == active && !l.leased(now.Unix()) {
		return nil // the cluster knows by itself when a lease runs out
	}
	return f.keepSinkError(f.sink.Change(ctx, l.change(now.UnixMilli())))
}

// keepSinkError remembers an error of the sink, to tell it from one of dhcpd's file.
func (f *follower) keepSinkError(err error) error {
	f.sunk = err
	return err
}

// records reads on in dhcpd's lease file, and calls each for what the records say, in their order.
func (f *follower) records(whole bool, each func(*lease) error) error {
	f.split.reset(io.NewSectionReader(f.file, f.at.offset, math.MaxInt64-f.at.offset), f.at)
	for {
		r, err := f.split.record()
		switch {
		case errors.Is(err, io.EOF) && !whole && f.whole && !f.source.journal.still(f.file):
			f.begin()
			return &incompleteError{f.source.config.Leases, ErrChanged}
		case errors.Is(err, io.EOF) && whole:
			for r, ok := f.split.broken(); ok; r, ok = f.split.broken() {
				if err := f.record(r, each); err != nil {
					return err
				}
			}
			fallthrough
		case errors.Is(err, io.EOF):
			f.at = f.split.resume()
			f.known = max(f.known, f.at.offset)
			f.source.journal.note(f.file, f.info, f.at.offset)
			return nil
		case err != nil:
			return fmt.Errorf("read lease file: %w", err)
		}
		if err := f.record(r, each); err != nil {
			return err
		}
	}
}

// record takes one lease record of dhcpd's file.
func (f *follower) record(r record, each func(*lease) error) error {
	f.source.count(func(t *Totals) { t.Records++ })
	f.shape.note(r)
	f.parser.parse(r)
	f.marks.note(r, f.parser.leases)
	f.earlier.find(r, f.parser.problems)
	f.leaveOut(r)
	if f.parser.host != nil {
		f.hosts.take(f.parser.host)
		f.hostsChanged = true
	}
	if r.start.offset >= f.known {
		for _, e := range f.parser.problems {
			f.source.bad(&RecordError{File: f.source.config.Leases, Line: e.line, Kept: e.kept, Err: e.err})
		}
	}
	for i := range f.parser.leases {
		l := &f.parser.leases[i]
		if (l.v4 != nil) != (f.shape.family == ipv4) {
			continue
		}
		if l.v4 != nil {
			f.source.grants.judge(l, !f.stated)
		}
		if err := each(l); err != nil {
			return err
		}
	}
	return nil
}
