package dhcpv4

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
)

// MaxFrame is the most octets of a frame over TCP: a length of two octets, and the message (RFC 6926 6.1).
const MaxFrame = 2 + 65535

// OpenFrame appends the length of a frame whose message the caller appends next. CloseFrame, given mark, sets it.
func OpenFrame(dst []byte) (out []byte, mark int) { return append(dst, 0, 0), len(dst) + 2 }

// CloseFrame sets the length of the frame that OpenFrame began. Its message must have at most 65,535 octets.
func CloseFrame(dst []byte, mark int) []byte {
	binary.BigEndian.PutUint16(dst[mark-2:], uint16(len(dst)-mark))
	return dst
}

// ReadFrame returns the message of the next frame. It is valid until r is used again, whose buffer must have MaxFrame octets. The error is
// io.EOF between frames, io.ErrUnexpectedEOF inside one, or that of r.
func ReadFrame(r *bufio.Reader) ([]byte, error) {
	b, err := r.Peek(2)
	if err == nil {
		b, err = r.Peek(2 + int(binary.BigEndian.Uint16(b)))
	}
	switch {
	case errors.Is(err, io.EOF) && len(b) > 0:
		return nil, io.ErrUnexpectedEOF
	case err != nil:
		return nil, err
	}
	_, err = r.Discard(len(b))
	return b[2:], err
}
