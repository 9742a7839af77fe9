package transport

import (
	"errors"

	"github.com/hashicorp/raft"
)

// Raft's main loop puts committed entries into a queue for the state machine, and waits while that queue is full. Meanwhile it answers no
// heartbeat and no vote, and a leader that gets no answers steps down. So if the state machine of a follower is behind, the follower still
// stores all entries at once, but Raft learns of their commit only as fast as the state machine applies them. Raft's protocol allows that:
// a leader may report a commit at any later time.

// ErrRestoring says that this node cannot lead yet. This node's Raft gets it when it wants to ask for pre-votes, and a leader gets it when
// it wants to hand leadership to this node.
var ErrRestoring = errors.New("this node cannot lead before it has restored its state")

// Pacing says what Raft may do while the state machine is behind. Its functions are called from many goroutines.
type Pacing struct {
	Commits func() uint64 // the index up to which Raft may hear that the log is committed; 0 while the newest snapshot is restored
	MayLead func() bool   // whether the node could work as the leader: only then does it ask for votes, or take leadership that is handed to it
}

// paced is a transport as Raft sees it.
type paced struct {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
	Pacing
	layer *Layer
	inbox chan raft.RPC
}

// Pace returns the transport for Raft. link is t, or what was put around it.
func (t *Transport) Pace(link raft.Transport, pacing Pacing) raft.Transport {
	p := &paced{Transport: link, WithPreVote: t, WithClose: t, Pacing: pacing, layer: t.layer, inbox: t.inbox}
	if l, ok := link.(raft.WithPreVote); ok {
		p.WithPreVote = l
	}
	if l, ok := link.(raft.WithClose); ok {
		p.WithClose = l
	}
	from := link.Consumer()
	t.layer.begin(func() { p.receive(from) })
	return p
}

// Consumer is where Raft gets the messages of other nodes.
func (p *paced) Consumer() <-chan raft.RPC { return p.inbox }

// RequestPreVote asks the server with the id whether it would vote, unless this node could not lead.
func (p *paced) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !p.MayLead() {
		return ErrRestoring
	}
	return p.WithPreVote.RequestPreVote(id, addr, req, resp)
}

// receive hands messages to Raft until the layer is closed.
func (p *paced) receive(from <-chan raft.RPC) {
	var known uint64 // the newest message that was complete, and passed on whole, ended at this index
	for {
		select {
		case rpc := <-from:
			switch req := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				if fromDeposed(req) {
					rpc.Respond(&raft.AppendEntriesResponse{}, ErrDeposed)
					continue
				}
				req.LeaderCommitIndex = min(req.LeaderCommitIndex, shownLast(req), p.Commits())
				if index := complete(req); index > 0 {
					if index == known {
						rpc = p.layer.markNeedless(rpc)
					}
					known = index
				}
			case *raft.TimeoutNowRequest: // Raft would stand for election without asking for pre-votes; leaders of older versions may choose this node
				if !p.MayLead() {
					rpc.Respond(&raft.TimeoutNowResponse{}, ErrRestoring)
					continue
				}
			}
			select {
			case p.inbox <- rpc:
			case <-p.layer.done:
				return
			}
		case <-p.layer.done:
			return
		}
	}
}

// shownLast returns the newest entry that a leader's message proves this node to share with it. Raft's protocol allows a follower to commit no
// further, but the library would commit up to the follower's own last entry: entries behind that one may be of a former leader, and then no
// majority ever had them.
func shownLast(req *raft.AppendEntriesRequest) uint64 {
	if n := len(req.Entries); n > 0 {
		return req.Entries[n-1].Index
	}
	return req.PrevLogEntry
}
