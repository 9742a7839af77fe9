package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrNewer means that the file is not damaged, but has a format that only a newer version can read. Open returns an error that wraps
// ErrNewer.
var ErrNewer = errors.New("written by a newer version")

// format is the format of the files that this version writes, and the newest that it reads. Data that older versions may ignore,
// such as more values in bucket "conf", needs no new format.
const format = 1

// formatMark is a format as raft.db has it: in the sequence number of bucket "conf", which bbolt keeps and nothing else uses.
// raft-boltdb cannot set it, so a file that this version makes has 0, which means format 1. A version with a newer format must set it.
// The upper half is the complement of the lower, so that damage is not taken for a newer format.
func formatMark(format uint32) uint64 { return uint64(^format)<<32 | uint64(format) }

// checkFormat refuses a raft.db of a newer format. header is that of bucket "conf".
func checkFormat(header []byte) error {
	if len(header) < bucketHeader {
		return fmt.Errorf("header of %d octets", len(header))
	}
	mark := binary.NativeEndian.Uint64(header[8:])
	switch n := uint32(mark); {
	case mark == 0: // raft-boltdb made the file
		return nil
	case mark != formatMark(n):
		return fmt.Errorf("format %#x", mark)
	case n > format:
		return fmt.Errorf("%w: it has format %d, this version reads formats up to %d: run the newer version", ErrNewer, n, format)
	}
	return nil
}
