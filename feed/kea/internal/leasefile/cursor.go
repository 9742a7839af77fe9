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
	info    fs.FileInfo    // identifies the file, for os.SameFile
	Columns record.Columns // zero until the header was read
	Next    scan.Position  // where the next read begins
	known   int64          // the errors of lines before this offset were reported already
}

// NewFileCursor returns a cursor at the start of the file.
func NewFileCursor(file LeaseFile) (*FileCursor, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, fmt.Errorf("look at open lease file: %w", err)
	}
	return &FileCursor{File: file, info: info}, nil
}

// rewrittenBefore reports whether the octets before a position have changed since they were read.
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

// Rest is the time without a write after which a last line without a newline counts as complete. People save such files; Kea writes whole lines.
const Rest = 5 * time.Second

func (r *FileCursor) isAtRest() bool {
	info, err := r.File.Stat()
	return err == nil && time.Since(info.ModTime()) > Rest
}

// beatLines is how many lines Each reads between two calls of its callback beat.
const beatLines = 4096

// Each continues to read the file, at most up to the offset end, and calls f for each line except the header and empty lines. A line that is too
// long or torn comes with an error; a torn one is read again by the next call. Each gives p the columns of the file. An error of f or beat ends it.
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

// WholeFile is an end for Each that no file reaches.
const WholeFile = math.MaxInt64
