package kea

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// memfileRun indexes the lease files, and then sends their leases. It ignores what Kea appends between these two passes.
type memfileRun struct {
	*leasefile.FileIndex
	ctx      context.Context
	memfile  *Memfile
	opened   []leasefile.LeaseFile
	now      time.Time // leases that have expired by this time are not sent
	reported int
}

func newMemfileRun(ctx context.Context, m *Memfile, files []leasefile.LeaseFile) (*memfileRun, error) {
	p := &memfileRun{ctx: ctx, memfile: m, opened: files, now: time.Now()}
	p.FileIndex = leasefile.NewFileIndex(p.reportBadLine)
	p.Parser.Family = &m.family
	for _, f := range files {
		r, err := leasefile.NewFileCursor(f)
		if err != nil {
			return p, err
		}
		p.Files = append(p.Files, r)
	}
	return p, nil
}

// close closes the files, and stores the totals in the Memfile.
func (p *memfileRun) close() error {
	if p == nil {
		return nil
	}
	p.memfile.mu.Lock()
	p.memfile.totals = p.Totals
	p.memfile.mu.Unlock()
	return leasefile.CloseFiles(p.opened)
}

// isOutdated reports whether Kea has written to its lease files since they were read, or has begun a new file. It ignores pipes, which cannot be read again.
func (p *memfileRun) isOutdated() bool {
	return slices.ContainsFunc(p.memfile.config.Files, func(path string) bool {
		now, err := os.Stat(path)
		return err != nil || now.Mode().IsRegular() && !slices.ContainsFunc(p.Files, func(r *leasefile.FileCursor) bool {
			read, err := r.File.Stat()
			return err == nil && os.SameFile(read, now) && now.Size() == r.Next.Offset
		})
	})
}

func (p *memfileRun) checkContext() error { return context.Cause(p.ctx) }

// buildIndex reads every line of the files.
func (p *memfileRun) buildIndex() error {
	p.memfile.config.Progress.Stage("read "+p.memfile.config.Files[0], "octets", p.totalSize())
	for i := range p.Files {
		p.Totals.Files++
		reported := int64(0)
		progress := func() error {
			p.memfile.config.Progress.Add(p.Lines.End - reported)
			reported = p.Lines.End
			return p.checkContext()
		}
		if err := p.Read(i, false, progress); err != nil {
			return err
		}
		p.memfile.config.Progress.Add(p.Lines.End - reported)
		p.Totals.Octets += uint64(p.Lines.End)
	}
	if p.memfile.config.ShiftTimes && p.Totals.Newest != 0 {
		p.Totals.Shift = p.now.Unix() - p.Totals.Newest
	}
	if p.Totals.Rows > 0 && p.Totals.Skipped == p.Totals.Rows { // the resync would remove all leases of the source
		return fmt.Errorf("none of %s can be used: %w", binding.FormatCount(p.Totals.Rows, "line", "lines"), p.First)
	}
	return p.CheckHeader()
}

// isComplete reports whether every line could be used so far, and each file has a header.
func (p *memfileRun) isComplete() bool {
	return p.Totals.Skipped == 0 && p.Totals.Partial == 0 &&
		!slices.ContainsFunc(p.Files, func(r *leasefile.FileCursor) bool { return r.Columns.Count == 0 })
}

func (p *memfileRun) totalSize() (sum int64) {
	for _, r := range p.Files {
		info, err := r.File.Stat()
		if err != nil {
			return -1 // only the progress bar needs it
		}
		sum += info.Size()
	}
	return sum
}

// send sends the links, and then the leases of the index in the order of the files.
func (p *memfileRun) send(sink feed.Sink, links []binding.Link) error {
	for i := range links {
		if err := sink.Change(p.ctx, feed.DefineLink(&links[i])); err != nil {
			return err
		}
		p.Totals.Links++
	}
	c := record.NewChange()
	return p.EachLastLine(p.checkContext, func(r *record.Row, of *leasefile.FileCursor) error { return p.sendLease(sink, c, r, of.File.Name()) })
}

func (p *memfileRun) sendLease(sink feed.Sink, c *record.Change, r *record.Row, name string) error {
	if at, ends := r.RunsOut(); ends && (at+p.Totals.Shift)*1000 <= p.now.UnixMilli() {
		p.Totals.Expired++
		return nil
	}
	if r.RelaysFail != nil {
		p.Totals.WithoutRelays++
		p.reportBadLine(r.LostLine(name, p.Lines.Number))
	}
	if err := c.Fill(r, p.Totals.Shift, sink.Now().UnixMilli()); err != nil {
		p.Totals.WithoutName++
		p.reportBadLine(&scan.LineError{File: name, Line: p.Lines.Number, Field: "hostname", Kept: true, Err: err})
	}
	p.memfile.strays.Note(r)
	p.Totals.Leases++
	return sink.Change(p.ctx, &c.Message)
}

func (p *memfileRun) reportBadLine(e *scan.LineError) {
	p.reported++
	switch logger := p.memfile.config.Logger; {
	case p.memfile.config.Report != nil:
		p.memfile.config.Report(e)
	case p.reported > loglimit.Burst:
	default:
		logger.Warn(e.Outcome(), "file", e.File, "line", e.Line, "field", e.Field, "error", e.Err)
	}
}

func (p *memfileRun) logTotals() {
	t := p.Totals
	if p.reported > loglimit.Burst && p.memfile.config.Report == nil {
		p.memfile.config.Logger.Warn("too many bad lines; logged only the first ones", "logged", loglimit.Burst, "bad", p.reported)
	}
	p.memfile.config.Logger.Info("read Kea's lease files", "files", t.Files, "rows", t.Rows, "leases", t.Leases, "links", t.Links,
		"expired", t.Expired, "skipped", t.Skipped, "without_relays", t.WithoutRelays, "without_name", t.WithoutName)
}
