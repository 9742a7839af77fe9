package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Checkpoint is the rolling hash over all log entries that a state machine has applied, up to and including Index.
type Checkpoint struct {
	Index uint64 // log index of a checkpoint entry, or of the TypeLevel entry that started the hashing; 0 if there is no checkpoint yet
	Hash  uint64
}

// String returns the checkpoint's log index, and its hash in hexadecimal.
func (c Checkpoint) String() string { return fmt.Sprintf("%d:%016x", c.Index, c.Hash) }

// ErrDiverged means that this node has applied different log entries than a majority of the voters. DivergedError wraps it.
var ErrDiverged = errors.New("diverged from the cluster")

// DivergedError reports that the log entries applied on this node differ from those applied by a majority of the voters. It does not
// identify the first entry that differs.
type DivergedError struct {
	Own    Checkpoint // the checkpoint of this node
	Agreed Checkpoint // the checkpoint of a majority of the voters
}

// Error names the checkpoint at which this node's state differs, and both hashes.
func (e *DivergedError) Error() string {
	if e.Own.Index != e.Agreed.Index {
		return fmt.Sprintf("%v: a majority of the voters has a checkpoint at log entry %d (hash %016x), but this node's newest is at %d",
			ErrDiverged, e.Agreed.Index, e.Agreed.Hash, e.Own.Index)
	}
	return fmt.Sprintf("%v: up to log entry %d this node's entries have hash %016x, but those of a majority of the voters have %016x",
		ErrDiverged, e.Agreed.Index, e.Own.Hash, e.Agreed.Hash)
}

// Unwrap returns ErrDiverged.
func (e *DivergedError) Unwrap() error { return ErrDiverged }

// Check compares c, the checkpoint of this node, with the checkpoint that a majority of the voters agreed on. Call Check only after this
// node has applied the log up to agreed.Index. Check returns a *DivergedError if the two checkpoints differ. It returns nil if the agreed
// checkpoint is older than c. This is safe: the hash of c also covers the older entries, so a later check finds any difference.
func (c Checkpoint) Check(agreed Checkpoint) error {
	if c.Index > agreed.Index || c == agreed {
		return nil
	}
	return &DivergedError{Own: c, Agreed: agreed}
}

// AppendCheckpoint appends a log entry that carries the newest checkpoint on which a majority of the voters agrees. Each node that applies
// the entry compares this checkpoint with the node's own checkpoint. The node then saves its current hash as the next checkpoint.
func AppendCheckpoint(dst []byte, agreed Checkpoint) []byte {
	dst = binary.AppendUvarint(appendEntryHeader(dst, TypeCheckpoint), agreed.Index)
	return binary.BigEndian.AppendUint64(dst, agreed.Hash)
}

// Checkpoint returns the newest checkpoint. The checkpoint changes only at the next checkpoint entry, so nodes can be compared while they
// apply other entries.
//
// The result due reports whether the leader should propose another checkpoint entry. It is true if enough entries were applied after this
// checkpoint. It is also true if enough entries were applied between the previous checkpoint and this one, because only the next checkpoint
// entry verifies them.
func (f *FSM) Checkpoint() (c Checkpoint, due bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mark, f.mark.Index != 0 && (f.covered >= enoughNews || f.news.Load() >= enoughNews)
}

// applyCheckpoint compares this node's checkpoint with the one in the log entry. If they differ, the state machine reports it and keeps
// applying entries, but the node stops serving its state.
func (f *FSM) applyCheckpoint(e opened, r *Result) error {
	c := newCursor(e.payload)
	agreed := Checkpoint{Index: c.uvarint("index of the checkpoint"), Hash: c.uint64("hash")}
	if agreed.Index == 0 || agreed.Index >= r.Index {
		c.fail("index of the checkpoint")
	}
	if err := c.err(); err != nil {
		return err
	}
	if err := f.mark.Check(agreed); err != nil {
		f.diverge(err)
	}
	f.store.Load().Advance(r.Index, r.Clock)
	return nil
}

// diverge reports that this state machine differs from those of a majority of the voters.
func (f *FSM) diverge(err error) {
	if f.config.Diverged == nil {
		panic(err)
	}
	f.config.Diverged(err)
}

// remember makes c the newest checkpoint.
func (f *FSM) remember(c Checkpoint) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mark = c
	f.covered = f.news.Swap(0)
}

// enoughNews is the total weight of applied entries at which a checkpoint is due. It equals 64 ticks, or one entry of any other type. An
// idle cluster has one tick a second.
const enoughNews = 64

// weight returns how much an applied log entry counts toward the next checkpoint.
func weight(t Type) uint64 {
	if t == TypeTick || t == TypeComplete {
		return 1
	}
	return enoughNews
}

// chained returns the rolling hash after the command l. It hashes the previous hash, the index, the term and the length (8 octets each, big
// endian), and the entry's header. The verified checksum in the header stands for the payload. Only commands are hashed: Raft never passes
// its internal entries to a state machine, and it omits membership entries when a state is rebuilt after a lost quorum.
func chained(before uint64, l *raft.Log) uint64 {
	var room [4*8 + entryHeader]byte
	b := binary.BigEndian.AppendUint64(room[:0], before)
	b = binary.BigEndian.AppendUint64(b, l.Index)
	b = binary.BigEndian.AppendUint64(b, l.Term)
	b = binary.BigEndian.AppendUint64(b, uint64(len(l.Data)))
	return xxhash.Sum64(append(b, l.Data[:entryHeader]...))
}

// appendChain encodes the rolling hash for a snapshot. It appends three numbers of 8 octets each: the rolling hash after the newest command, the index of
// the newest checkpoint, and the hash of that checkpoint. In the snapshot, FSM.Ended follows, from format level 6 on. If the cluster keeps events, one more
// octet with the value 1 comes last.
func appendChain(dst []byte, chain uint64, mark Checkpoint) []byte {
	dst = binary.BigEndian.AppendUint64(dst, chain)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, mark.Index), mark.Hash)
}

func (r *restored) parseChain(b []byte) error {
	c := newCursor(b)
	r.chain = c.uint64("rolling hash")
	r.mark = Checkpoint{Index: c.uint64("index of the checkpoint"), Hash: c.uint64("hash of the checkpoint")}
	if r.mark.Index == 0 {
		c.fail("index of the checkpoint")
	}
	if r.header.level >= sessionLevel {
		r.ended = binding.Time(c.uint64("time of the newest end"))
	}
	r.keepsEvents = len(c.rest) > 0
	if r.keepsEvents && c.octet("whether events are kept") != 1 {
		c.fail("whether events are kept")
	}
	return c.err()
}
