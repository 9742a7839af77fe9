package iscdhcp

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"regexp"
)

// maxRecord is the maximum size of a record, in octets. It limits memory use. dhcpd's largest records have a few KiB.
const maxRecord = 1 << 20

// place is a position in the lease file.
type place struct {
	offset int64
	line   int // from 1
}

// record is a top-level statement of the lease file, up to its ";" or "}".
type record struct {
	text  []byte // owned by the splitter; valid until the next line is read
	start place
	err   error // ErrTorn or ErrLong if the record is unusable
}

// blockStart matches the line that begins a block of leases, as dhcpd writes it. No other line ends like this. So a match always starts a new
// record, and an unfinished record before it is torn.
var blockStart = regexp.MustCompile(`(?:ia-(?:na|ta|pd) (?:"(?:[^"\\\n]|\\[^\n])*"|[0-9a-fA-F:]+)|lease [0-9.]+) \{\s*$`)

// splitter splits a lease file into records. It does not return an incomplete last record. The next read starts again at the beginning of that record.
type splitter struct {
	in      *bufio.Reader
	next    place // the position of the next line
	pending []byte
	start   place // the position at which the text in pending begins
	long    bool  // whether the pending record is longer than maxRecord; its text is then not kept
	depth   int   // number of open braces
	state   byte  // 0, or the current context: '"' in a string, '\\' in an escape, '#' in a comment
	ready   []record
	rest    []byte // a last line without a newline
}

func newSplitter() *splitter { return &splitter{in: bufio.NewReaderSize(nil, 64<<10)} }

// reset restarts the splitter at a position of the lease file. r reads from that position.
func (s *splitter) reset(r io.Reader, at place) {
	s.in.Reset(r)
	*s = splitter{in: s.in, next: at, pending: s.pending[:0]}
}

// resume returns the position at which the next read must start.
func (s *splitter) resume() place {
	if len(s.pending) > 0 || s.long {
		return s.start
	}
	return s.next
}

// record returns the next complete record. The error is io.EOF if there is none, or the error of the reader.
func (s *splitter) record() (record, error) {
	for len(s.ready) == 0 {
		if err := s.readLine(); err != nil {
			return record{}, err
		}
	}
	r := s.ready[0]
	s.ready = s.ready[1:]
	return r, nil
}

// leftover returns the next record that remains at the end of a file to which nothing will be appended. The record may be torn.
func (s *splitter) leftover() (record, bool) {
	if len(s.rest) > 0 {
		s.scanLine(s.rest, s.next)
		s.rest = nil
	}
	if len(s.ready) > 0 { // the last record lacked only its line's end
		r := s.ready[0]
		s.ready = s.ready[1:]
		return r, true
	}
	if len(s.pending) == 0 && !s.long {
		return record{}, false
	}
	s.breakOff()
	r := s.ready[0]
	s.ready = nil
	return r, true
}

// readLine reads and scans the next line.
func (s *splitter) readLine() error {
	line, err := s.in.ReadSlice('\n')
	switch {
	case errors.Is(err, io.EOF) && s.depth == 1 && string(bytes.TrimSpace(line)) == "}":
		s.scanLine(line, s.next) // the record is complete: an editor has saved the last line without a line end
		s.next.offset += int64(len(line))
		return nil
	case errors.Is(err, io.EOF):
		s.rest = line
		return io.EOF
	case err != nil && !errors.Is(err, bufio.ErrBufferFull):
		return err
	}
	s.scanLine(line, s.next)
	s.next.offset += int64(len(line))
	if err == nil {
		s.next.line++
	}
	return nil
}

// scanLine scans a line that starts at the position at. If a block begins in the line, an unfinished record before it is torn.
func (s *splitter) scanLine(line []byte, at place) {
	if loc := s.blockStartIndex(line); loc >= 0 {
		s.scan(line[:loc], at)
		if len(s.pending) > 0 || s.long {
			s.breakOff()
		}
		s.depth, s.state = 0, 0
		line, at.offset = line[loc:], at.offset+int64(loc)
	}
	s.scan(line, at)
}

// blockStartIndex returns the index in line at which a block of leases begins, or -1.
func (s *splitter) blockStartIndex(line []byte) int {
	if !bytes.Contains(line, []byte("ia-")) && !bytes.Contains(line, []byte("lease ")) || bytes.HasPrefix(bytes.TrimLeft(line, " \t"), []byte{'#'}) {
		return -1
	}
	if loc := blockStart.FindIndex(line); loc != nil {
		return loc[0]
	}
	return -1
}

// scan appends text to the pending record, and emits each record that ends in the text.
func (s *splitter) scan(line []byte, at place) {
	from := 0 // index in line at which the pending text begins
	for i, c := range line {
		idle := len(s.pending) == 0 && !s.long && from == i
		if s.state == 0 && idle && (c == ' ' || c == '\t' || c == '\r' || c == '\n') {
			from = i + 1
			continue
		}
		if idle {
			s.start = place{at.offset + int64(i), at.line}
		}
		if s.step(c) {
			s.keep(line[from : i+1])
			s.complete()
			from = i + 1
		} else if c == '\n' && s.depth == 0 && s.onlyComment(line[from:i]) {
			from = i + 1
		}
	}
	s.keep(line[from:])
}

// onlyComment reports whether no record is pending and the rest of the line is a comment.
func (s *splitter) onlyComment(rest []byte) bool {
	return len(s.pending) == 0 && !s.long && len(rest) > 0 && rest[0] == '#'
}

// step advances the scanner by one octet, and reports whether that octet ends a record.
func (s *splitter) step(c byte) bool {
	switch {
	case s.state == '\\' && c != '\n':
		s.state = '"'
	case c == '\n': // a newline ends comments and strings
		s.state = 0
	case s.state == '"' && c == '\\', s.state == '"' && c == '"', s.state == 0 && (c == '"' || c == '#'):
		switch {
		case c == '"' && s.state == '"':
			s.state = 0
		default:
			s.state = c
		}
	case s.state != 0:
	case c == '{':
		s.depth++
	case c == '}':
		s.depth = max(s.depth-1, 0)
		return s.depth == 0
	case c == ';':
		return s.depth == 0
	}
	return false
}

// keep appends text to the pending record, unless the record becomes too long.
func (s *splitter) keep(text []byte) {
	if s.long || len(s.pending)+len(text) > maxRecord {
		s.long, s.pending = s.long || len(text) > 0, s.pending[:0]
		return
	}
	s.pending = append(s.pending, text...)
}

func (s *splitter) complete() { s.emit(nil) }
func (s *splitter) breakOff() { s.emit(ErrTorn) }

func (s *splitter) emit(err error) {
	if s.long {
		err = ErrLong
	}
	s.ready = append(s.ready, record{bytes.Clone(s.pending), s.start, err})
	s.pending, s.long = s.pending[:0], false
}
