package transport

import (
	"context"
	"net"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/routine"
)

// Raft's library sets one deadline for a whole snapshot. On a slow line the snapshot would miss it, and begin again from zero, for ever. So a
// snapshot gets its own connection, on which the time counts from the last octet that the receiver has acknowledged. Our own writes are no
// measure of progress: the kernel can hold as much as the line carries in minutes.

// forSnapshot is appended to the target of a snapshot. Raft's library then has no idle connection for that target, and calls Layer.Dial.
const forSnapshot = AddressEnd + "for a snapshot"

// progressInterval is how often the sender looks at the progress of a snapshot.
const progressInterval = time.Second

// leavingSnapshot is a connection on which this node sends one snapshot, and then reads the answer.
type leavingSnapshot struct {
	net.Conn
	acknowledged func() uint64     // how many octets the receiver's host has acknowledged
	begin        func(func()) bool // starts a goroutine: see Layer.begin
	open         context.Context   // ends with Close
	end          context.CancelFunc
}

func newLeavingSnapshot(c net.Conn, acknowledged func() uint64, begin func(func()) bool) *leavingSnapshot {
	s := &leavingSnapshot{Conn: c, acknowledged: acknowledged, begin: begin}
	s.open, s.end = context.WithCancel(context.Background())
	return s
}

// SetDeadline sets a deadline that moves forward whenever the snapshot makes progress. Raft's library calls it once, with a time that grows
// with the snapshot's size. So the receiver has that whole time to install the snapshot after the last octet. stallTimeout is added, because
// a line may pause for that long.
func (s *leavingSnapshot) SetDeadline(t time.Time) error {
	patience := time.Until(t) + stallTimeout
	renew := func() error { return s.Conn.SetDeadline(time.Now().Add(patience)) }
	last := s.acknowledged()
	s.begin(func() {
		for routine.Pause(s.open, progressInterval) {
			if now := s.acknowledged(); now > last {
				last = now
				_ = renew() // it fails only if the connection is closed
			}
		}
	})
	return renew()
}

// Close closes the connection, and stops looking at its progress.
func (s *leavingSnapshot) Close() error {
	s.end()
	return s.Conn.Close()
}
