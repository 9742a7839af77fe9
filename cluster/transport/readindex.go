package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Before a node answers relays, it asks the leader for a read index, hundreds of times a second. A gRPC call takes five times the
// CPU time of a 9-octet request on a dedicated connection. So these requests use the Raft port, on connections with a special
// preamble. A node that gets no answer here retries by gRPC, which also returns the reason for a failure.

// IndexRequest asks another node for its read index, or only for its term.
type IndexRequest struct {
	NodeID    string // the id of the requesting node; at most 255 octets
	ClusterID string // the cluster id of the requesting node; at most 255 octets
	TermOnly  bool
	LastIndex uint64 // the last index in the requesting node's log
	Idle      bool   // the requesting node is serving no reads; see CommitNotifier.Follow
}

// IndexAnswer is the answer to an IndexRequest.
type IndexAnswer struct {
	Index    uint64 // the read index; 0 if IndexRequest.TermOnly was set
	Term     uint64
	Unproven bool // the requesting node must confirm that Term is still current before it uses Index
}

// IndexAsker asks other nodes for read indexes. *Transport implements it.
type IndexAsker interface {
	// AskIndex asks a server for its read index or term. It fails immediately if another request to this server is in progress, or
	// if there is no connection yet. In the second case it opens a connection in the background for later calls.
	AskIndex(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, r IndexRequest) (IndexAnswer, error)
}

var _ IndexAsker = (*Transport)(nil)

// Errors of AskIndex. The caller asks by gRPC instead.
var (
	errNotConnected = errors.New("no connection for read indexes yet")
	errAsking       = errors.New("another read index is being asked for")
	errNoIndex      = errors.New("the node gives no read index")
)

const (
	askTerm  byte = 1
	askIndex byte = 2
	askIdle  byte = 3 // askIndex from an idle node

	answerNone     byte = 0 // no read index: the node does not lead, or cannot answer
	answerProven   byte = 1
	answerUnproven byte = 2

	questionOctets = 1 + 8     // kind, last index
	answerOctets   = 1 + 8 + 8 // kind, index, term

	redialPause   = time.Second
	indexPatience = time.Second
)

// AnswerIndexes sets the callback that answers the read index requests of other nodes. Call it before Raft starts.
func (t *Transport) AnswerIndexes(answer func(context.Context, IndexRequest) (IndexAnswer, error)) {
	t.layer.answerIndex.Store(&answer)
}

// answerIndexes answers the requests of the node named in r, until the node closes the connection.
func (l *Layer) answerIndexes(c net.Conn, r IndexRequest) {
	defer c.Close()
	answer := l.answerIndex.Load()
	if answer == nil {
		return
	}
	var question [questionOctets]byte
	var out [answerOctets]byte
	for {
		if _, err := io.ReadFull(c, question[:]); err != nil {
			return // the other node has closed the connection, or is gone
		}
		r.TermOnly, r.Idle, r.LastIndex = question[0] == askTerm, question[0] == askIdle, binary.BigEndian.Uint64(question[1:])
		a, err := (*answer)(l.dialing, r)
		switch {
		case err != nil:
			out, a = [answerOctets]byte{answerNone}, IndexAnswer{}
		case a.Unproven:
			out[0] = answerUnproven
		default:
			out[0] = answerProven
		}
		binary.BigEndian.PutUint64(out[1:], a.Index)
		binary.BigEndian.PutUint64(out[9:], a.Term)
		if _, err := c.Write(out[:]); err != nil {
			return
		}
	}
}

// readAsker reads what follows the preamble of a connection for read indexes: the asking node's id and its cluster's.
func readAsker(c io.Reader) (r IndexRequest, err error) {
	r.NodeID, err = readName(c)
	if err == nil {
		r.ClusterID, err = readName(c)
	}
	return r, err
}

// indexLine is the connection on which this node asks another for read indexes.
type indexLine struct {
	asking  sync.Mutex // held during a request
	conn    net.Conn   // nil: none
	addr    raft.ServerAddress
	cluster string
	again   time.Time // the earliest time of the next attempt to connect

	open     int           // unanswered requests: the newest one and earlier abandoned ones
	heard    time.Time     // time of the newest answer, or of the first request after it
	patience time.Duration // how long to keep the connection without an answer
	late     bool          // a read deadline may be left over from an earlier call
	in       [answerOctets]byte
	got      int // number of octets received into the field in
}

// AskIndex asks another node for its read index or term.
func (t *Transport) AskIndex(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, r IndexRequest) (IndexAnswer, error) {
	v, _ := t.lines.LoadOrStore(id, &indexLine{patience: t.layer.patience})
	l := v.(*indexLine)
	if !l.asking.TryLock() {
		return IndexAnswer{}, errAsking
	}
	if l.conn != nil && (l.addr != addr || l.cluster != r.ClusterID) {
		l.hangUp()
	}
	if l.conn == nil {
		dial := func() {
			defer l.asking.Unlock()
			l.dial(t.layer, id, addr, r)
		}
		if time.Now().Before(l.again) || !t.layer.begin(dial) {
			l.asking.Unlock()
		}
		return IndexAnswer{}, errNotConnected
	}
	defer l.asking.Unlock()
	conn := l.conn
	if l.late {
		_ = conn.SetReadDeadline(time.Time{}) // a closed connection fails at the next line that uses it
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })
	a, err := l.ask(r)
	l.late = !stop() || errors.Is(err, os.ErrDeadlineExceeded)
	return a, err
}

// dial opens the connection, sends this node's ids, and asks for the term. So even a connection that stays idle has had one
// answer.
func (l *indexLine) dial(layer *Layer, id raft.ServerID, addr raft.ServerAddress, r IndexRequest) {
	l.again = time.Now().Add(redialPause)
	conn, err := layer.connect(context.Background(), target(id, addr), dialTimeout, magicIndex)
	if err != nil {
		return // the caller falls back to gRPC, which reports the error
	}
	l.conn, l.addr, l.cluster = conn, addr, r.ClusterID
	l.open, l.got, l.late = 0, 0, true
	_, err = conn.Write(appendName(appendName(nil, r.NodeID), r.ClusterID))
	if err == nil {
		err = conn.SetReadDeadline(time.Now().Add(dialTimeout))
	}
	if err == nil {
		_, err = l.ask(IndexRequest{TermOnly: true})
	}
	if err != nil && !errors.Is(err, errNoIndex) && l.conn != nil {
		l.hangUp()
	}
}

func (l *indexLine) hangUp() {
	_ = l.conn.Close()
	l.conn = nil
}

// ask sends one question and waits for its answer. It closes the connection after an error, and when there has been no answer for a while.
func (l *indexLine) ask(r IndexRequest) (a IndexAnswer, err error) {
	var question [questionOctets]byte
	switch {
	case r.TermOnly:
		question[0] = askTerm
	case r.Idle:
		question[0] = askIdle
	default:
		question[0] = askIndex
	}
	binary.BigEndian.PutUint64(question[1:], r.LastIndex)
	if l.open == 0 {
		l.heard = time.Now()
	}
	if _, err = l.conn.Write(question[:]); err == nil {
		l.open++
		err = l.readAnswer()
	}
	if err != nil {
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(l.heard) > l.patience {
			l.hangUp()
		}
		return a, fmt.Errorf("ask for a read index: %w", err)
	}
	if l.in[0] == answerNone {
		return a, errNoIndex
	}
	return IndexAnswer{Index: binary.BigEndian.Uint64(l.in[1:]), Term: binary.BigEndian.Uint64(l.in[9:]), Unproven: l.in[0] != answerProven}, nil
}

// readAnswer reads the answer to the newest request. It discards the answers to abandoned requests, which arrive first and are
// outdated.
func (l *indexLine) readAnswer() error {
	for l.open > 0 {
		n, err := io.ReadFull(l.conn, l.in[l.got:])
		l.got += n
		if err != nil {
			return err
		}
		l.got, l.heard = 0, time.Now()
		l.open--
	}
	return nil
}
