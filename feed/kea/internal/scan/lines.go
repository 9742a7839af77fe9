package scan

import (
	"bufio"
	"bytes"
	"errors"
	"io"
)

// MaxLine bounds a line's length, and the memory for it. The longest lease that can be stored needs about 70 KiB.
const MaxLine = 256 << 10

// Position is a place between two lines of a file.
type Position struct {
	Offset int64 // of the octet after it
	Number int   // of the line before it, from 1; 0 at the beginning
	Long   bool  // inside a line that is too long and was reported: the rest of it is to be skipped
	Trace  PrecedingOctets
}

// PrecedingOctets has the last octets before a position, usually more than a line. If they change, the file was rewritten.
type PrecedingOctets struct {
	Octets [512]byte
	N      int // how many are used
}

// Add appends octets that were just read, and drops the oldest.
func (t *PrecedingOctets) Add(b []byte) {
	b = b[max(0, len(b)-len(t.Octets)):]
	keep := min(t.N, len(t.Octets)-len(b))
	copy(t.Octets[:], t.Octets[t.N-keep:t.N])
	copy(t.Octets[keep:], b)
	t.N = keep + len(b)
}

// Lines reads a file line by line.
type Lines struct {
	In     *bufio.Reader
	Number int             // of the newest line, from 1
	Start  int64           // where it begins in the file
	End    int64           // where the next one begins
	Torn   bool            // it has no newline
	long   bool            // reading has stopped inside a line that is too long
	trace  PrecedingOctets // the last octets before End, or before Start if the line is torn
	ended  bool            // the end of the file was reached; lines that are appended later need a Reset
}

// NewLines returns a Lines without a file. Call Reset first.
func NewLines() *Lines { return &Lines{In: bufio.NewReaderSize(nil, MaxLine)} }

// Reset starts to read r, which begins at the given position of its file.
func (l *Lines) Reset(r io.Reader, at Position) {
	l.In.Reset(r)
	*l = Lines{In: l.In, Number: at.Number, Start: at.Offset, End: at.Offset, long: at.Long, trace: at.Trace}
}

// Mark returns where to continue later: after the newest line, or before it if it is torn.
func (l *Lines) Mark() Position {
	if l.Torn {
		return Position{l.Start, l.Number - 1, false, l.trace}
	}
	return Position{l.End, l.Number, l.long, l.trace}
}

// Next returns the next line without its newline. The line is valid until the next call. For a line that is too long, Next returns only ErrTooLong,
// and reading can go on. A last line without a newline comes with ErrTorn. After the last line, the error is io.EOF.
func (l *Lines) Next() ([]byte, error) {
	if l.long {
		if err := l.discard(); err != nil {
			return nil, err
		}
	}
	if l.ended {
		return nil, io.EOF
	}
	l.Start = l.End
	line, err := l.In.ReadSlice('\n')
	l.End += int64(len(line))
	if len(line) > 0 {
		l.Number++
	}
	switch {
	case err == nil:
		l.trace.Add(line)
		return bytes.TrimSuffix(line[:len(line)-1], []byte{'\r'}), nil
	case errors.Is(err, bufio.ErrBufferFull):
		l.trace.Add(line)
		l.long = true
		return nil, ErrTooLong
	case errors.Is(err, io.EOF) && len(line) > 0:
		l.ended, l.Torn = true, true
		return line, ErrTorn
	case errors.Is(err, io.EOF):
		l.ended = true
	}
	return nil, err
}

// discard skips the rest of a line that is too long. The error is io.EOF if the file ends first.
func (l *Lines) discard() error {
	for {
		rest, err := l.In.ReadSlice('\n')
		l.End += int64(len(rest))
		l.trace.Add(rest)
		switch {
		case err == nil:
			l.long = false
			return nil
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case errors.Is(err, io.EOF):
			l.ended = true
		}
		return err
	}
}

// Clip shortens a value for the text of an error.
func Clip(b []byte) []byte { return b[:min(len(b), 64)] }

// NewLineError adds the file and the line to an error, which may be a *FieldError.
func NewLineError(err error, file string, line int, kept bool) *LineError {
	if f, ok := errors.AsType[*FieldError](err); ok {
		return &LineError{File: file, Line: line, Field: f.Field, Kept: kept, Err: f.Err}
	}
	return &LineError{File: file, Line: line, Kept: kept, Err: err}
}
