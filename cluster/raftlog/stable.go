package raftlog

import (
	"encoding/binary"
	"fmt"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// Set stores a value, such as Raft's vote, on disk, followed by a checksum of 8 octets. A program that uses raft-boltdb without this package
// treats the checksum as part of the value. For such a program the stored vote matches no candidate, so the program grants no further vote in
// that term. This is safe.
func (l *Log) Set(key, value []byte) error {
	return l.write("write to", func(tx uint64) (spans, error) {
		return l.spans, l.put(values{string(key): value, string(keyExtent): l.spans.extent(tx + 1).append(nil)})
	})
}

// Get returns the value that Set stored, after verifying its checksum. For an unknown key it returns ErrKeyNotFound, not wrapped.
func (l *Log) Get(key []byte) (value []byte, err error) {
	err = l.guard(func() (err error) {
		value, err = l.store.Get(key)
		return err
	})
	if err == raftboltdb.ErrKeyNotFound {
		return nil, ErrKeyNotFound
	} else if err != nil {
		return nil, err
	}
	if value, err = openSeal(key, value); err != nil {
		return nil, l.damage("%s: %w", key, err)
	}
	return value, nil
}

// SetUint64 stores a number, such as Raft's term, on disk. A program that uses raft-boltdb without this package can also read the number.
func (l *Log) SetUint64(key []byte, n uint64) error {
	return l.Set(key, binary.BigEndian.AppendUint64(nil, n))
}

// GetUint64 returns the number that SetUint64 stored. For an unknown key it returns ErrKeyNotFound, not wrapped.
func (l *Log) GetUint64(key []byte) (uint64, error) {
	b, err := l.Get(key)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, l.damage("%s: number of %d octets, want 8", key, len(b))
	}
	return binary.BigEndian.Uint64(b), nil
}

// SetSnapshot records the index and term of the newest snapshot, so that a node can notice that this snapshot is missing. An older snapshot is
// ignored: a local snapshot may finish after a newer one has arrived from the leader.
func (l *Log) SetSnapshot(index, term uint64) error {
	noted, _, err := l.Snapshot()
	if err == nil && noted < index {
		err = l.Set(keySnapshot, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, index), term))
	}
	if err != nil {
		return fmt.Errorf("note snapshot of entry %d: %w", index, err)
	}
	return nil
}

// Snapshot returns the index and term that SetSnapshot recorded last, or zeros if it recorded none.
func (l *Log) Snapshot() (index, term uint64, err error) {
	v, err := l.Get(keySnapshot)
	if err == ErrKeyNotFound {
		return 0, 0, nil
	} else if err != nil {
		return 0, 0, err
	}
	if len(v) != 16 {
		return 0, 0, l.damage("%s: %d octets, want 16", keySnapshot, len(v))
	}
	return binary.BigEndian.Uint64(v), binary.BigEndian.Uint64(v[8:]), nil
}
