package raftlog

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// GetLog reads the entry at index, verifies its checksum, and stores the entry in *into. It returns raft.ErrLogNotFound if there is no such
// entry. It returns an error that wraps ErrDamaged if the entry is corrupt, or if an entry after the newest snapshot is missing (see
// Require).
func (l *Log) GetLog(index uint64, into *raft.Log) error {
	verified, err := l.read(index, into)
	if verified || err != nil && err != raft.ErrLogNotFound || err != nil && !l.required(index) {
		return err
	}
	// Look again with the write lock held: the entry may have been deleted, or replaced.
	l.mu.Lock()
	defer l.mu.Unlock()
	switch verified, err = l.read(index, into); {
	case err == raft.ErrLogNotFound && l.required(index):
		e := l.extent.Load()
		return l.damage("entry %d is missing: the log has %d to %d", index, e.first, e.last)
	case verified || err != nil:
		return err
	}
	return l.verifyOlder(index)
}

// required reports whether it is damage if the entry is missing.
func (l *Log) required(index uint64) bool {
	e := l.extent.Load()
	return index > l.floor.Load() && index >= e.first && index <= e.last
}

// read reads an entry, and verifies it if it has a trailer.
func (l *Log) read(index uint64, into *raft.Log) (verified bool, err error) {
	var entry raft.Log
	err = l.guard(func() error { return l.store.GetLog(index, &entry) })
	if err == raft.ErrLogNotFound || errors.Is(err, ErrDamaged) || closed(err) {
		return false, err
	}
	if err == nil {
		_, verified, err = cutTrailer(&entry)
	}
	if err == nil && entry.Index != index {
		err = fmt.Errorf("the entry contains index %d", entry.Index)
	}
	if err != nil {
		return false, l.damage("entry %d: %w", index, err)
	}
	*into = entry
	return verified, nil
}

// verifyOlder verifies an entry without a trailer. An earlier release has written a seal behind it, which raft-boltdb does not return. The lock is
// held.
func (l *Log) verifyOlder(index uint64) error {
	found := false
	err := l.visitLeaves(span{index, index}, func(p *page) error {
		value, err := p.entry(index)
		if found = value != nil; found && err == nil {
			_, _, err = decodeStored(index, value)
		}
		return err
	})
	if err == nil && !found {
		err = errors.New("no page has it")
	}
	if err != nil {
		return blame(l.path, fmt.Errorf("entry %d: %w", index, err))
	}
	return nil
}

// visitLeaves reads the pages that may have these entries from the file, not through bbolt.
func (l *Log) visitLeaves(entries span, leaf func(*page) error) error {
	m, err := readMeta(l.file, l.pageSize)
	if err != nil {
		return err
	}
	t := &tree{file: l.file, meta: m, from: indexKey(entries.first), to: indexKey(entries.last)}
	buckets, err := t.buckets()
	if err != nil {
		return err
	}
	for _, b := range buckets {
		if b.key == string(bucketLogs) {
			return t.walk(b.value, leaf)
		}
	}
	return errors.New("root: no bucket logs")
}
