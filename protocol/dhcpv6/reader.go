package dhcpv6

import (
	"errors"
	"fmt"
	"io"
)

const (
	firstBuffer   = 4 << 10                      // initial buffer size if the caller passes no buffer
	maxBuffer     = frameHeaderOctets + MaxFrame // maximum size to which the buffer grows
	maxEmptyReads = 100                          // consecutive reads without data or error that are tolerated
)

// Reader reads length-prefixed DHCPv6 messages (frames) from a stream. A frame may be split over any number of reads.
type Reader struct {
	r          io.Reader
	buf        []byte
	start, end int   // the buffered data is buf[start:end]
	err        error // the error of the last read, until Next returns it
}

// NewReader returns a Reader that reads frames from r, with buf as its initial buffer. buf may be short or nil. If a frame does not fit,
// the buffer grows up to 65,537 octets. It grows only as data arrives, never because of a frame's length prefix alone.
func NewReader(r io.Reader, buf []byte) *Reader {
	if len(buf) < frameHeaderOctets+messageHeaderOctets {
		buf = make([]byte, firstBuffer)
	}
	return &Reader{r: r, buf: buf}
}

// Next returns the next DHCPv6 message, without its length prefix. The message is valid until the next call. The error is io.EOF if the
// stream ends between frames, io.ErrUnexpectedEOF if it ends inside a frame, ErrShortFrame, io.ErrNoProgress, or an error from the stream.
// After a temporary error, such as a timeout, Next can be called again without losing data.
func (r *Reader) Next() ([]byte, error) {
	for {
		frame, n, err := NextFrame(r.buf[r.start:r.end])
		if err != nil {
			return nil, err
		}
		if n > 0 {
			r.start += n
			return frame, nil
		}
		if r.err != nil {
			err, r.err = r.ending(), nil
			return nil, err
		}
		r.fill()
	}
}

// Skip discards the frame for which Next returned ErrShortFrame, and returns its contents (at most three octets). Without Skip, Next fails
// on the same frame again. Skip returns nil if the next frame is not too short. It returns the same read errors as Next.
func (r *Reader) Skip() ([]byte, error) {
	for {
		if _, _, err := NextFrame(r.buf[r.start:r.end]); err == nil {
			return nil, nil
		}
		n := frameHeaderOctets + int(r.buf[r.start+1]) // the first octet of the length is 0
		if r.Buffered() >= n {
			short := r.buf[r.start+frameHeaderOctets : r.start+n]
			r.start += n
			return short, nil
		}
		if r.err != nil {
			err := r.ending()
			r.err = nil
			return nil, err
		}
		r.fill()
	}
}

// Buffered returns the number of octets that were read from the stream but not yet returned by Next.
func (r *Reader) Buffered() int { return r.end - r.start }

// fill reads more data from the stream into the buffer, or sets r.err, or both.
func (r *Reader) fill() {
	if r.start > 0 {
		r.end = copy(r.buf, r.buf[r.start:r.end])
		r.start = 0
	}
	if r.end == len(r.buf) { // the buffer is full with an incomplete frame, so it is smaller than maxBuffer
		grown := make([]byte, min(2*len(r.buf), maxBuffer))
		copy(grown, r.buf)
		r.buf = grown
	}
	for range maxEmptyReads {
		n, err := r.r.Read(r.buf[r.end:])
		r.end += n
		r.err = err
		if n > 0 || err != nil {
			return
		}
	}
	r.err = io.ErrNoProgress
}

// ending converts the stream's error for the caller of Next: an EOF inside a frame becomes io.ErrUnexpectedEOF.
func (r *Reader) ending() error {
	switch {
	case !errors.Is(r.err, io.EOF):
		return fmt.Errorf("read frame: %w", r.err)
	case r.Buffered() > 0:
		return io.ErrUnexpectedEOF
	}
	return io.EOF
}
