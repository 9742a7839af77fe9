package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/hashicorp/raft"
)

// A probe is one octet, sent on a separate connection to the Raft port. The answer waits neither for Raft's main loop nor for the
// disk. So, unlike a heartbeat, a probe shows whether the node's process is running.

// Status is a node's answer to a probe.
type Status struct {
	Term  uint64
	Leads bool // the node is the leader in Term
	Lost  bool // the node has detected that its leader is gone, and has heard from no leader since

	// The following fields are set only if Lost is true, and do not change while Lost stays true.
	MayStand  bool   // the node is ready to start an election
	LastTerm  uint64 // the term of the node's last log entry
	LastIndex uint64
}

// Prober checks that the processes of other nodes are running. *Transport implements it.
type Prober interface {
	// Probe connects to a server, probes it repeatedly, and passes each answer to the callback "answered". The argument interval is the
	// pause between an answer and the next probe. Probe returns when ctx ends, or as soon as the connection fails or is closed. The
	// error is never nil.
	Probe(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, interval time.Duration, answered func(Status)) error
}

var _ Prober = (*Transport)(nil)

const statusOctets = 3 + 3*8 // Leads, Lost and MayStand as 0 or 1; Term, LastTerm and LastIndex

// manyProbes is a number of probes whose answers fill more than a jumbo frame.
const manyProbes = 400

func (s Status) append(dst []byte) []byte {
	for _, flag := range [...]bool{s.Leads, s.Lost, s.MayStand} {
		if dst = append(dst, 0); flag {
			dst[len(dst)-1] = 1
		}
	}
	for _, n := range [...]uint64{s.Term, s.LastTerm, s.LastIndex} {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return dst
}

func parseStatus(b *[statusOctets]byte) Status {
	return Status{
		Leads: b[0] == 1, Lost: b[1] == 1, MayStand: b[2] == 1,
		Term: binary.BigEndian.Uint64(b[3:]), LastTerm: binary.BigEndian.Uint64(b[11:]), LastIndex: binary.BigEndian.Uint64(b[19:]),
	}
}

// AnswerProbes sets the callback that answers the probes of other nodes. Call it before Raft starts. The callback must not block.
func (t *Transport) AnswerProbes(status func() Status) { t.layer.status.Store(&status) }

// answerProbes answers the probes of one node until the node closes the connection.
func (l *Layer) answerProbes(c net.Conn) {
	defer c.Close()
	status := l.status.Load()
	if status == nil {
		return
	}
	var probes [manyProbes]byte
	var answers []byte
	for {
		n, err := c.Read(probes[:])
		if err != nil {
			return // the other node has closed the connection, or is gone
		}
		answers = answers[:0]
		for s := (*status)(); n > 0; n-- {
			answers = s.append(answers)
		}
		if _, err := c.Write(answers); err != nil {
			return
		}
	}
}

// Probe probes a server repeatedly until ctx ends or the connection fails; see Prober.
func (t *Transport) Probe(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, interval time.Duration, answered func(Status)) error {
	conn, err := t.layer.connect(ctx, target(id, addr), dialTimeout, magicProbe)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var buf [statusOctets]byte
	for {
		buf[0] = 0
		if _, err := conn.Write(buf[:1]); err != nil {
			return fmt.Errorf("send probe: %w", err)
		}
		if _, err := io.ReadFull(conn, buf[:]); err != nil {
			return fmt.Errorf("read answer to probe: %w", err)
		}
		answered(parseStatus(&buf))
		if err := staysOpen(conn, interval, buf[:1]); err != nil {
			return fmt.Errorf("wait for next probe: %w", err)
		}
	}
}

// ProbeLarge returns nil if packets of full size arrive from a server. If the line loses them, it returns an error when ctx ends. It uses a
// connection of its own, because a lost packet holds up all that follows it.
func (t *Transport) ProbeLarge(ctx context.Context, id raft.ServerID, addr raft.ServerAddress) error {
	conn, err := t.layer.connect(ctx, target(id, addr), dialTimeout, magicProbe)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := conn.Write(make([]byte, manyProbes)); err != nil {
		return fmt.Errorf("send probes: %w", err)
	}
	if _, err := io.CopyN(io.Discard, conn, manyProbes*statusOctets); err != nil {
		return fmt.Errorf("read answers to probes: %w", err)
	}
	return nil
}

// staysOpen waits for d on a connection where no data is expected. It waits in a read, to notice immediately when the peer
// closes.
func staysOpen(conn net.Conn, d time.Duration, buf []byte) error {
	if err := conn.SetReadDeadline(time.Now().Add(d)); err != nil {
		return err
	}
	_, err := conn.Read(buf)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return conn.SetReadDeadline(time.Time{})
	case err == nil:
		return errors.New("an answer without a probe")
	}
	return err
}
