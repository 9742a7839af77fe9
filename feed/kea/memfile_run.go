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

// memfileRun reads lease files once and states what is in them. What Kea appends between its two readings is in neither.
type memfileRun struct {
	*leasefile.FileIndex
	ctx      context.Context
	memfile  *Memfile
	opened   []leasefile.LeaseFile
	now      time.Time // by which leases have run out
	reported int
}

func newMemfileRun(ctx context.Context, m *Memfile, files []leasefile.LeaseFile) (*memfileRun, error) {
	p := &memfileRun{ctx: ctx, memfile: m, opened: files, now: time.Now()}
	p.FileIndex = leasefile.NewFileIndex(p.report)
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

// close closes Kea's lease files, and keeps what was found in them.
func (p *memfileRun) close() error {
	if p == nil {
		return nil
	}
	p.memfile.mu.Lock()
	p.memfile.totals = p.Totals
	p.memfile.mu.Unlock()
	return leasefile.CloseFiles(p.opened)
}

// outdated reports whether Kea has written to its lease files since they were read, or has begun a new one. What is no file, as the output of
// another program, can be read only once.
func (p *memfileRun) outdated() bool {
	return slices.ContainsFunc(p.memfile.config.Files, func(path string) bool {
		now, err := os.Stat(path)
		return err != nil || now.Mode().IsRegular() && !slices.ContainsFunc(p.Files, func(r *leasefile.FileCursor) bool {
			read, err := r.File.Stat()
			return err == nil && os.SameFile(read, now) && now.Size() == r.Next.Offset
		})
	})
}

// checkContext is an error when the run over Kea's lease file is to end.
func (p *memfileRun) checkContext() error { return context.Cause(p.ctx) }

// find looks which lease files Kea has now.
func (p *memfileRun) find() error {
	p.memfile.config.Progress.Stage("read "+p.memfile.config.Files[0], "octets", p.octets())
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
	p.Totals.Shift = p.memfile.shift(p.Totals.Newest, p.now)
	if p.Totals.Rows > 0 && p.Totals.Skipped == p.Totals.Rows { // everything that the cluster has would go
		return fmt.Errorf("none of %s can be used: %w", binding.FormatCount(p.Totals.Rows, "line", "lines"), p.First)
	}
	return p.Headed()
}

// complete reports whether every line of Kea's lease files could be used so far, and each file has a header.
func (p *memfileRun) complete() bool {
	return p.Totals.Skipped == 0 && p.Totals.Partial == 0 &&
		!slices.ContainsFunc(p.Files, func(r *leasefile.FileCursor) bool { return r.Columns.Count == 0 })
}

// octets is the length of all lease files of Kea, as it is now.
func (p *memfileRun) octets() (sum int64) {
	for _, r := range p.Files {
		info, err := r.File.Stat()
		if err != nil {
			return -1 // progress alone does not know
		}
		sum += info.Size()
	}
	return sum
}

// stateLinks states the links of Kea's configuration.
func (p *memfileRun) stateLinks(sink feed.Sink, links []binding.Link) error {
	for i := range links {
		if err := sink.Change(p.ctx, feed.DefineLink(&links[i])); err != nil {
			return err
		}
		p.Totals.Links++
	}
	return nil
}

// stateLeases states the leases that the survey found, in the order of Kea's files.
func (p *memfileRun) stateLeases(sink feed.Sink) error {
	c := record.NewChange()
	return p.Winners(p.checkContext, func(r *record.Row, of *leasefile.FileCursor) error { return p.stateLease(sink, c, r, of.File.Name()) })
}

func (p *memfileRun) stateLease(sink feed.Sink, c *record.Change, r *record.Row, name string) error {
	if at, ends := r.RunsOut(); ends && (at+p.Totals.Shift)*1000 <= p.now.UnixMilli() {
		p.Totals.Expired++
		return nil
	}
	if r.RelaysFail != nil {
		p.Totals.WithoutRelays++
		p.report(r.LostLine(name, p.Lines.Number))
	}
	if err := c.Fill(r, p.Totals.Shift, sink.Now().UnixMilli()); err != nil {
		p.Totals.WithoutName++
		p.report(&scan.LineError{File: name, Line: p.Lines.Number, Field: "hostname", Kept: true, Err: err})
	}
	p.memfile.strays.Note(r)
	p.Totals.Leases++
	return sink.Change(p.ctx, &c.Message)
}

// report tells of a line of Kea's lease file that cannot be used.
func (p *memfileRun) report(e *scan.LineError) {
	p.reported++
	switch logger := p.memfile.config.Logger; {
	case p.memfile.config.Report != nil:
		p.memfile.config.Report(e)
	case p.reported > loglimit.Burst:
	default:
		logger.Warn(e.Outcome(), "file", e.File, "line", e.Line, "field", e.Field, "error", e.Err)
	}
}

// summarize logs what was found in Kea's lease file.
func (p *memfileRun) summarize() {
	t := p.Totals
	if p.reported > loglimit.Burst && p.memfile.config.Report == nil {
		p.memfile.config.Logger.Warn("too many bad lines; logged only the first ones", "logged", loglimit.Burst, "bad", p.reported)
	}
	p.memfile.config.Logger.Info("read Kea's lease files", "files", t.Files, "rows", t.Rows, "leases", t.Leases, "links", t.Links,
		"expired", t.Expired, "skipped", t.Skipped, "without_relays", t.WithoutRelays, "without_name", t.WithoutName)
}
