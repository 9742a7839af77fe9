package transport

import (
	"errors"
	"fmt"
	"io"
)

// ErrPreamble means that the first message of a connection (the preamble) is malformed, or names another cluster or server. The
// connection's error wraps ErrPreamble.
var ErrPreamble = errors.New("bad preamble")

// The magic is the first octets of a connection, and identifies its purpose.
const (
	magicRaft  = "LHRAFT\x00\x01"
	magicIndex = "LHRAFT\x00\x02" // read indexes
	magicProbe = "LHRAFT\x00\x03"

	maxName = 255
)

// appendPreamble appends what the dialling side sends first:
//
//	magic         8 octets: "LHRAFT", 0, and 1 for Raft, 2 for read indexes or 3 for probes
//	length        1 octet
//	cluster name  that many octets
//	length        1 octet
//	server id     that many octets: whom the caller wants to talk to
func appendPreamble(dst []byte, magic, cluster, id string) []byte {
	return appendName(appendName(append(dst, magic...), cluster), id)
}

func appendName(dst []byte, name string) []byte {
	return append(append(dst, byte(len(name))), name...)
}

// readPreamble reads and checks the preamble of a connection, without reading beyond it. It returns the magic.
func readPreamble(r io.Reader, cluster, id string) (magic string, err error) {
	var head [len(magicRaft)]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return "", fmt.Errorf("%w: %w", ErrPreamble, err)
	}
	if magic = string(head[:]); magic != magicRaft && magic != magicIndex && magic != magicProbe {
		return "", fmt.Errorf("%w: %q", ErrPreamble, head)
	}
	if got, err := readName(r); err != nil {
		return "", fmt.Errorf("%w: cluster name: %w", ErrPreamble, err)
	} else if got != cluster {
		return "", fmt.Errorf("%w: the peer belongs to cluster %q, not %q", ErrPreamble, got, cluster)
	}
	if got, err := readName(r); err != nil {
		return "", fmt.Errorf("%w: server id: %w", ErrPreamble, err)
	} else if got != id {
		return "", fmt.Errorf("%w: the peer expects server %q here, but this is %q", ErrPreamble, got, id)
	}
	return magic, nil
}

func readName(r io.Reader) (string, error) {
	var buf [1 + maxName]byte
	if _, err := io.ReadFull(r, buf[:1]); err != nil {
		return "", err
	}
	name := buf[1:][:buf[0]]
	if _, err := io.ReadFull(r, name); err != nil {
		return "", err
	}
	return string(name), nil
}
