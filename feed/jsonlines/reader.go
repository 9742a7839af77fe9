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

// errLong is why a line is refused that is too long.
var errLong = fmt.Errorf("%w: longer than %d octets", ErrLine, MaxLine)

// errDocument is why an input is not read that begins like JSON of another form.
var errDocument = errors.New("it is a list, or has an object on several lines: put each object on one line (`jq -c` does it; for a list, `jq -c '.[]'`)")

// errCompressed is why an input is not read that is not text.
var errCompressed = errors.New("it is compressed by gzip: pipe it from zcat")

// isCompressed tells whether an input that begins with this line was not unpacked.
func isCompressed(line []byte) bool { return bytes.HasPrefix(line, []byte("\x1f\x8b")) }

// isDocument tells whether an input that begins with this line is JSON over several lines, and not an object a line.
func isDocument(line []byte) bool { return line[0] == '[' || string(line) == "{" }

// lines cuts an input into lines.
type lines struct {
	in     *bufio.Reader
	number int
	given  int // lines that were neither empty nor comments
	octets []byte
}

// isFirst tells whether the JSON line that was given last is the first that is neither empty nor a comment.
func (l *lines) isFirst() bool { return l.given == 1 }

func newLines(in io.Reader) *lines { return &lines{in: bufio.NewReaderSize(text.NewReader(in), 1<<16)} }

// next is the next line of the JSON input that is neither empty nor a comment (#); it holds until the next call. long is
// true for one that is too long, of which there is nothing. The error is io.EOF behind the last line, or the input's.
func (l *lines) next() (octets []byte, long bool, err error) {
	for {
		octets, long, err = l.read()
		line := bytes.TrimSpace(bytes.TrimPrefix(octets, []byte(text.Mark)))
		if long || len(line) > 0 && line[0] != '#' {
			l.given++
			return line, long, nil // an error comes again with the next call
		}
		if err != nil {
			return nil, false, err
		}
	}
}

// read takes one line of the JSON input, whatever is in it. What comes without a line end before io.EOF is a line; before
// another error it is none.
func (l *lines) read() (octets []byte, long bool, err error) {
	l.octets = l.octets[:0]
	for read := 0; ; {
		piece, err := l.in.ReadSlice('\n')
		if read == 0 && len(piece) > 0 {
			l.number++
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
