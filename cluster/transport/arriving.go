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

// Read reads from the snapshot, and makes the progress visible to Transport.Arriving. The end of the snapshot or a read error clears the progress. Raft
// always reads that far, even if it refuses the snapshot.
func (s *arrivingSnapshot) Read(b []byte) (int, error) {
	s.shown.Store(s)
	n, err := s.data.Read(b)
	if s.read.Add(int64(n)); err != nil {
		s.shown.CompareAndSwap(s, nil)
	}
	return n, err
}

// Arriving returns the progress of a snapshot that the leader is sending to this node: the octets received so far, and the total size. Both results are 0
// if no snapshot is being received.
func (t *Transport) Arriving() (read, size int64) {
	if s := t.arriving.Load(); s != nil {
		return s.read.Load(), s.size
	}
	return 0, 0
}
