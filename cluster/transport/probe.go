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

// A probe is one octet, on a connection of its own to the port of Raft. The answer waits neither for Raft's main loop nor for the disk,
// so it shows that the node's process runs, which a heartbeat cannot.

// Status is a node's answer to a probe.
type Status struct {
	Term  uint64
	Leads bool // it is the leader of Term
	Lost  bool // it has found its leader gone, and has heard no leader since

	// Only with Lost, and the same as long as that lasts.
	MayStand  bool   // it is ready to stand for election
	LastTerm  uint64 // of the last entry of its log
	LastIndex uint64
}

// Prober probes other nodes: *Transport.
type Prober interface {
	// Probe connects to the server with the id, and passes each answer to answered. It sends the next probe when interval has passed after
	// that. It returns when ctx ends, and at once when the connection fails or is closed; always with an error.
	Probe(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, interval time.Duration, answered func(Status)) error
}

var _ Prober = (*Transport)(nil)

const statusOctets = 3 + 3*8 // Leads, Lost and MayStand as 0 or 1; Term, LastTerm and LastIndex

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

// AnswerProbes sets what answers the probes of other nodes. It is called before Raft starts. status must not wait for anything.
func (t *Transport) AnswerProbes(status func() Status) { t.layer.status.Store(&status) }

// answerProbes answers the probes of one node until that closes the connection.
func (l *Layer) answerProbes(c net.Conn) {
	defer c.Close()
	status := l.status.Load()
	if status == nil {
		return
	}
	var buf [statusOctets]byte
	for {
		if _, err := io.ReadFull(c, buf[:1]); err != nil {
			return // the other node has closed the connection, or is gone
		}
		if _, err := c.Write((*status)().append(buf[:0])); err != nil {
			return
		}
	}
}

// Probe implements Prober.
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

// staysOpen waits for d on a connection that is to bring nothing. It reads, because that notices at once when the other end closes.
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
