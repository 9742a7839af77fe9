package transport

import (
	"io"
	"sync/atomic"
)

// arrivingSnapshot wraps a snapshot that the leader sends, and counts the octets that Raft has read from it.
type arrivingSnapshot struct {
	data  io.Reader
	size  int64
	read  atomic.Int64
	shown *atomic.Pointer[arrivingSnapshot]
}

// Read reads from the snapshot, and makes the progress visible to Transport.Arriving.
func (s *arrivingSnapshot) Read(b []byte) (int, error) {
	s.shown.Store(s)
	n, err := s.data.Read(b)
	s.read.Add(int64(n))
	return n, err
}

// hide clears the progress. Call it when Raft has installed or refused the snapshot.
func (s *arrivingSnapshot) hide() { s.shown.CompareAndSwap(s, nil) }

// Arriving returns the progress of a snapshot that the leader is sending to this node: the octets received so far, and the total size. Both results are 0
// if no snapshot is being received or installed.
func (t *Transport) Arriving() (read, size int64) {
	if s := t.arriving.Load(); s != nil {
		return s.read.Load(), s.size
	}
	return 0, 0
}
