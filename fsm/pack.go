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
	flagS2   = 2 // a block of S2 (an extension of Snappy), which begins with the uncompressed length, a varint
	flagZstd = 4 // a frame of Zstandard (RFC 8878), from format level 15 on
)

const maxPayload = MaxEntry - entryHeader

// Packer compresses log entries. A batch of leases shrinks to about a fifth, because relays, clients and times repeat. That saves disk writes
// several times over, because bbolt writes the last entries again with each new entry. A Packer is safe for concurrent use, and should be shared,
// because it takes some megabytes. The zero value is ready.
type Packer struct {
	once sync.Once
	zstd *zstd.Encoder
}

// Append compresses the payload of an entry that another Append function has built, and appends the entry to dst. level has the switches of
// the cluster's format level. If compression would not make the entry shorter, it is copied unchanged.
func (p *Packer) Append(dst, entry []byte, level Switches) []byte {
	from, payload := len(dst), entry[entryHeader:]
	dst = append(dst, entry[:entryHeader]...)
	if level.Zstandard {
		p.once.Do(func() { p.zstd, _ = newZstdWriter(nil, 2) }) // it fails only for invalid options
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
	room []byte // for the payload of changes
	zstd *zstd.Decoder
}

// unpack returns the payload of an entry with these flags. The payload of a changes entry is valid until the next call. The error wraps ErrCorrupt.
func (u *unpacker) unpack(kind Type, flags byte, payload []byte) (_ []byte, err error) {
	var room []byte
	if kind == TypeChanges { // the state may keep slices of the other types of entry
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
