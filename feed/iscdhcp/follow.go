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
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/text"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// follower holds the state of one Run of a Source.
type follower struct {
	source *Source
	sink   feed.Sink

	file            *text.File // the lease file that is being read; nil if it is not open
	info            fs.FileInfo
	readsFormerFile bool        // whether file is a replaced lease file that dhcpd still writes to (a formerFile)
	fileAtPath      fs.FileInfo // the file that was at the configured path when readsFormerFile was set; nil if there was none
	at              place       // where the next read starts
	reportedUpTo    int64       // errors of records that begin before this offset were reported already
	split           *splitter
	parser          *recordParser
	whole           bool              // whether the file was found complete before; an incomplete last record then means that dhcpd is still writing
	completeness    completenessCheck // checks the part that was read
	cutShort        bool              // whether that part shows a failed write: see record.isCutShort
	oldest          int64             // the oldest transaction that readAllLeases has found, in seconds since 1970; 0: none
	marks           marks             // identifies two records of the part that was read, to recognize the file after an edit
	earlier         *earlier          // the marks from before the file was overwritten; nil after the next resync
	successor       *successor        // compares a new file with the one before; nil after the next resync
	currentAt       time.Time         // when the file was last seen at its path

	seen         filewatch.Stamp   // describes the file at the time when it was last read to its end
	writes       *filewatch.Writes // reports when a program writes or closes the file
	leftOut      look.LeftOut      // the leases of the records that cannot be read
	refusal      error             // the error of the latest record that could not be read
	partnerState ingestv1.Partner  // whether dhcpd has its failover partner's leases, as last returned by the method partner
	contact      contact           // see findContact

	config       configuration
	hosts        addedHosts
	hostsChanged bool // whether hosts has changed since the links were sent
	linksSent    bool // whether the cluster has got the family and the links

	sinkErr         error     // the sink's error, which ends the Run
	resyncDue       bool      // whether a resync must be sent as soon as possible
	hasResynced     bool      // whether this Run has completed a resync
	resyncMemory    uint64    // the feed.Statement.Memory of the last resync; 0: there was none
	nextResync      time.Time // when the next scheduled resync is due
	incompleteSince time.Time // since when the file is incomplete; zero: it is complete
	writtenAt       time.Time // when checkWritten last found nothing wrong
}

// close closes dhcpd's lease file. A replaced file stays open for the next Run, which could not open it again by name.
func (f *follower) close() error {
	f.writes.Close()
	if f.writes = nil; f.file == nil {
		return nil
	}
	if f.readsFormerFile {
		f.source.formerFiles = append(f.source.formerFiles, formerFile{f.file, -1, f.reportedUpTo})
		f.file = nil
		return nil
	}
	err := f.file.Close()
	f.file = nil
	return err
}

// readChanges sends what dhcpd has written since the previous call.
func (f *follower) readChanges(ctx context.Context) error {
	f.checkConfig(ctx)
	if err := f.checkOrphan(); err != nil {
		return err
	}
	f.returnToFormerFile()
	var next *successor
	for {
		if f.file == nil {
			if err := f.open(next); err != nil {
				return err
			}
		}
		// If dhcpd has replaced the file, nothing more is written to it. So first look whether it was replaced, then read it to the end.
		began := time.Now()
		now, lookErr := os.Stat(f.source.config.Leases)
		if lookErr == nil && os.SameFile(now, f.info) {
			f.currentAt = began
		}
		if lookErr == nil && !f.resyncDue && f.seen.Fits(now) {
			return nil
		}
		f.seen = filewatch.Stamp{}
		replaced := lookErr == nil && f.replaced(now)
		if lookErr == nil && !replaced && f.source.journal.is(f.info) && !f.source.journal.unchangedIn(f.file) {
			f.noteOverwritten()
			f.rewind()
		}
		before, err := f.file.Stat()
		if err == nil {
			err = f.read(ctx, replaced)
		}
		switch {
		case f.sinkErr != nil || err != nil && !replaced:
			return err
		case !replaced:
			if lookErr == nil && !f.readsFormerFile {
				f.seen = filewatch.Stamp{Info: now, Read: began}
			}
			return lookErr
		case err != nil: // the rest of a replaced file cannot be read: the new file has these leases
			_ = f.file.Close()
			f.file, f.readsFormerFile = nil, false
			next = nil
		default:
			next = f.expectSuccessor()
			f.keepFormerFile(before.Size())
		}
		f.source.count(func(t *Totals) { t.Rewrites++ })
	}
}

// open opens the file at the configured path, and makes a resync due.
func (f *follower) open(next *successor) error {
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
	f.startReading(file, info, next)
	return nil
}

// startReading makes file the current lease file, and starts at its beginning. next is nil unless the file may continue the last one.
func (f *follower) startReading(file *text.File, info fs.FileInfo, next *successor) {
	f.file, f.info, f.split = file, info, newSplitter()
	f.watchWriter()
	f.successor = next
	switch {
	case next != nil:
		f.source.loss.Note(loss.Rewritten, "dhcpd has another lease file")
	case !f.source.journal.is(info): // dhcpd has lost the leases that its new file lacks, such as those of a pool that is no longer configured
		f.source.loss.Note(loss.Replaced, "dhcpd has another lease file")
	case !f.source.journal.unchangedIn(file): // since an earlier Run
		f.noteOverwritten()
	}
	f.rewind()
}

// noteOverwritten notes that somebody else has changed the file: dhcpd only appends. The next resync looks for the marks of the old text.
func (f *follower) noteOverwritten() {
	f.source.loss.Note(loss.Rewritten, "the lease file was overwritten")
	f.successor = nil
	if f.earlier == nil {
		f.earlier = &earlier{marks: f.source.marks}
	}
}

// rewind restarts reading at the beginning of the file, with a resync.
func (f *follower) rewind() {
	f.at, f.reportedUpTo = place{line: 1}, 0
	f.whole, f.cutShort = false, false
	f.resyncDue = true
}

// read sends a resync if one is due, and otherwise the new records. whole means that nothing more will be appended to the file.
func (f *follower) read(ctx context.Context, whole bool) error {
	switch {
	case f.resyncDue && whole && !f.whole:
		return nil // the file was replaced before it was complete, and nothing was sent from it
	case f.resyncDue && !whole:
		return f.resync(ctx)
	}
	some := false
	err := f.readRecords(whole, func(l *lease) error {
		some = true
		return f.sendLease(ctx, l)
	})
	f.source.marks = f.marks
	if f.source.familyNow() == 0 && f.completeness.family != 0 { // the first lease of a new server
		f.source.claim(f.completeness.family)
		f.resyncDue = f.resyncDue || f.source.IPv4()
	}
	if err == nil && f.hostsChanged && !f.resyncDue {
		if links, known := f.links(); known {
			some, err = true, f.sendLinks(ctx, links)
		}
	}
	if err != nil || !some {
		return err
	}
	return f.keepSinkError(f.sink.Flush(ctx))
}

// dhcpdTime returns the time of the current batch by the clock that dhcpd reads.
func (f *follower) dhcpdTime() time.Time { return f.sink.Now().Add(f.source.config.Host.Offset()) }

func (f *follower) sendLease(ctx context.Context, l *lease) error {
	now := f.dhcpdTime()
	if l.status == expired || l.status == active && !l.activeAt(now.Unix()) {
		return nil // the cluster knows by itself when a lease runs out
	}
	return f.keepSinkError(f.sink.Change(ctx, l.change(now.UnixMilli())))
}

// keepSinkError stores an error of the sink, to distinguish it from an error of the lease file.
func (f *follower) keepSinkError(err error) error {
	f.sinkErr = err
	return err
}

// readRecords reads from f.at to the end of the file. It passes every lease, in order, to the callback each.
func (f *follower) readRecords(whole bool, each func(*lease) error) error {
	f.split.reset(io.NewSectionReader(f.file, f.at.offset, math.MaxInt64-f.at.offset), f.at)
	for {
		r, err := f.split.record()
		switch {
		case errors.Is(err, io.EOF) && !whole && f.whole && !f.source.journal.unchangedIn(f.file):
			f.noteOverwritten()
			f.rewind()
			return &incompleteError{f.source.config.Leases, ErrChanged}
		case errors.Is(err, io.EOF) && whole:
			for r, ok := f.split.leftover(); ok; r, ok = f.split.leftover() {
				if err := f.handleRecord(r, each); err != nil {
					return err
				}
			}
			fallthrough
		case errors.Is(err, io.EOF):
			f.at = f.split.resume()
			f.reportedUpTo = max(f.reportedUpTo, f.at.offset)
			f.source.journal.note(f.file, f.info, f.at.offset)
			return nil
		case err != nil:
			return fmt.Errorf("read lease file %s: %w", f.file.Name(), err)
		}
		if err := f.handleRecord(r, each); err != nil {
			return err
		}
	}
}

// handleRecord parses one record, reports its errors, and passes its leases to the callback each.
func (f *follower) handleRecord(r record, each func(*lease) error) error {
	f.source.count(func(t *Totals) { t.Records++ })
	f.completeness.note(r)
	f.cutShort = f.cutShort || r.isCutShort()
	f.parser.parse(r)
	f.marks.note(r, f.parser.leases)
	f.earlier.find(r, f.parser.problems)
	f.leaveOut(r)
	if f.parser.host != nil {
		f.hosts.take(f.parser.host)
		f.hostsChanged = true
	}
	if r.start.offset >= f.reportedUpTo {
		for _, e := range f.parser.problems {
			f.source.reportBadRecord(&RecordError{File: f.source.config.Leases, Line: e.line, Kept: e.kept, Err: e.err})
		}
	}
	for i := range f.parser.leases {
		l := &f.parser.leases[i]
		if (l.v4 != nil) != (f.completeness.family == ipv4) {
			continue
		}
		if l.v4 != nil {
			now := f.dhcpdTime().Unix()
			f.successor.find(l, f.source.grants, now)
			isOverwritten := f.source.grants.isOverwrittenBy(l, now)
			if isOverwritten { // in the first resync of a later session, it would look like a loss that no agent has watched
				f.nextResync = time.Now()
			}
			if isOverwritten || (!f.resyncDue && f.source.grants.isBackdatedBy(l, now)) {
				f.source.loss.Note(loss.Replaced, "the failover partner has overwritten a running lease")
			}
			f.source.grants.classify(l, !f.hasResynced, now)
		}
		if err := each(l); err != nil {
			return err
		}
	}
	return nil
}
