package transport

import (
	"io"
	"sync/atomic"
)

// arrivingSnapshot counts what Raft has read of a snapshot that the leader sends.
type arrivingSnapshot struct {
	data  io.Reader
	size  int64
	read  atomic.Int64
	shown *atomic.Pointer[arrivingSnapshot]
}

// Read reads from the snapshot. Raft always reads to the end or to an error, also if it refuses the snapshot.
func (s *arrivingSnapshot) Read(b []byte) (int, error) {
	s.shown.Store(s)
	n, err := s.data.Read(b)
	if s.read.Add(int64(n)); err != nil {
		s.shown.CompareAndSwap(s, nil)
	}
	return n, err
}

// Arriving returns how many octets of the leader's snapshot this node has got, and their total. Both are 0 if none is on its way.
func (t *Transport) Arriving() (read, size int64) {
	if s := t.arriving.Load(); s != nil {
		return s.read.Load(), s.size
	}
	return 0, 0
}
