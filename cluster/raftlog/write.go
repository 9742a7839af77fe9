package raftlog

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// Each call of raft-boltdb that writes is one transaction of bbolt, and cannot do anything else in it. So the extent of the log goes into the
// entries that are appended. Before a deletion it is announced, in a transaction of its own. An election cannot wait for that, so put
// stores a term or vote together with the extent.

// StoreLog stores one entry of the Raft log on disk.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs stores entries of the Raft log on disk, in one transaction.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	return l.write("append to", func(tx uint64) (spans, error) {
		after := l.spans
		for _, e := range entries {
			after = after.with(e.Index)
		}
		next := after.extent(tx + 1)
		if !slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Index == next.last }) { // the next Open looks at the last entry only
			if next.tx++; len(entries) == 0 {
				return after, nil
			}
			if err := l.announce(next); err != nil {
				return nil, err
			}
		}
		t, stored := trailer{next, l.conf.sum()}, make([]*raft.Log, len(entries))
		for i, e := range entries {
			stored[i] = t.addTo(*e)
		}
		return after, l.store.StoreLogs(stored)
	})
}

// DeleteRange deletes the Raft log's entries from first to last, both included, in one transaction. An error about damage wraps
// ErrDamaged.
func (l *Log) DeleteRange(first, last uint64) error {
	if first > last {
		return nil
	}
	// bbolt reads each page that it frees, and old entries have usually left the system's cache. New entries would wait for all these reads
	// of the disk, so they are done before, without the lock. A write may change the pages meanwhile: then an error means nothing.
	_ = l.visitLeaves(span{first, last}, func(*page) error { return nil })
	return l.write("delete from", func(tx uint64) (spans, error) {
		after := l.spans.without(span{first, last})
		if err := l.announce(after.extent(tx + 2)); err != nil {
			return nil, err
		}
		return after, l.store.DeleteRange(first, last)
	})
}

// announce stores the extent that the log has after this transaction, or after the next one.
func (l *Log) announce(e extent) error { return l.put(values{string(keyExtent): e.append(nil)}) }

// put stores values in bucket conf, with their seals, in one transaction.
func (l *Log) put(all values) error {
	err := l.db.Update(func(tx *bbolt.Tx) error {
		for key, value := range all {
			if err := tx.Bucket(bucketConf).Put([]byte(key), appendSeal(slices.Clip(value), []byte(key))); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for key, value := range all {
		l.conf[key] = slices.Clone(value)
	}
	return nil
}

// databaseOf returns the database that a store has opened. raft-boltdb neither hands it out nor takes one, and a file can be opened only once.
func databaseOf(store *raftboltdb.BoltStore) (*bbolt.DB, error) {
	field := reflect.ValueOf(store).Elem().FieldByName("conn")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*bbolt.DB]() {
		return nil, errors.New("open raft log: the program was built with an unknown version of raft-boltdb")
	}
	return (*bbolt.DB)(field.UnsafePointer()), nil
}

// write runs a change of raft.db, and checks the ends of the log afterwards, because bbolt copies damaged pages without noticing. change
// gets the number of the newest transaction, and returns the indexes that the log has after the change.
func (l *Log) write(what string, change func(tx uint64) (spans, error)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	m, err := readMeta(l.file, l.pageSize)
	if err != nil {
		return blame(l.path, err)
	}
	finished := false
	err = l.guard(func() error {
		defer func() { l.wedged.CompareAndSwap(false, !finished) }()
		after, err := change(m.tx)
		if finished = true; err != nil {
			return err
		}
		return l.take(after)
	})
	if err == nil || errors.Is(err, ErrDamaged) {
		return err
	}
	return fmt.Errorf("%s raft log %q: %w", what, l.path, err)
}

// take checks that the file begins and ends where now does, and records now as the indexes of the log.
func (l *Log) take(now spans) error {
	first, err := l.store.FirstIndex()
	if err != nil {
		return err
	}
	last, err := l.store.LastIndex()
	if err != nil {
		return err
	}
	want := now.extent(0)
	if first != want.first || last != want.last {
		return l.damage("the log has entries %d to %d, want %d to %d", first, last, want.first, want.last)
	}
	l.spans = now
	l.extent.Store(&want)
	return nil
}
