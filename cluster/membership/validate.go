package membership

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"
)

// The types of memberlist's messages that are validated. The type is the first octet of a message.
const (
	pingMessage       = 0
	ackMessage        = 2
	pushPullMessage   = 6
	compoundMessage   = 7
	userMessage       = 8
	compressedMessage = 9
	nackMessage       = 11
	checksumHeader    = 12
	errorMessage      = 13
	labelHeader       = 244
)

const (
	checksumSize = 5       // octets of a checksum's header
	versions     = 6       // number of protocol version fields that a node must send
	maxStream    = 1 << 20 // size limit of a stream's message, in octets: about 1,500 nodes with full metadata
)

// errCompressed rejects a compressed message. Nodes never send one (see listConfig), and it could expand to nothing or exhaust
// the memory.
var errCompressed = errors.New("it is compressed")

var errCut = errors.New("it is cut short or too long")

// Copies of memberlist's message types. The fields and their order must match memberlist's, because they define the encoding.
type (
	pushPullHeader struct {
		Nodes        int
		UserStateLen int
		Join         bool
	}
	pushNodeState struct {
		Name        string
		Addr        []byte
		Port        uint16
		Meta        []byte
		Incarnation uint32
		State       memberlist.NodeStateType
		Vsn         []uint8
	}
	userMsgHeader struct {
		UserMsgLen int
	}
)

// checkPacket returns an error if a packet is unsafe for memberlist to read. The unchecked parts cannot use more memory than the
// packet's size. memberlist itself rejects an alive message that lacks version fields, because Config.Alive is set.
func checkPacket(b []byte) error {
	b, _, err := memberlist.RemoveLabelHeaderFromPacket(b)
	if err != nil {
		return err
	}
	if len(b) >= checksumSize && b[0] == checksumHeader {
		b = b[checksumSize:]
	}
	return checkMessage(b)
}

func checkMessage(b []byte) error {
	switch {
	case len(b) == 0:
		return errCut
	case b[0] == compressedMessage:
		return errCompressed
	case b[0] < pushPullMessage || b[0] == nackMessage:
		r := bytes.NewReader(b[1:])
		if err := checkPlain(r); err != nil || r.Len() == 0 {
			return cut(err)
		}
		return errCut // trailing data: a packet encrypted with an unknown key may start like a message
	case b[0] != compoundMessage:
		return nil
	case len(b) < 2 || len(b) < 2+2*int(b[1]):
		return errCut
	}
	lengths, parts := b[2:2+2*int(b[1])], b[2+2*int(b[1]):]
	for ; len(lengths) > 0; lengths = lengths[2:] {
		n := int(binary.BigEndian.Uint16(lengths))
		if n > len(parts) {
			return errCut
		}
		if err := checkMessage(parts[:n]); err != nil {
			return err
		}
		parts = parts[n:]
	}
	return nil
}

// checkStream reads enough of a stream's message to validate it, and returns a reader of the whole message.
func checkStream(stream io.Reader) (io.Reader, error) {
	var begin bytes.Buffer
	stream = io.LimitReader(stream, maxStream)
	r := bufio.NewReader(io.TeeReader(stream, &begin))
	kind, err := r.ReadByte()
	if err == nil && kind == labelHeader {
		size, _ := r.ReadByte() // the last ReadByte below reports a short stream
		_, _ = r.Discard(int(size))
		kind, err = r.ReadByte()
	}
	switch {
	case err != nil:
	case kind == compressedMessage:
		err = errCompressed
	case kind == pingMessage, kind == ackMessage, kind == errorMessage:
		err = checkPlain(r)
	case kind == pushPullMessage:
		err = checkPushPull(r)
	case kind == userMessage:
		var h userMsgHeader
		if err = decode(r, &h); err == nil {
			err = skip(r, h.UserMsgLen)
		}
	}
	if err != nil {
		return nil, cut(err)
	}
	return io.MultiReader(&begin, stream), nil
}

// cut converts an early end of input to errCut.
func cut(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errCut
	}
	return err
}

// decode checks one value with checkPlain, and then decodes it as memberlist does.
func decode(r io.Reader, into any) error {
	var b bytes.Buffer
	if err := checkPlain(io.TeeReader(r, &b)); err != nil {
		return err
	}
	return codec.NewDecoder(&b, &codec.MsgpackHandle{}).Decode(into)
}

func checkPushPull(r io.Reader) error {
	var h pushPullHeader
	if err := decode(r, &h); err != nil {
		return err
	}
	for range h.Nodes {
		var n pushNodeState
		if err := decode(r, &n); err != nil {
			return err
		}
		if len(n.Vsn) < versions {
			return fmt.Errorf("node %q names %d versions of the protocol, want %d", n.Name, len(n.Vsn), versions)
		}
	}
	return skip(r, h.UserStateLen)
}

// skip discards n octets. n comes from the message, so skip checks its range.
func skip(r io.Reader, n int) error {
	if n < 0 || n > maxStream {
		return fmt.Errorf("it says that %d octets follow, want 0 to %d", n, maxStream)
	}
	_, err := io.CopyN(io.Discard, r, int64(n))
	return err
}
