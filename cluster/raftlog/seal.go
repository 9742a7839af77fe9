package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/bits"
)

// A seal stands after a value:
//
//	mark  4 octets, none of which is ASCII
//	sum   4 octets, big endian: CRC-32C of the key and of the value before the mark
const (
	sealSize = 8
	sealMark = 0xd5c3b1e7
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errSum says that a value is not what was written.
var errSum = errors.New("wrong checksum")

func sum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}

// appendSeal appends the checksum, the seal, of a value that is stored under a key of raft.db.
func appendSeal(value, key []byte) []byte {
	s := sum(key, value)
	value = binary.BigEndian.AppendUint32(value, sealMark)
	return binary.BigEndian.AppendUint32(value, s)
}

// openSeal takes the seal off a value of raft.db and verifies it. A value without one is from before there were seals, and
// is returned whole: but not if the mark is there with a few bits wrong, which no term, address or entry ends with.
func openSeal(key, sealed []byte) (value []byte, err error) {
	value, _, err = cutChecksum(sealed, func(value []byte) uint32 { return sum(key, value) })
	return value, err
}

// cutChecksum takes the mark and the checksum off the end of b, and verifies what is before them. Without a mark it returns all of b.
func cutChecksum(b []byte, checksum func([]byte) uint32) (body []byte, found bool, err error) {
	n := len(b) - sealSize
	if n < 0 {
		return b, false, nil
	}
	switch wrong := bits.OnesCount32(binary.BigEndian.Uint32(b[n:]) ^ sealMark); {
	case wrong == 0 && binary.BigEndian.Uint32(b[n+4:]) == checksum(b[:n]):
		return b[:n], true, nil
	case wrong < 4:
		return nil, false, fmt.Errorf("%w: value of %d octets", errSum, len(b))
	}
	return b, false, nil
}

// values are those of bucket conf, without their seals.
type values map[string][]byte

// sum is a checksum of all values.
func (v values) sum() (all uint32) {
	for key, value := range v {
		all += sum([]byte(key), value)
	}
	return all
}
