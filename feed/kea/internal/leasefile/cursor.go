package leasefile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// FileCursor is an open lease file and how far it was read.
type FileCursor struct {
	File    LeaseFile
	info    fs.FileInfo    // which file it is
	Columns record.Columns // of its header; none before that was read
	Next    scan.Position  // where to read on
	known   int64          // what is wrong with a line that begins before this was reported already
}

// NewFileCursor begins at the start of a lease file of Kea.
func NewFileCursor(file LeaseFile) (*FileCursor, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, fmt.Errorf("look at open lease file: %w", err)
	}
	return &FileCursor{File: file, info: info}, nil
}

// rewritten tells whether something else is in Kea's lease file by now where it was read last.
func (r *FileCursor) rewritten() (bool, error) { return r.rewrittenBefore(r.Next) }

// rewrittenBefore tells whether something else is in Kea's lease file by now before a place up to which it was read.
func (r *FileCursor) rewrittenBefore(place scan.Position) (bool, error) {
	before := place.Trace.Octets[:place.Trace.N]
	if len(before) == 0 {
		return false, nil // nothing was read
	}
	now := make([]byte, len(before))
	n, err := r.File.ReadAt(now, place.Offset-int64(len(before)))
	if n < len(before) && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("read lease file %s: %w", r.File.Name(), err)
	}
	return !bytes.Equal(now[:n], before), nil
}

// Rest is for how long nobody writes to a file whose last line has no end before that line is all that will come of it: people save files
// like that, and Kea a line at once.
const Rest = 5 * time.Second

// rests tells whether nobody has written to the lease file for that long.
func (r *FileCursor) rests() bool {
	info, err := r.File.Stat()
	return err == nil && time.Since(info.ModTime()) > Rest
}

// beatLines is after how many lines something else has its turn while a file is read.
const beatLines = 4096

// Each reads on in a lease file of Kea from where the reading ended, at most up to the offset end, and calls f for every
// line but the header and empty ones. A line that cannot be read whole comes with an error; a torn one will be read again
// another time. The columns of p are then those of the file. beat is called now and then. Their errors end the reading.
func (r *FileCursor) Each(l *scan.Lines, p *record.Parser, end int64, beat func() error, f func(line []byte, err error) error) error {
	l.Reset(io.NewSectionReader(r.File, r.Next.Offset, end-r.Next.Offset), r.Next)
	defer func() { r.Next = l.Mark() }()
	if r.Columns.Count == 0 {
		var err error
		if r.Columns, err = record.FindHeader(l, r.File.Name()); r.Columns.Count == 0 {
			return err
		}
	}
	if err := p.Use(r.Columns); err != nil {
		return &scan.LineError{File: r.File.Name(), Line: 1, Err: err}
	}
	for n := 1; ; n++ {
		if n%beatLines == 0 {
			if err := beat(); err != nil {
				return err
			}
		}
		line, err := l.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil && !errors.Is(err, scan.ErrTorn) && !errors.Is(err, scan.ErrTooLong):
			return fmt.Errorf("read lease file %s: %w", r.File.Name(), err)
		case !errors.Is(err, scan.ErrTooLong) && len(bytes.TrimLeft(line, " \t,;|")) == 0: // or an empty row of a spreadsheet
			continue
		}
		if err := f(line, err); err != nil {
			return err
		}
	}
}

// WholeFile is an end for each that no file reaches.
const WholeFile = math.MaxInt64
