package cluster

import (
	"errors"
	"io"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's library logs warnings that are normal in every election, start and stop. An operator who looks for warnings should only find real
// trouble.
const (
	passingPatience = 10 * time.Second // if a message in passing still comes after this long, it is trouble
	passingGap      = 5 * time.Second  // after a pause of this length, such a message is about something new: elections repeat every one to two seconds
)

// passing has warnings and errors of Raft's library that are normal for a moment, and trouble only if they last.
var passing = map[string]bool{
	// A new leader does not know how far the others' logs reach. It finds out by going back.
	"appendEntries rejected, sending older logs": true,
	// When all nodes start together, or the last of them stop, several stand for election, and some of them do not answer yet, or have stopped.
	"Election timeout reached, restarting election": true,
	"failed to make requestVote RPC":                true,
	// A node whose log lacks entries that others have is not elected.
	"rejecting vote request since our last term is greater":      true,
	"rejecting vote request since our last index is greater":     true,
	"rejecting pre-vote request since our last term is greater":  true,
	"rejecting pre-vote request since our last index is greater": true,
	// A node that has started again asks for votes if the leader has not found it yet.
	"rejecting vote request since we have a leader":     true,
	"rejecting pre-vote request since we have a leader": true,
}

// ordinary reports whether a warning of Raft's library is never trouble by itself.
func ordinary(msg string, args []any) bool {
	switch msg {
	case "no known peers, aborting election": // the node is in no cluster yet, and maintainMembership says why
		return true
	case "clearing log suffix": // entries of an earlier leader that no majority had: nobody was told that they are committed
		return true
	case "heartbeat timeout reached, starting election": // the node has just started, and has not had a leader yet
		return argument[raft.ServerID](args) == ""
	case "failed to contact": // the next such line, at most 1.8 s after the last contact, is a warning
		return argument[time.Duration](args) < time.Second
	}
	return false
}

// unanswered has what Raft's library logs of a member that does not answer the leader, again and again. Operators are told once, in plain words.
var unanswered = map[string]bool{"failed to contact": true, "failed to heartbeat to": true, "failed to appendEntries to": true}

// unansweredPause is how long the leader does not warn again of the same member.
const unansweredPause = 10 * time.Minute

// addressee is the name of the member that a line of Raft's library is about; empty if that is not known.
func (n *Node) addressee(args []any) string {
	at := argument[raft.ServerAddress](args)
	if s := argument[raft.Server](args); s.Address != "" {
		at = s.Address
	}
	if id := argument[raft.ServerID](args); id != "" {
		s, _ := n.server(string(id))
		at = s.Address
	}
	return placeOf(at).name
}

// replaces reports whether a warning of ours says what this one of Raft's library does, and logs it if it is due.
func (p *persistence) replaces(log *slog.Logger, msg string, args []any) bool {
	if !unanswered[msg] || p.addressee == nil {
		return false
	}
	name := p.addressee(args)
	if name == "" {
		return false
	}
	p.mu.Lock()
	told, known := p.told[name]
	due := !known || time.Since(told) >= unansweredPause
	if due {
		if p.told == nil {
			p.told = map[string]time.Time{}
		}
		p.told[name] = time.Now()
	}
	p.mu.Unlock()
	if due {
		if err := argument[error](args); err != nil { // perhaps it runs, and refuses
			log = log.With("error", err)
		}
		log.Warn(name + " does not answer the leader: start it, or repair the network between them. If it is gone for good, run: leasehold remove " + name)
	}
	return true
}

// argument is the first argument of a log line that has the type T; the zero value if there is none.
func argument[T any](args []any) (out T) {
	for _, a := range args {
		if v, ok := a.(T); ok {
			return v
		}
	}
	return out
}

// hungUp reports whether an error only means that the other node has closed the connection, or cannot be reached. That node's log says why, and
// the leader warns of members that do not answer.
func hungUp(err error) bool {
	if hidden, ok := err.(interface{ Cause() error }); ok { // of go-msgpack, in the middle of a message
		err = hidden.Cause()
	}
	for _, end := range []error{syscall.ECONNRESET, syscall.EPIPE, syscall.ETIMEDOUT, syscall.EHOSTUNREACH, io.EOF, io.ErrUnexpectedEOF} {
		if errors.Is(err, end) {
			return true
		}
	}
	return false
}

// persistence remembers since when each message in passing has been coming.
type persistence struct {
	mu    sync.Mutex
	lines map[string]span // by message

	addressee func(args []any) string // see Node.addressee; nil: not known
	told      map[string]time.Time    // when the log last had that a member does not answer, by its name
}

type span struct{ first, last time.Time }

// lasts notes that a message has come, and reports whether it has been coming for longer than is normal.
func (p *persistence) lasts(msg string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	s := p.lines[msg]
	if now.Sub(s.last) > passingGap {
		s.first = now
	}
	s.last = now
	if p.lines == nil {
		p.lines = map[string]span{}
	}
	p.lines[msg] = s
	return now.Sub(s.first) >= passingPatience
}

// level is the level of a warning or an error of Raft's library in the node's log.
func (p *persistence) level(l slog.Level, msg string, args []any) slog.Level {
	if ordinary(msg, args) || passing[msg] && !p.lasts(msg) {
		return slog.LevelInfo
	}
	return l
}
