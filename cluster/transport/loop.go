package transport

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// loopAlarm is the number of snapshots in a row that a server may receive without catching up before an error is logged.
const loopAlarm = 3

// snapshotLoops detects servers that receive snapshots repeatedly and never catch up. Either the leader has deleted the entries
// after a snapshot by the time it arrives, or the server keeps entries that conflict with them (hashicorp/raft#697).
type snapshotLoops struct {
	logger hclog.Logger

	mu    sync.Mutex
	sent  map[raft.ServerID]int    // complete snapshots sent since the server last accepted an entry
	needs map[raft.ServerID]needed // the part of the log that each server still needs
}

// needed holds the index of the last entry that a server has, or will have after its snapshot arrives. The server needs all later
// entries.
type needed struct {
	index uint64
	until time.Time // when the entries may be deleted; zero while a snapshot is being sent
}

// needPatience is how long the log is kept for a server that stops making progress after a snapshot.
const needPatience = time.Minute

// Needed returns the index of the oldest log entry that must be kept for servers that are catching up after a snapshot. ok is
// false if there is no such server. If this entry or a later one were deleted, the server would need another snapshot.
func (t *Transport) Needed() (index uint64, ok bool) {
	l := t.loops
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, n := range l.needs {
		switch {
		case !n.until.IsZero() && time.Now().After(n.until):
			delete(l.needs, id)
		case !ok || n.index < index:
			index, ok = n.index, true
		}
	}
	return index, ok
}

// ErrReplaced is returned to Raft when a snapshot was not sent because the leader has already deleted the log entries that follow
// the snapshot. This happens if the leader takes a new snapshot while Raft is still reading the old one: Raft reads a snapshot
// completely before sending it. Raft then retries with the newest snapshot.
var ErrReplaced = errors.New("not sent: a newer snapshot has replaced it")

// KeepLog sets the callback that reports whether the leader's log still has the entry at index. If the callback returns true, the
// log must keep that entry for as long as the method Needed returns the entry's index.
func (t *Transport) KeepLog(reaches func(index uint64) bool) { t.reaches.Store(&reaches) }

// need records the last entry that a server has, or will have after its snapshot arrives.
func (l *snapshotLoops) need(id raft.ServerID, n needed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.needs[id] = n
}

// took notes that a server has accepted entries up to an index. It matters only for servers that were sent a snapshot.
func (l *snapshotLoops) took(id raft.ServerID, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.needs[id]; ok {
		l.needs[id] = needed{index, time.Now().Add(needPatience)}
	}
}

// needless notes that a server has caught up, or that a snapshot could not be sent to it.
func (l *snapshotLoops) needless(id raft.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.needs, id)
}

// snapshot counts a snapshot that was sent completely, and logs an error if the server keeps receiving snapshots without catching
// up.
func (l *snapshotLoops) snapshot(to raft.ServerID, index uint64, size int64) {
	l.mu.Lock()
	l.sent[to]++
	n := l.sent[to]
	l.mu.Unlock()
	if n != loopAlarm {
		return
	}
	l.logger.Error("a node keeps receiving snapshots and does not catch up; keep more of the log (trailing_logs), or, if its log conflicts with the cluster's, "+
		"set cluster.bootstrap_expect: 0 there and empty its data directory so that it joins again", "peer", to, "snapshots", n, "index", index, "octets", size)
}

// entries records that a server accepted a log entry, and resets its count of snapshots.
func (l *snapshotLoops) entries(by raft.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n, ok := l.sent[by]; ok {
		delete(l.sent, by)
		if n >= loopAlarm {
			l.logger.Info("the node that kept receiving snapshots has caught up", "peer", by, "snapshots", n)
		}
	}
}

// countingReader counts what is read.
type countingReader struct {
	io.Reader
	n int64
}

// Read reads from the snapshot and counts the octets.
func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n += int64(n)
	return n, err
}
