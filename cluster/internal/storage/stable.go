package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/raftlog"
)

// Raft's names for the term and the two halves of a vote, and ours for the whole.
const (
	keyCurrentTerm  = "CurrentTerm"
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteCand = "LastVoteCand"
	keyVote         = "Vote"
)

// voteStore is the stable store that Raft votes from. Raft writes a vote in two steps, the term and then the candidate; a
// crash between them leaves the old candidate with the new term, to whom the vote is then granted again without looking at
// its log (hashicorp/raft#661). So the term is held in memory until the candidate comes, and both become one record:
//
//	term       8 octets, big endian
//	candidate  the rest: the address as Raft encodes it
//
// Only Raft's main goroutine uses it.
type voteStore struct {
	raft.StableStore
	term    uint64 // set by Raft and not yet written
	pending bool
}

// SetUint64 holds back the term of Raft's vote (LastVoteTerm) until Set gets the candidate, and has package raftlog write every other
// number.
func (s *voteStore) SetUint64(key []byte, v uint64) error {
	if string(key) == keyLastVoteTerm {
		s.term, s.pending = v, true
		return nil
	}
	return s.StableStore.SetUint64(key, v)
}

// Set has package raftlog write the candidate of Raft's vote (LastVoteCand) together with the term that was held back, and everything else
// as it is.
func (s *voteStore) Set(key, v []byte) error {
	if string(key) != keyLastVoteCand {
		return s.StableStore.Set(key, v)
	}
	if !s.pending {
		return errors.New("store vote: candidate without a term")
	}
	s.pending = false
	record := binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(v)), s.term)
	return s.StableStore.Set([]byte(keyVote), append(record, v...))
}

// GetUint64 reads the term of Raft's vote (LastVoteTerm) from the record that Set has made.
func (s *voteStore) GetUint64(key []byte) (uint64, error) {
	if string(key) != keyLastVoteTerm {
		return s.StableStore.GetUint64(key)
	}
	b, err := s.vote()
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(b), nil
}

// Get reads the candidate of Raft's vote (LastVoteCand) from the record that Set has made.
func (s *voteStore) Get(key []byte) ([]byte, error) {
	if string(key) != keyLastVoteCand {
		return s.StableStore.Get(key)
	}
	b, err := s.vote()
	if err != nil {
		return nil, err
	}
	return b[8:], nil
}

// vote is the record of Raft's vote that Set has made. Its error for none is the one that Raft compares by text ("not found"), so it is not
// wrapped.
func (s *voteStore) vote() ([]byte, error) {
	b, err := s.StableStore.Get([]byte(keyVote))
	if errors.Is(err, raftlog.ErrKeyNotFound) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("read vote: %w", err)
	}
	if len(b) < 8 {
		return nil, fmt.Errorf("read vote: record of %d octets", len(b))
	}
	return b, nil
}

// stableStore ends the node when a term or vote cannot be written: Raft would go on with what it only remembers.
type stableStore struct {
	raft.StableStore
	disk    *disk
	started atomic.Bool // from now on Raft's main goroutine is the only one that writes
}

// Set has package raftlog write a value of Raft's own, such as its vote, unless the node's disk has failed.
func (s *stableStore) Set(key, v []byte) error {
	return s.disk.do("write raft vote", writeSyncs, func() error { return s.StableStore.Set(key, v) })
}

// SetUint64 has package raftlog write a number of Raft's own. When that fails for the term, Raft panics, in its main goroutine, where
// nobody can catch it. The node is about to end in an orderly way then, and has logged why: so the goroutine ends here, with all that it has
// deferred.
func (s *stableStore) SetUint64(key []byte, v uint64) error {
	// A candidate that hears of a leader stores its term again. So does a Raft that starts: that write tests the disk, and gives SyncTime.
	if old, err := s.GetUint64(key); err == nil && old == v && s.started.Load() {
		return nil
	}
	err := s.disk.do("write raft term", writeSyncs, func() error { return s.StableStore.SetUint64(key, v) })
	if err != nil && string(key) == keyCurrentTerm && s.started.Load() {
		runtime.Goexit()
	}
	return err
}
