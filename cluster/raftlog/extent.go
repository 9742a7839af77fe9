package raftlog

import (
	"encoding/binary"
	"fmt"
)

// extent is what a transaction leaves behind of the log: its own number, and the first and last index; 0 and 0: no entry.
// It is stored as three numbers of 8 octets, big endian.
type extent struct {
	tx, first, last uint64
}

const extentSize = 24

// extent is the extent of a log that has these indexes after a transaction.
func (s spans) extent(tx uint64) extent {
	first, last := s.ends()
	return extent{tx, first, last}
}

func (e extent) append(dst []byte) []byte {
	for _, n := range []uint64{e.tx, e.first, e.last} {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return dst
}

func parseExtent(b []byte) (extent, error) {
	if len(b) != extentSize {
		return extent{}, fmt.Errorf("record of the log's extent has %d octets, want 24", len(b))
	}
	return extent{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), binary.BigEndian.Uint64(b[16:])}, nil
}

// compare returns an error if what was found of the log's ends is not what the newest record in the file says. A record of an older
// transaction is one of two things. Either another program, which does not know it, wrote since: then there are values
// without seals, or its last transaction, that with which it opened the file, changed nothing; so foreign says. Or a page
// is itself an old one: the new one never reached the disk, and what it leads to is older too. A record of a later transaction
// has announced a write that did not happen, or is of a file that was compacted.
func (e extent) compare(record extent, foreign bool) error {
	switch {
	case record.tx == e.tx && record != e:
		return fmt.Errorf("the log has entries %d to %d, but had %d to %d when it was last written", e.first, e.last, record.first, record.last)
	case record.tx < e.tx && !foreign:
		return fmt.Errorf("the root page is of transaction %d, want %d: it was not written", record.tx, e.tx)
	}
	return nil
}
