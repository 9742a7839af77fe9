package replica

import (
	"errors"
	"io"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/raftlogger"
	"github.com/leasehold/leasehold/cluster/transport"
)

// raftLogger returns the logger for the Raft library.
func (rep *Replica) raftLogger() hclog.Logger {
	return raftlogger.New(rep.log, raftlogger.Options{Planned: rep.planned, MemberName: rep.memberName})
}

// planned reports whether an error of Raft's library was to be expected: this node or the other one stops as planned, or the transport has
// deliberately not sent a message.
func (rep *Replica) planned(msg string, args []any) bool {
	switch msg {
	case "peer has newer term, stopping replication": // the new leader, to which this node has handed leadership over
		return rep.draining.Load()
	case "failed to accept connection", "failed to decode incoming command", "failed to flush response", "failed to take snapshot",
		"failed to appendEntries to", "failed to pipeline appendEntries", "failed to start pipeline replication to", "failed to heartbeat to",
		"failed to make requestVote RPC", "failed to install snapshot", "failed to send snapshot to", "failed to contact",
		"heartbeat timeout reached, starting election":
	case "failed to contact quorum of nodes, stepping down": // if there is no new leader soon, Raft logs other warnings
		return rep.quorumStops()
	default:
		return false
	}
	if rep.stopping.Load() || rep.DiskStalled() != nil {
		return true
	}
	for _, a := range args {
		planned := false
		switch a := a.(type) {
		case error:
			planned = errors.Is(a, transport.ErrHeld) || errors.Is(a, transport.ErrReplaced) || errors.Is(a, transport.ErrRestoring) || errors.Is(a, transport.ErrDeposed) ||
				(msg == "failed to decode incoming command" || msg == "failed to flush response") && hungUp(a)
		case raft.Server:
			planned = rep.leaves(a.Address)
		case raft.ServerAddress:
			planned = rep.leaves(a)
		case raft.ServerID:
			planned = rep.Gossiped()[string(a)].Stopping
		}
		if planned {
			return true
		}
	}
	return false
}

// quorumStops reports whether so many voters stop, or have stopped, as planned that the rest is no majority.
func (rep *Replica) quorumStops() bool {
	voters, err := rep.Voters()
	if err != nil {
		return true // Raft has ended
	}
	peers, stay := rep.Gossiped(), 0
	for _, v := range voters {
		if id := string(v.ID); !peers[id].Stopping && (id != rep.ID() || !rep.draining.Load()) {
			stay++
		}
	}
	return !IsMajority(stay, len(voters))
}

// leaves reports whether the member at an address has announced by gossip that it is stopping, and has not started again.
func (rep *Replica) leaves(at raft.ServerAddress) bool {
	for _, p := range rep.Gossiped() {
		if p.RaftAddress == contract.PlaceOf(at).Raft {
			return p.Stopping
		}
	}
	return false
}

// hungUp reports whether an error only means that the other node has closed the connection, or cannot be reached. That node's log says why, and
// the leader warns of members that do not answer.
func hungUp(err error) bool {
	if hidden, ok := err.(causer); ok { // go-msgpack wraps errors that occur in the middle of a message
		err = hidden.Cause()
	}
	for _, end := range []error{syscall.ECONNRESET, syscall.EPIPE, syscall.ETIMEDOUT, syscall.EHOSTUNREACH, io.EOF, io.ErrUnexpectedEOF} {
		if errors.Is(err, end) {
			return true
		}
	}
	return false
}

// memberName is the name of the member with the id or, if that is empty, at the address; empty if it is not known.
func (rep *Replica) memberName(id raft.ServerID, at raft.ServerAddress) string {
	if id != "" {
		s, _ := rep.Server(string(id))
		at = s.Address
	}
	return contract.PlaceOf(at).Name
}

// causer is an error of go-msgpack, which has no Unwrap method and does not export its type.
type causer interface{ Cause() error }
