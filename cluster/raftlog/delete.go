package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/bbolt"
)

// DeleteRange deletes the Raft log's entries from first to last, both included, in one transaction. An error about damage wraps
// ErrDamaged.
func (l *Log) DeleteRange(first, last uint64) error {
	if err := l.fetch(first, last); errors.Is(err, ErrDamaged) {
		return err
	} else if err != nil {
		return fmt.Errorf("delete from raft log %q: %w", l.path, err)
	}
	return l.update("delete from", func(tx *bbolt.Tx, e *extent) error {
		b := tx.Bucket(bucketLogs)
		c := b.Cursor()
		for k, _ := c.Seek(indexKey(first)); upTo(k, last); k, _ = c.Next() {
			if err := c.Delete(); err != nil {
				return err
			}
		}
		head, tail := ends(b)
		if first > e.first {
			head = e.first // where it was
		}
		if last < e.last {
			tail = e.last
		}
		e.first, e.last = head, tail
		return l.compare(b, e)
	})
}

// fetch brings the pages with the keys from first to last into memory, without the lock of writes. bbolt reads each page that it frees,
// and old entries have usually left the system's cache. In the transaction that deletes, new entries would wait for all these reads of
// the disk, one after the other.
func (l *Log) fetch(first, last uint64) error {
	return l.view(func(tx *bbolt.Tx) error {
		c := tx.Bucket(bucketLogs).Cursor()
		for k, _ := c.Seek(indexKey(first)); upTo(k, last); {
			k, _ = c.Next()
		}
		return nil
	})
}

// upTo reports whether a cursor's key is that of an entry up to an index.
func upTo(key []byte, last uint64) bool { return key != nil && binary.BigEndian.Uint64(key) <= last }
