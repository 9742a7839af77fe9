package jsonlines

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/leasehold/leasehold/feed/text"
)

// MaxLine is the maximum length of a line, in octets. A longer line is refused, and its rest is skipped.
const MaxLine = 1 << 20

// errLong is the error for a line that is longer than MaxLine.
var errLong = fmt.Errorf("%w: longer than %d octets", ErrLine, MaxLine)

// errDocument is the error for an input that is a JSON array, or has an object on several lines.
var errDocument = errors.New("it is a list, or has an object on several lines: put each object on one line (`jq -c` does it; for a list, `jq -c '.[]'`)")

// errCompressed is the error for an input that is compressed by gzip.
var errCompressed = errors.New("it is compressed by gzip: pipe it from zcat")

// isCompressed reports whether the first line of an input shows that it is compressed by gzip.
func isCompressed(line []byte) bool { return bytes.HasPrefix(line, []byte("\x1f\x8b")) }

// isDocument reports whether the first line of an input starts an array, or an object on several lines.
func isDocument(line []byte) bool { return line[0] == '[' || string(line) == "{" }

// lines splits an input into lines.
type lines struct {
	in     *bufio.Reader
	number int
	given  int // lines that were neither empty nor comments
	octets []byte
}

// isFirst reports whether next has returned exactly one line so far.
func (l *lines) isFirst() bool { return l.given == 1 }

func newLines(in io.Reader) *lines { return &lines{in: bufio.NewReaderSize(text.NewReader(in), 1<<16)} }

// next returns the next line that is neither empty nor a comment (#). The result is valid until the next call. If the line is too long, long
// is true and octets is empty. The error is io.EOF after the last line, or the error of the input.
func (l *lines) next() (octets []byte, long bool, err error) {
	for {
		octets, long, err = l.read()
		line := bytes.TrimSpace(bytes.TrimPrefix(octets, []byte(text.Mark)))
		if long || len(line) > 0 && line[0] != '#' {
			l.given++
			return line, long, nil // the next call returns the error again
		}
		if err != nil {
			return nil, false, err
		}
	}
}

// read returns the next line, even an empty one. Text without a newline counts as a line before io.EOF, but not before another error.
func (l *lines) read() (octets []byte, long bool, err error) {
	l.octets = l.octets[:0]
	for read := 0; ; {
		piece, err := l.in.ReadSlice('\n')
		if read == 0 && len(piece) > 0 {
			if l.number++; l.number == 1 {
				if err := text.CheckBeginning(piece); err != nil {
					return nil, false, err
				}
			}
		}
		read += len(piece)
		if long = long || len(l.octets)+len(piece) > MaxLine; !long {
			l.octets = append(l.octets, piece...)
		}
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err != nil && !errors.Is(err, io.EOF):
			return nil, false, err
		}
		if long {
			return nil, true, err
		}
		return l.octets, false, err
	}
}
