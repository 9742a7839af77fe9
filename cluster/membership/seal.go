package membership

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
)

// Encrypted gossip uses memberlist's format: a version, a random nonce, and the AES-GCM ciphertext. On a stream, a header with
// the message type and the length comes first, and is authenticated with the message.
const (
	sealedMessage = 10          // the message type
	sealVersion   = 1           // the format version without padding
	sealOverhead  = 1 + 12 + 16 // octets: version, nonce, tag
	sealedHeader  = 1 + 4       // octets on a stream: kind, length
)

var (
	errClear = errors.New("it is in clear text, and this node takes only sealed gossip; give the sender the key file of the cluster")
	errKey   = errors.New("it is sealed with a key that this node does not have, or for another cluster; compare the key files of both nodes")
)

// labelSize returns the length in octets of the label header at the start of a message; 0 if there is none.
func labelSize(b []byte) int {
	if len(b) < 2 || b[0] != labelHeader {
		return 0
	}
	return min(2+int(b[1]), len(b))
}

// seal encrypts a message and appends it to dst. also is the additional authenticated data.
func (r *ring) seal(dst, message, also []byte) []byte {
	return r.keys[0].Seal(append(dst, sealVersion), nil, message, also)
}

// open decrypts a message with the first key that fits, and appends it to dst.
func (r *ring) open(dst, sealed, also []byte) ([]byte, error) {
	if looksSealed(sealed) {
		for _, key := range r.keys {
			if b, err := key.Open(dst, nil, sealed[1:], also); err == nil {
				return b, nil
			}
		}
	}
	return nil, errKey
}

// looksSealed reports whether a message may be encrypted. An indirect ping in clear text starts with the same octet.
func looksSealed(b []byte) bool { return len(b) >= sealOverhead && b[0] == sealVersion }

// sealPacket encrypts a packet, except for its label header.
func (r *ring) sealPacket(b []byte) []byte {
	n := labelSize(b)
	return r.seal(append(make([]byte, 0, len(b)+sealOverhead), b[:n]...), b[n:], []byte(r.label))
}

// readPacket decrypts and validates a packet. sealed reports whether the packet was encrypted.
func (r *ring) readPacket(b []byte) (plain []byte, sealed bool, err error) {
	n := labelSize(b)
	if len(r.keys) > 0 {
		plain, err = r.open(append(make([]byte, 0, len(b)), b[:n]...), b[n:], []byte(r.label))
		if err == nil {
			return plain, true, checkPacket(plain)
		}
	}
	switch err = checkPacket(b); {
	case err != nil && looksSealed(b[n:]):
		err = errKey
	case err == nil && !r.takeClear:
		err = errClear
	}
	return b, false, err
}

// sealStream encrypts a message for a stream, and adds the header.
func (r *ring) sealStream(b []byte) []byte {
	out := append(make([]byte, 0, sealedHeader+len(b)+sealOverhead), sealedMessage)
	out = binary.BigEndian.AppendUint32(out, uint32(len(b)+sealOverhead))
	return r.seal(out, b, append(bytes.Clone(out), r.label...))
}

// readStream decrypts and validates the message on a stream. sealed reports whether the message was encrypted.
func (r *ring) readStream(stream io.Reader) (message io.Reader, sealed bool, err error) {
	b := bufio.NewReader(stream)
	begin, err := b.Peek(1)
	if err == nil && begin[0] == labelHeader {
		if begin, err = b.Peek(2); err == nil {
			begin, err = b.Peek(2 + int(begin[1]) + 1)
		}
	}
	switch {
	case err != nil:
		return nil, false, cut(err)
	case begin[len(begin)-1] == sealedMessage:
		label := bytes.Clone(begin[:len(begin)-1])
		_, _ = b.Discard(len(label)) // cannot fail: Peek has buffered the label
		plain, err := r.openStream(b)
		if err != nil {
			return nil, true, err
		}
		message, err = checkStream(io.MultiReader(bytes.NewReader(label), bytes.NewReader(plain)))
		return message, true, err
	case !r.takeClear:
		return nil, false, errClear
	}
	message, err = checkStream(b)
	return message, false, err
}

// openStream reads and decrypts the message that follows the label header.
func (r *ring) openStream(b io.Reader) ([]byte, error) {
	var header [sealedHeader]byte
	if _, err := io.ReadFull(b, header[:]); err != nil {
		return nil, cut(err)
	}
	size := int64(binary.BigEndian.Uint32(header[1:]))
	if size > maxStream+sealOverhead {
		return nil, errCut
	}
	sealed, err := io.ReadAll(io.LimitReader(b, size)) // do not allocate by the untrusted size
	if err == nil && int64(len(sealed)) < size {
		err = errCut
	}
	if err != nil {
		return nil, err
	}
	return r.open(nil, sealed, append(header[:], r.label...))
}
