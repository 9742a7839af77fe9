package raftlogger

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/shell"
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
	case "no known peers, aborting election": // the node is in no cluster yet, and logs why
		return true
	case "clearing log suffix": // entries of an earlier leader that no majority had: they were never reported as committed
		return true
	case "heartbeat timeout reached, starting election": // the node has just started, and has not had a leader yet
		return argument[raft.ServerID](args) == ""
	case "failed to contact": // the next such line, at most 1.8 s after the last contact, is a warning
		return argument[time.Duration](args) < time.Second
	}
	return false
}

// unanswered has what Raft's library logs of a member that does not answer the leader, again and again. One warning in plain words replaces them.
var unanswered = map[string]bool{"failed to contact": true, "failed to heartbeat to": true, "failed to appendEntries to": true}

// unansweredPause is how long the leader does not warn again of the same member.
const unansweredPause = 10 * time.Minute

// replaces reports whether a warning of ours says what this one of Raft's library does, and logs it if it is due.
func (s *sink) replaces(msg string, args []any) bool {
	if !unanswered[msg] || s.MemberName == nil {
		return false
	}
	name := s.MemberName(argument[raft.ServerID](args), cmp.Or(argument[raft.Server](args).Address, argument[raft.ServerAddress](args)))
	if name == "" {
		return false
	}
	warned, known := s.warned[name]
	if !known || time.Since(warned) >= unansweredPause {
		s.warned[name] = time.Now()
		log := s.to
		if err := argument[error](args); err != nil { // perhaps it runs, and refuses
			log = log.With("error", err)
		}
		log.Warn(name + " does not answer the leader: start it, or repair the network between them. Only if it is gone for good, take it out of the cluster forever with: " + shell.Command("leasehold remove %s", name))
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

type span struct{ first, last time.Time }

// lasts notes that a message has come, and reports whether it has been coming for longer than is normal.
func (s *sink) lasts(msg string) bool {
	now := time.Now()
	seen := s.passing[msg]
	if now.Sub(seen.last) > passingGap {
		seen.first = now
	}
	seen.last = now
	s.passing[msg] = seen
	return now.Sub(seen.first) >= passingPatience
}

// lacksEntry is a warning of Raft's library: a follower heard of a commit before it had the entry (see transport.CommitNotifier). That is normal while its
// disk is busy. If the entry is really missing, the leader warns that it sends older ones.
const lacksEntry = "failed to get previous log"

func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Trace:
		return slog.LevelDebug - 4
	case hclog.Debug:
		return slog.LevelDebug
	case hclog.Warn:
		return slog.LevelWarn
	case hclog.Error:
		return slog.LevelError
	}
	return slog.LevelInfo
}

// level is the level that a message of Raft's library has in the node's log.
func (s *sink) level(level hclog.Level, msg string, args []any) slog.Level {
	l := slogLevel(level)
	switch {
	case msg == lacksEntry:
		return slog.LevelDebug
	case l < slog.LevelWarn:
		return l
	case s.Planned != nil && s.Planned(msg, args):
		return slog.LevelDebug
	case ordinary(msg, args), passing[msg] && !s.lasts(msg), s.replaces(msg, args):
		return slog.LevelInfo
	}
	return l
}
