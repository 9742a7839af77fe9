package dhcpv6

import (
	"encoding/binary"
	"errors"
)

// MaxFrame is the maximum length of a message over TCP, in octets, without its length prefix.
const MaxFrame = 65535

// frameHeaderOctets is the length field in front of each message over TCP (RFC 5460 5.1).
const frameHeaderOctets = 2

// ErrShortFrame is returned for a TCP frame that is too short for a DHCPv6 message header. After such a frame, the rest of the stream may
// be invalid too.
var ErrShortFrame = errors.New("frame shorter than 4 octets")

// AppendFrame appends a DHCPv6 message as a frame (RFC 5460 5.1): its length in two octets, then the message. If the message exceeds
// MaxFrame, AppendFrame returns ErrTooLong and does not change dst.
func AppendFrame(dst []byte, m Message) ([]byte, error) {
	n := m.Length()
	if n > MaxFrame {
		return dst, ErrTooLong
	}
	return m.AppendBinary(append(dst, byte(n>>8), byte(n)))
}

// OpenFrame begins a frame: it appends a placeholder for the length prefix to dst. The result mark is the offset at which the message will
// begin. The caller then appends the DHCPv6 message, and calls CloseFrame with mark to fill in the length.
func OpenFrame(dst []byte) (out []byte, mark int) {
	return append(dst, 0, 0), len(dst) + frameHeaderOctets
}

// CloseFrame sets the length of the frame that OpenFrame began. It returns ErrTooLong if the message exceeds MaxFrame, and ErrShortFrame if
// the message is shorter than a message header. In both cases it removes the frame from dst.
func CloseFrame(dst []byte, mark int) ([]byte, error) {
	n := len(dst) - mark
	if n > MaxFrame {
		return dst[:mark-frameHeaderOctets], ErrTooLong
	}
	if n < messageHeaderOctets {
		return dst[:mark-frameHeaderOctets], ErrShortFrame
	}
	dst[mark-2], dst[mark-1] = byte(n>>8), byte(n)
	return dst, nil
}

// NextFrame returns the DHCPv6 message in the first frame of b, which holds data from a TCP stream. n is the number of octets consumed,
// including the length prefix, or 0 if the frame is not complete yet. The only possible error is ErrShortFrame.
func NextFrame(b []byte) (frame []byte, n int, err error) {
	if len(b) < frameHeaderOctets {
		return nil, 0, nil
	}
	size := int(binary.BigEndian.Uint16(b))
	if size < messageHeaderOctets {
		return nil, 0, ErrShortFrame
	}
	n = frameHeaderOctets + size
	if len(b) < n {
		return nil, 0, nil
	}
	return b[frameHeaderOctets:n:n], n, nil
}
