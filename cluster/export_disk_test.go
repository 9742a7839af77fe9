package cluster

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/storage"
)

// Rebuild has a state machine take what a stopped node's directory has: the newest snapshot and then the log behind it. It
// returns what else the directory has, in words: all of the log, and the term and vote.
func Rebuild(dir string, sm raft.FSM) (rest string, err error) {
	st, err := storage.Open(dir, storage.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, st.Close()) }()
	log, stable, snapshots := st.Stores()
	metas, err := snapshots.List()
	if err != nil {
		return "", err
	}
	var snapshot uint64
	for _, m := range metas {
		var from io.ReadCloser
		if _, from, err = snapshots.Open(m.ID); err != nil {
			return "", err
		}
		if err := sm.Restore(from); err != nil {
			return "", err
		}
		snapshot = m.Index
		rest = fmt.Sprint(m.Configuration, m.ConfigurationIndex, m.Term)
	}
	first, ferr := log.FirstIndex()
	last, lerr := log.LastIndex()
	if err := errors.Join(ferr, lerr); err != nil {
		return "", err
	}
	hash := crc32.NewIEEE()
	for i := first; i <= last; i++ {
		var l raft.Log
		if err := log.GetLog(i, &l); err != nil {
			return "", err
		}
		fmt.Fprint(hash, l)
		if l.Type == raft.LogCommand && i > snapshot {
			sm.Apply(&l)
		}
	}
	term, terr := stable.GetUint64([]byte("CurrentTerm"))
	candidate, cerr := stable.Get([]byte("LastVoteCand"))
	voted, verr := stable.GetUint64([]byte("LastVoteTerm"))
	return fmt.Sprintf("%s, log %d to %d (%x), term %d, vote %q in %d", rest, first, last, hash.Sum(nil), term, candidate, voted), errors.Join(terr, cerr, verr)
}

// OpenDisk opens and closes the stores in a directory.
func OpenDisk(dir string, logger *slog.Logger) error {
	st, err := storage.Open(dir, storage.Options{Logger: logger})
	if err != nil {
		return err
	}
	return st.Close()
}
