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

// Before a node answers relays, it asks the leader for a read index, hundreds of times a second. A gRPC call for that takes five times as much
// processor time as a question of 9 octets on a connection of its own. So these questions come to the port of Raft, on connections whose
// preamble says so. Whoever gets no answer here asks by gRPC, which also tells the reason.

// IndexRequest asks another node for its read index, or only for its term.
type IndexRequest struct {
	NodeID    string // of the node that asks; at most 255 octets
	ClusterID string // as that node knows it; at most 255 octets
	TermOnly  bool
	LastIndex uint64 // of the asking node's log
	Idle      bool   // nobody reads from the asking node: see CommitNotifier.Follow
}

// IndexAnswer is the answer to an IndexRequest.
type IndexAnswer struct {
	Index    uint64 // 0 if only the term was asked for
	Term     uint64
	Unproven bool // the asking node must confirm the term
}

// IndexAsker asks other nodes for read indexes: *Transport.
type IndexAsker interface {
	// AskIndex asks the server with the id, at most one question at a time. It fails at once if there is no connection yet, and then opens one for later.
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

// AnswerIndexes sets what answers the questions of other nodes. It is called before Raft starts.
func (t *Transport) AnswerIndexes(answer func(context.Context, IndexRequest) (IndexAnswer, error)) {
	t.layer.answerIndex.Store(&answer)
}

// answerIndexes answers the questions of one node, which r names, until that closes the connection.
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
	if r.NodeID, err = readName(c); err == nil {
		r.ClusterID, err = readName(c)
	}
	return r, err
}

// indexLine is the connection on which this node asks another for read indexes.
type indexLine struct {
	asking  sync.Mutex // held for the whole of a question
	conn    net.Conn   // nil: none
	addr    raft.ServerAddress
	cluster string
	again   time.Time // no other attempt to connect before

	open     int           // questions without an answer: the newest, and before it those that were given up
	heard    time.Time     // the newest answer, or the first question after it
	patience time.Duration // how long there may be no answer
	late     bool          // the caller's context may still end a read
	in       [answerOctets]byte
	got      int // octets in in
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

// dial opens the connection, says who asks, and asks for the term: so a connection that is not used for a while has been answered once.
func (l *indexLine) dial(layer *Layer, id raft.ServerID, addr raft.ServerAddress, r IndexRequest) {
	l.again = time.Now().Add(redialPause)
	conn, err := layer.connect(context.Background(), target(id, addr), dialTimeout, magicIndex)
	if err != nil {
		return // whoever asks by gRPC instead learns what is wrong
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

// readAnswer reads the answer to the newest question. Answers to questions that were given up come before it, and are of no use: they are as old
// as their questions.
func (l *indexLine) readAnswer() error {
	for l.open > 0 {
		n, err := io.ReadFull(l.conn, l.in[l.got:])
		if l.got += n; err != nil {
			return err
		}
		l.got, l.heard = 0, time.Now()
		l.open--
	}
	return nil
}
