package transport

import (
	"context"

	"github.com/hashicorp/raft"
)

// Flush returns when this node's Raft has handled the messages that reached it before, or with ctx's error. Raft must read from Pace.
func (t *Transport) Flush(ctx context.Context) error {
	return t.deliver(ctx, &raft.AppendEntriesRequest{RPCHeader: localHeader()}) // of term 0, so Raft ignores it
}

// StandForElection makes this node's Raft stand at once, as if its leader had handed over. It asks for no pre-votes, and voters answer
// although they still have a leader. Raft must read from Pace.
func (t *Transport) StandForElection(ctx context.Context) error {
	return t.deliver(ctx, &raft.TimeoutNowRequest{RPCHeader: localHeader()})
}

func localHeader() raft.RPCHeader { return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax} }

// deliver gives a message to this node's own Raft, and waits for the answer.
func (t *Transport) deliver(ctx context.Context, message any) error {
	answer := make(chan raft.RPCResponse, 1)
	select {
	case t.inbox <- raft.RPC{Command: message, RespChan: answer}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case a := <-answer:
		return a.Error
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
