package transport

import (
	"bufio"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's main loop puts committed entries into a queue for the state machine, and waits while that queue is full. Meanwhile it answers no
// heartbeat and no vote, and a leader that gets no answers steps down. So if the state machine of a follower is behind, the follower still
// stores all entries at once, but Raft learns of their commit only as fast as the state machine applies them. Raft's protocol allows that:
// a leader may report a commit at any later time.

// ErrRestoring means that a node cannot become leader before it has restored its state. It is returned when this node's Raft asks
// for pre-votes, and when a leader tries to transfer leadership to this node.
var ErrRestoring = errors.New("this node cannot lead before it has restored its state")

// Pacing holds the callbacks that slow Raft down while the state machine is behind. They must be safe for concurrent use.
type Pacing struct {
	Commits func() uint64 // returns the highest commit index that Raft may learn of; 0 while the newest snapshot is being restored
	MayLead func() bool   // reports whether the node could work as leader; if not, the node requests no votes and refuses leadership transfers

	// Writes reports whether the node waits for a disk that still works, and knows of no later term. Nil: never. See heartbeat.go.
	Writes func(term uint64) bool
	// Awaits reports whether this node still leads the term, and may wait for a server that does not answer. Nil: never. See heartbeat.go.
	Awaits func(id raft.ServerID, term uint64) bool
	// Patience is how long a heartbeat waits for Raft before Writes is asked.
	Patience time.Duration
}

// paced is the transport that Raft uses. It applies Pacing to the messages.
type paced struct {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
	Pacing
	layer    *Layer
	inbox    chan raft.RPC
	arriving *atomic.Pointer[arrivingSnapshot]
	term     func() uint64 // returns this node's current term
	preVotes latePreVotes
	known    uint64   // commit index of the last empty message that reported the leader's whole log as committed; only receive uses this field
	pulses   sync.Map // maps each raft.ServerID to the channel that the method pulse returns
}

// Pace returns the transport that the caller must give to Raft. This transport uses the callbacks in Pacing to slow Raft down while the
// state machine is behind. The argument link is t itself, or a wrapper around t.
func (t *Transport) Pace(link raft.Transport, pacing Pacing) raft.Transport {
	p := &paced{Transport: link, WithPreVote: t, WithClose: t, Pacing: pacing, layer: t.layer, inbox: t.inbox, arriving: &t.arriving, term: t.currentTerm}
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

// Consumer returns the channel on which Raft receives the messages of other nodes.
func (p *paced) Consumer() <-chan raft.RPC { return p.inbox }

// RequestPreVote asks the server with the id whether it would vote, unless this node could not lead.
func (p *paced) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !p.MayLead() {
		return ErrRestoring
	}
	return p.WithPreVote.RequestPreVote(id, addr, req, resp)
}

// receive hands messages to Raft, in order, until the layer is closed.
func (p *paced) receive(from <-chan raft.RPC) {
	var waiting []raft.RPC // at most one for each connection
	var late <-chan time.Time
	timer := time.NewTimer(p.Patience)
	defer timer.Stop()
	for {
		var inbox chan<- raft.RPC
		var next raft.RPC
		if len(waiting) > 0 {
			inbox, next = p.inbox, waiting[0]
		}
		if p.Writes == nil || !slices.ContainsFunc(waiting, hasHeartbeat) {
			late = nil
		} else if late == nil {
			timer.Reset(p.Patience)
			late = timer.C
		}
		select {
		case rpc := <-from:
			if p.admit(&rpc) {
				waiting = append(waiting, rpc)
			}
		case inbox <- next:
			waiting = slices.Delete(waiting, 0, 1)
		case <-late:
			late = nil
			waiting = slices.DeleteFunc(waiting, p.answerHeartbeat)
		case <-p.layer.done:
			return
		}
	}
}

// admit prepares a message for Raft. It returns false if the message is refused, or is passed on later.
func (p *paced) admit(rpc *raft.RPC) bool {
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if fromDeposed(req) {
			rpc.Respond(&raft.AppendEntriesResponse{}, ErrDeposed)
			return false
		}
		req.LeaderCommitIndex = min(req.LeaderCommitIndex, shownLast(req), p.Commits())
		if index := complete(req); index > 0 {
			if index == p.known {
				*rpc = p.layer.markNeedless(*rpc)
			}
			p.known = index
		}
	case *raft.RequestPreVoteRequest:
		*rpc = p.layer.beforeAnswer(*rpc, func(answer raft.RPCResponse) {
			if resp, ok := answer.Response.(*raft.RequestPreVoteResponse); ok {
				p.preVotes.review(req, resp, p.term())
			}
		})
	case *raft.InstallSnapshotRequest:
		snapshot := *rpc
		p.layer.begin(func() { p.passSnapshot(snapshot, req.Size) })
		return false
	// This request makes Raft stand for election without asking for pre-votes. So refuse it if this node must not become the leader.
	case *raft.TimeoutNowRequest:
		if !p.MayLead() {
			rpc.Respond(&raft.TimeoutNowResponse{}, ErrRestoring)
			return false
		}
	}
	return true
}

// snapshotHead is a number of octets that needs several packets of the largest size.
const snapshotHead = 32 << 10

// passSnapshot hands a snapshot to Raft once its first packets have arrived. Raft does not vote while it reads one. So behind a line that loses
// large packets, this node could not help to elect another leader.
func (p *paced) passSnapshot(rpc raft.RPC, size int64) {
	data := bufio.NewReaderSize(rpc.Reader, snapshotHead)
	if _, err := data.Peek(int(min(size, snapshotHead))); err != nil {
		rpc.Respond(&raft.InstallSnapshotResponse{}, fmt.Errorf("read the beginning of a snapshot: %w", err))
		return
	}
	s := &arrivingSnapshot{data: data, size: size, shown: p.arriving}
	rpc.Reader = s
	select {
	case p.inbox <- p.layer.beforeAnswer(rpc, func(raft.RPCResponse) { s.hide() }):
	case <-p.layer.done:
	}
}

// shownLast returns the index of the newest entry that req proves to be the same on the leader and this node. The Raft protocol
// allows a follower to commit no further. The library would commit up to the follower's last entry, but the later entries may
// come from a former leader and never have reached a majority.
func shownLast(req *raft.AppendEntriesRequest) uint64 {
	if n := len(req.Entries); n > 0 {
		return req.Entries[n-1].Index
	}
	return req.PrevLogEntry
}
