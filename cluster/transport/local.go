package transport

import (
	"context"

	"github.com/hashicorp/raft"
)

// Flush waits until this node's Raft has handled all messages that it received before the call, or until ctx ends. Raft must use
// the transport that Pace returns.
func (t *Transport) Flush(ctx context.Context) error {
	return t.deliver(ctx, &raft.AppendEntriesRequest{RPCHeader: localHeader()}) // of term 0, so Raft ignores it
}

// StandForElection makes this node's Raft start an election immediately, as in a leadership transfer. The node skips the
// pre-vote, and voters answer even if they still have a leader. Raft must use the transport that Pace returns.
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
