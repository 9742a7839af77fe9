package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/transport"
)

// bridge is an hclog.Logger that writes to slog, for Raft.
type bridge struct {
	to      *slog.Logger
	name    string
	args    []any
	planned func(msg string, args []any) bool // whether an error is the result of something planned; nil: none is
	lasting *persistence
}

var _ hclog.Logger = (*bridge)(nil)

func raftLogger(to *slog.Logger) hclog.Logger {
	return &bridge{to: to.With("component", "raft"), name: "raft", lasting: &persistence{}}
}

// raftLogger is where Raft's library logs while the node runs.
func (n *Node) raftLogger() hclog.Logger {
	return &bridge{to: n.log.With("component", "raft"), name: "raft", planned: n.planned, lasting: &persistence{addressee: n.addressee}}
}

// planned reports whether an error of Raft's library was to be expected: this node or the other one stops as planned, or the transport has
// deliberately not sent a message.
func (n *Node) planned(msg string, args []any) bool {
	switch msg {
	case "peer has newer term, stopping replication": // the new leader, to which this node has handed leadership over
		return n.draining.Load()
	case "failed to accept connection", "failed to decode incoming command", "failed to flush response", "failed to take snapshot",
		"failed to appendEntries to", "failed to pipeline appendEntries", "failed to start pipeline replication to", "failed to heartbeat to",
		"failed to make requestVote RPC", "failed to install snapshot", "failed to send snapshot to", "failed to contact",
		"heartbeat timeout reached, starting election":
	case "failed to contact quorum of nodes, stepping down": // if there is no new leader soon, Raft logs other warnings
		return n.quorumStops()
	default:
		return false
	}
	if n.stopping.Load() {
		return true
	}
	for _, a := range args {
		planned := false
		switch a := a.(type) {
		case error:
			planned = errors.Is(a, transport.ErrReplaced) || errors.Is(a, transport.ErrRestoring) || errors.Is(a, transport.ErrDeposed) ||
				(msg == "failed to decode incoming command" || msg == "failed to flush response") && hungUp(a)
		case raft.Server:
			planned = n.leaves(a.Address)
		case raft.ServerAddress:
			planned = n.leaves(a)
		case raft.ServerID:
			planned = n.peers()[string(a)].Stopping
		}
		if planned {
			return true
		}
	}
	return false
}

// quorumStops reports whether so many voters stop, or have stopped, as planned that the rest is no majority.
func (n *Node) quorumStops() bool {
	voters, err := n.voters()
	if err != nil {
		return true // Raft has ended
	}
	peers, stay := n.peers(), 0
	for _, v := range voters {
		if id := string(v.ID); !peers[id].Stopping && (id != n.ID() || !n.draining.Load()) {
			stay++
		}
	}
	return !isMajority(stay, len(voters))
}

// leaves reports whether the member at an address has said by gossip that it stops, and has not started again.
func (n *Node) leaves(at raft.ServerAddress) bool {
	for _, p := range n.peers() {
		if p.RaftAddress == placeOf(at).raft {
			return p.Stopping
		}
	}
	return false
}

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

// lacksEntry is a warning of Raft's library: a follower heard of a commit before it had the entry (see transport.CommitNotifier). That is normal while its
// disk is busy. If the entry is really missing, the leader warns that it sends older ones.
const lacksEntry = "failed to get previous log"

// Log writes one line of Raft's library to the node's log.
func (b *bridge) Log(level hclog.Level, msg string, args ...any) {
	l := slogLevel(level)
	switch {
	case msg == lacksEntry || l >= slog.LevelWarn && b.planned != nil && b.planned(msg, args):
		l = slog.LevelDebug
	case l >= slog.LevelWarn:
		if l = b.lasting.level(l, msg, args); l >= slog.LevelWarn && b.lasting.replaces(b.to, msg, args) {
			l = slog.LevelInfo
		}
	}
	if !b.to.Enabled(context.Background(), l) {
		return
	}
	args = slices.Clone(args)
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	b.to.Log(context.Background(), l, msg, args...)
}

// Trace writes a message of Raft's library at slog.LevelDebug-4.
func (b *bridge) Trace(msg string, args ...any) { b.Log(hclog.Trace, msg, args...) }

// Debug writes a message of Raft's library at slog.LevelDebug.
func (b *bridge) Debug(msg string, args ...any) { b.Log(hclog.Debug, msg, args...) }

// Info writes a message of Raft's library at slog.LevelInfo.
func (b *bridge) Info(msg string, args ...any) { b.Log(hclog.Info, msg, args...) }

// Warn writes a message of Raft's library at slog.LevelWarn.
func (b *bridge) Warn(msg string, args ...any) { b.Log(hclog.Warn, msg, args...) }

// Error writes a message of Raft's library at slog.LevelError.
func (b *bridge) Error(msg string, args ...any) { b.Log(hclog.Error, msg, args...) }

func (b *bridge) enabled(l hclog.Level) bool { return b.to.Enabled(context.Background(), slogLevel(l)) }

// IsTrace reports whether Raft's library may write at Trace: whether the node's log takes it.
func (b *bridge) IsTrace() bool { return b.enabled(hclog.Trace) }

// IsDebug reports whether Raft's library may write at Debug: whether the node's log takes it.
func (b *bridge) IsDebug() bool { return b.enabled(hclog.Debug) }

// IsInfo reports whether Raft's library may write at Info: whether the node's log takes it.
func (b *bridge) IsInfo() bool { return b.enabled(hclog.Info) }

// IsWarn reports whether Raft's library may write at Warn: whether the node's log takes it.
func (b *bridge) IsWarn() bool { return b.enabled(hclog.Warn) }

// IsError reports whether Raft's library may write at Error: whether the node's log takes it.
func (b *bridge) IsError() bool { return b.enabled(hclog.Error) }

// ImpliedArgs is what Raft's library has added to each of its lines by With.
func (b *bridge) ImpliedArgs() []any { return b.args }

// With adds attributes to every line that Raft's library writes to the node's log.
func (b *bridge) With(args ...any) hclog.Logger {
	return &bridge{to: b.to.With(args...), name: b.name, args: append(slices.Clip(b.args), args...), planned: b.planned, lasting: b.lasting}
}

// Name is the name of the part of Raft's library that logs.
func (b *bridge) Name() string { return b.name }

// Named adds to the name of the part of Raft's library that logs.
func (b *bridge) Named(name string) hclog.Logger { return b.ResetNamed(b.name + "." + name) }

// ResetNamed sets the name of the part of Raft's library that logs.
func (b *bridge) ResetNamed(name string) hclog.Logger {
	return &bridge{to: b.to.With("component", name), name: name, args: b.args, planned: b.planned, lasting: b.lasting}
}

// SetLevel does nothing: the level of the node's log counts for Raft's library too.
func (b *bridge) SetLevel(hclog.Level) {}

// GetLevel is the lowest level at which the node's log takes lines of Raft's library.
func (b *bridge) GetLevel() hclog.Level {
	for _, l := range []hclog.Level{hclog.Trace, hclog.Debug, hclog.Info, hclog.Warn} {
		if b.enabled(l) {
			return l
		}
	}
	return hclog.Error
}

// StandardLogger is a log.Logger by which Raft's library writes to the node's log at slog.LevelInfo.
func (b *bridge) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(b.to.Handler(), slog.LevelInfo)
}

// StandardWriter is the writer of StandardLogger, for Raft's library.
func (b *bridge) StandardWriter(o *hclog.StandardLoggerOptions) io.Writer {
	return b.StandardLogger(o).Writer()
}
