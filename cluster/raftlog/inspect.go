package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"go.etcd.io/bbolt"
)

// found is what an inspection found.
type found struct {
	created  bool // there was no file, or none that anything was written to
	pageSize int
	spans    spans
	conf     values
}

// nothing is the result of inspecting a new file.
func nothing(pageSize int) found { return found{created: true, pageSize: pageSize, conf: values{}} }

// inspectFile reads the structure of raft.db under a read lock, and changes nothing.
func inspectFile(path string) (f found, err error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && info.Size() == 0) {
		return nothing(os.Getpagesize()), nil
	} else if err != nil {
		return found{}, fmt.Errorf("open raft log: %w", err)
	}
	if info.Size() < 2*minPage { // bbolt maps two pages at the least
		return found{}, damage(path, "it has %d octets: it was cut off", info.Size())
	}
	var db *bbolt.DB // for the lock, and the size of a page
	l := &Log{path: path}
	if err := l.lock(true, func(o *bbolt.Options) (err error) {
		db, err = bbolt.Open(path, 0o600, o)
		return err
	}); err != nil {
		return found{}, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	m, err := readMeta(l.file, db.Info().PageSize)
	// Also pages that are free must be there: bbolt maps as much as the file has, and looks for them after that.
	if want := int64(m.end * m.pageSize); err == nil && info.Size() < want {
		err = fmt.Errorf("it has %d octets, want at least %d: it was cut off", info.Size(), want)
	}
	if err == nil {
		f, err = inspectPages(l.file, m)
	}
	if err != nil {
		return found{}, blame(path, err)
	}
	return f, nil
}

// blame classifies an error. Errors of the operating system are no damage, also those that bbolt returns unwrapped (no memory to map the
// file, no locks on a network file system). Every other error is reported as ErrDamaged.
func blame(path string, err error) error {
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("open raft log: %w", pe)
	}
	if _, ok := errors.AsType[syscall.Errno](err); ok {
		return fmt.Errorf("open raft log %q: %w", path, err)
	}
	if errors.Is(err, ErrDamaged) {
		return err
	}
	if errors.Is(err, ErrNewer) {
		return fmt.Errorf("open raft log %q: %w", path, err)
	}
	return damage(path, "%w", err)
}

// inspectPages reads both buckets of raft.db and compares what they say.
func inspectPages(file *os.File, m meta) (found, error) {
	t := &tree{file: file, meta: m}
	buckets, err := t.buckets()
	if err != nil {
		return found{}, err
	}
	if len(buckets) == 0 && m.tx == firstTx { // killed before it was written to
		return nothing(int(m.pageSize)), nil
	}
	for _, b := range buckets { // first: a newer format may have anything else
		if b.bucket && b.key == string(bucketConf) {
			if err := checkFormat(b.value); err != nil {
				return found{}, fmt.Errorf("bucket conf: %w", err)
			}
		}
	}
	if len(buckets) != 2 || buckets[0].key != string(bucketConf) || buckets[1].key != string(bucketLogs) || !buckets[0].bucket || !buckets[1].bucket {
		return found{}, errors.New("root: it does not have exactly the two buckets of a Raft log")
	}
	conf := conf{values: values{}}
	err = t.walk(buckets[0].value, conf.add)
	if err != nil {
		return found{}, fmt.Errorf("bucket conf: %w", err)
	}
	var log leaves
	if err := t.walk(buckets[1].value, log.add); err != nil {
		return found{}, fmt.Errorf("bucket logs: %w", err)
	}
	return found{pageSize: int(m.pageSize), spans: log.spans, conf: conf.values}, compareExtent(m, &conf, &log)
}

// compareExtent compares what was found with what the newest transaction has recorded: in the last entry if it appended, else in bucket conf.
func compareExtent(m meta, conf *conf, log *leaves) error {
	is := log.spans.extent(m.tx)
	last, foreign, err := log.lastTrailer()
	if err != nil {
		return fmt.Errorf("entry %d: %w", is.last, err)
	}
	if last.extent.tx == m.tx {
		if last.conf != conf.values.sum() {
			return fmt.Errorf("the term or the vote is not what it was when entry %d was stored", is.last)
		}
		return is.compare(last.extent, false)
	}
	record, ok := conf.values[string(keyExtent)]
	if !ok {
		return nil // of a node that never had seals, or that was killed when it had just made the file
	}
	want, err := parseExtent(record)
	if err != nil || m.empty && want.tx == m.tx { // the write that was announced did not happen; opening the file took its number
		return err
	}
	return is.compare(want, m.empty || conf.unsealed || foreign)
}

// conf is what bucket conf has.
type conf struct {
	values   values
	lastKey  string // the key that was read last; keys must ascend
	unsealed bool   // the term or the vote was written by another program
}

// add reads the values of a leaf of raft.db. A key that is not known is a newer version's, if the checksum over it and its
// value fits; else it is a damaged one, whose value would be missed. So would a value that is said to be a bucket, and the
// node would forget its vote.
func (c *conf) add(p *page) error {
	all, err := p.values()
	for _, v := range all {
		if v.key <= c.lastKey {
			return fmt.Errorf("page %d: key %q follows key %q", p.id, v.key, c.lastKey)
		}
		c.lastKey = v.key
		if v.bucket {
			return fmt.Errorf("%q is a bucket, want a value", v.key)
		}
		if c.values[v.key], err = openSeal([]byte(v.key), v.value); err != nil {
			return fmt.Errorf("%s: %w", v.key, err)
		}
		unsealed := len(c.values[v.key]) == len(v.value)
		switch v.key {
		case "CurrentTerm", "LastVoteTerm", "LastVoteCand", "Vote", string(keyExtent), string(keySnapshot):
			c.unsealed = c.unsealed || unsealed
		default:
			if unsealed {
				return fmt.Errorf("unknown key %q", v.key)
			}
		}
	}
	return err
}
