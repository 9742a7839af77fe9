package raftlog

import (
	"encoding/binary"
	"fmt"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// Set stores a value, such as Raft's vote, on disk. raft-boltdb alone, without this package, would find 8 octets more
// after the value: a vote then names a candidate that nobody is, so that the vote is refused to whoever asks for it again in
// its term. That is safe.
func (l *Log) Set(key, value []byte) error {
	return l.write("write to", func(tx uint64) (spans, error) {
		if err := l.announce(l.spans.extent(tx + 2)); err != nil {
			return nil, err
		}
		return l.spans, l.put(key, value)
	})
}

// Get is the value of a key that Raft stored on disk; ErrKeyNotFound, not wrapped, if there is none.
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

// SetUint64 stores a number, such as Raft's term, on disk. raft-boltdb reads it.
func (l *Log) SetUint64(key []byte, n uint64) error {
	return l.Set(key, binary.BigEndian.AppendUint64(nil, n))
}

// GetUint64 is the number of a key that Raft stored on disk; ErrKeyNotFound, not wrapped, if there is none.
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

// SetSnapshot notes in raft.db a snapshot, if it is the newest. That cannot be forgotten: a snapshot that is gone is
// noticed. One that was begun before a newer came from the leader may end after it.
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

// Snapshot is the newest snapshot that was noted in raft.db; 0: none.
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
