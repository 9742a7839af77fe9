package fsm

import (
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"
)

// flagPacked says that the payload of a log entry is compressed: a block of S2 (an extension of Snappy), which begins with the uncompressed length, a
// varint.
const flagPacked = 2

// AppendPacked compresses the payload of a log entry, and appends the compressed entry to dst. The input is an entry that another Append
// function has built. A batch of leases shrinks to about 40 % of its size, because relays, clients and times repeat. This saves network
// traffic and disk space on every node. If compression would not make the entry shorter, the entry is copied unchanged.
func AppendPacked(dst, entry []byte) []byte {
	from := len(dst)
	dst = append(dst, entry[:entryHeader]...)
	payload := entry[entryHeader:]
	dst = slices.Grow(dst, s2.MaxEncodedLen(len(payload)))
	//lint:ignore SA1019 stored logs and older nodes have S2, and its successor is another format
	packed := s2.Encode(dst[len(dst):cap(dst)], payload)
	if len(packed) >= len(payload) {
		return append(dst, payload...)
	}
	dst[from+offFlags] |= flagPacked
	return append(dst, packed...) // packed is already at this position in dst
}

// unpack decompresses the payload of a log entry into room, or into new memory if that is too small. The error wraps ErrCorrupt.
func unpack(room, packed []byte) ([]byte, error) {
	switch n, err := s2.DecodedLen(packed); {
	case err != nil:
		return nil, fmt.Errorf("%w: packed payload: %w", ErrCorrupt, err)
	case n > MaxEntry-entryHeader:
		return nil, fmt.Errorf("%w: packed payload of %d octets, more than %d", ErrCorrupt, n, MaxEntry-entryHeader)
	}
	payload, err := s2.Decode(room, packed)
	if err != nil {
		return nil, fmt.Errorf("%w: packed payload: %w", ErrCorrupt, err)
	}
	return payload, nil
}
