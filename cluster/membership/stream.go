package membership

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
)

// stream is a gossip connection whose incoming message is decrypted and validated before memberlist reads it.
type stream struct {
	net.Conn
	gossip  *Gossip
	message io.Reader // the validated message; nil until the peer has sent one
	err     error     // why the message was rejected or could not be read
}

// Read reads from the validated message. Its error wraps errDropped if the message was rejected.
func (s *stream) Read(b []byte) (int, error) {
	if s.message == nil && s.err == nil {
		first := make([]byte, 1)
		if _, err := io.ReadFull(s.Conn, first); err != nil {
			return 0, err
		}
		rest := &path{Reader: s.Conn}
		r := s.gossip.ring.Load()
		var sealed bool
		s.message, sealed, s.err = r.readStream(io.MultiReader(bytes.NewReader(first), rest))
		switch {
		case s.err == nil && sealed:
		case s.err == nil:
			s.gossip.took(s.RemoteAddr(), r)
		case rest.err != nil:
			s.err = rest.err
		default:
			s.gossip.drop(s.RemoteAddr(), s.err)
			s.err = fmt.Errorf("%w: %w", errDropped, s.err)
		}
	}
	if s.err != nil {
		return 0, s.err
	}
	return s.message.Read(b)
}

// Write sends a label header or a whole message, which it encrypts if configured. memberlist never writes a part of a message.
func (s *stream) Write(b []byte) (int, error) {
	r := s.gossip.ring.Load()
	if !r.seals || labelSize(b) > 0 {
		return s.Conn.Write(b)
	}
	if _, err := s.Conn.Write(r.sealStream(b)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// path is a reader that remembers its error, so that a broken connection is not counted as a malformed message.
type path struct {
	io.Reader
	err error // never io.EOF
}

// Read reads from the gossip stream.
func (p *path) Read(b []byte) (int, error) {
	n, err := p.Reader.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		p.err = err
	}
	return n, err
}
