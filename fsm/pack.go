package fsm

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// These flags say that the payload of a log entry is compressed.
const (
	flagS2   = 2 // the payload is a block of S2 (an extension of Snappy). The block begins with the uncompressed length as a varint
	flagZstd = 4 // the payload is a frame of Zstandard (RFC 8878); used from format level 15 on
)

const maxPayload = MaxEntry - entryHeader

// Packer compresses log entries. A batch of leases shrinks to about a fifth, because relays, clients and times repeat. This saves many disk writes, because
// bbolt rewrites the last few entries with each new entry. A Packer is safe for concurrent use. Share one Packer, because each needs some megabytes of
// memory. The zero value is ready to use.
type Packer struct {
	once sync.Once
	zstd *zstd.Encoder
}

// Append compresses the payload of a log entry, and appends the resulting entry to dst. The entry must come from one of this package's Append functions.
// Pass the switches of the cluster's active format level, which select the algorithm. If compression would not make the entry shorter, Append
// copies the entry unchanged.
func (p *Packer) Append(dst, entry []byte, level Switches) []byte {
	from, payload := len(dst), entry[entryHeader:]
	dst = append(dst, entry[:entryHeader]...)
	if level.Zstandard {
		p.once.Do(func() { p.zstd, _ = newZstdWriter(nil, 2) }) // newZstdWriter fails only for invalid options
		dst = p.zstd.EncodeAll(payload, dst)
		dst[from+offFlags] |= flagZstd
	} else {
		dst = slices.Grow(dst, s2.MaxEncodedLen(len(payload)))
		//lint:ignore SA1019 stored logs and older nodes have S2, and its successor is another format
		dst = append(dst, s2.Encode(dst[len(dst):cap(dst)], payload)...)
		dst[from+offFlags] |= flagS2
	}
	if len(dst)-from >= len(entry) {
		return append(dst[:from], entry...)
	}
	return dst
}

// unpacker decompresses log entries. The zero value is ready.
type unpacker struct {
	room []byte // a reused buffer for the decompressed payload of a changes entry
	zstd *zstd.Decoder
}

// unpack decompresses the payload of a log entry, if the flags say that it is compressed. For a changes entry, the result is valid only until the next
// call. The error wraps ErrCorrupt.
func (u *unpacker) unpack(kind Type, flags byte, payload []byte) (_ []byte, err error) {
	var room []byte
	// Only a changes entry may use the shared buffer. For the other types of entry, the state may keep slices of the payload.
	if kind == TypeChanges {
		room = u.room
	}
	switch flags &^ flagIgnorable {
	case 0:
	case flagS2:
		payload, err = decodeS2(room, payload)
	case flagZstd:
		payload, err = u.decodeZstd(room, payload)
	default:
		return nil, fmt.Errorf("%w: flags %x", ErrCorrupt, flags)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: packed payload: %w", ErrCorrupt, err)
	}
	return payload, nil
}

func decodeS2(room, packed []byte) ([]byte, error) {
	if n, err := s2.DecodedLen(packed); err != nil || n > maxPayload {
		return nil, cmp.Or(err, fmt.Errorf("%d octets, more than %d", n, maxPayload))
	}
	return s2.Decode(room, packed)
}

func (u *unpacker) decodeZstd(room, packed []byte) (_ []byte, err error) {
	if len(packed) == 0 { // the library would accept this as an empty payload
		return nil, io.ErrUnexpectedEOF
	}
	if u.zstd == nil {
		if u.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxPayload)); err != nil {
			return nil, err
		}
	}
	return u.zstd.DecodeAll(packed, room[:0])
}
