package raftlog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(make([]byte, 0, 8), index) }

// trailer is what this package adds to a stored entry, at the end of its Extensions, all big endian:
//
//	extent  24 octets: of the log after the transaction that stored the entry
//	conf     4 octets: the checksum of bucket conf at that time
//	mark     4 octets, as in a seal
//	sum      4 octets: CRC-32C of the entry's index, term, type, time and data, and of its Extensions before the mark
type trailer struct {
	extent extent
	conf   uint32
}

const trailerSize = extentSize + 4 + sealSize

// entrySum is the checksum of an entry with these Extensions.
func entrySum(l *raft.Log, extensions []byte) uint32 {
	var room [6 * 8]byte
	head := room[:0]
	for _, n := range [...]uint64{l.Index, l.Term, uint64(l.Type), uint64(l.AppendedAt.Unix()), uint64(l.AppendedAt.Nanosecond()), uint64(len(l.Data))} {
		head = binary.BigEndian.AppendUint64(head, n)
	}
	return crc32.Update(sum(head, l.Data), castagnoli, extensions)
}

// addTo returns a copy of an entry with the trailer. The copy shares the entry's data.
func (t trailer) addTo(l raft.Log) *raft.Log {
	b := slices.Grow(slices.Clip(l.Extensions), trailerSize)
	b = binary.BigEndian.AppendUint32(t.extent.append(b), t.conf)
	l.Extensions = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, sealMark), entrySum(&l, b))
	return &l
}

// cutTrailer verifies an entry by its trailer, and removes the trailer. found is false if it has none.
func cutTrailer(l *raft.Log) (t trailer, found bool, err error) {
	n := len(l.Extensions) - trailerSize
	if n < 0 {
		return t, false, nil
	}
	body, found, err := cutChecksum(l.Extensions, func(body []byte) uint32 { return entrySum(l, body) })
	if !found {
		return t, false, err
	}
	t.conf = binary.BigEndian.Uint32(body[n+extentSize:])
	t.extent, err = parseExtent(body[n : n+extentSize])
	l.Extensions = body[:n:n]
	if n == 0 {
		l.Extensions = nil
	}
	return t, true, err
}

// decodeStored decodes the octets that are stored at an index, more strictly than raft-boltdb. sealed says that they end with a seal, as
// those that the releases 0.1.0 to 0.3.0 wrote.
func decodeStored(index uint64, value []byte) (l raft.Log, sealed bool, err error) {
	body, err := openSeal(indexKey(index), value)
	if err != nil {
		return l, false, err
	}
	handle := &codec.MsgpackHandle{}
	handle.ErrorIfNoField = true // else an entry whose key "Extensions" is damaged would pass for one without a trailer
	dec := codec.NewDecoder(bytes.NewReader(body), handle)
	if err := dec.Decode(&l); err != nil {
		return l, false, fmt.Errorf("decode: %w", err)
	}
	if n := dec.NumBytesRead(); n != len(body) {
		return l, false, fmt.Errorf("%d octets follow the entry", len(body)-n)
	}
	return l, len(body) < len(value), nil
}
