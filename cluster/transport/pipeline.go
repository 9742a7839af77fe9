package transport

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// unread is the number of answers that a pipeline buffers. After Raft's reader has ended, Raft's writer keeps sending until it
// notices; the chance that it has not noticed halves with each request.
const unread = 64

// AppendEntriesPipeline opens a pipeline of AppendEntries requests to a server. Raft calls it once the server has caught up.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	t.loops.entries(id)
	t.loops.needless(id)
	inner, err := t.NetworkTransport.AppendEntriesPipeline(id, target(id, addr))
	if err != nil {
		return nil, err
	}
	p := &pipeline{AppendPipeline: inner, transport: t, handOver: t.handOverTo(id), answers: make(chan raft.AppendFuture, unread), closed: make(chan struct{})}
	p.passing.Go(p.pass)
	return p, nil
}

// pipeline wraps the library's pipeline. It obeys Transport.Hold, and buffers the answers that Raft does not read.
//
// Raft stops reading answers at the first refusal or later term. The library's pipeline then blocks on delivering the next
// answer, and Raft's writer, if it is sending at that moment, blocks on the pipeline forever. Without the buffer, such a leader
// would send the server only heartbeats and no entries, and could not shut down.
type pipeline struct {
	raft.AppendPipeline
	transport *Transport
	handOver  *handOver
	answers   chan raft.AppendFuture
	closed    chan struct{}
	closing   sync.Once
	passing   sync.WaitGroup
	known     atomic.Uint64 // a commit index that need not be repeated to the follower; see rest.go
}

// AppendEntries sends a request without waiting for the answer to the previous request.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.handOver.turnsLeft.Add(-1)
	if index := complete(req); index > 0 && index == p.known.Load() && p.transport.rest.wait(index, p.transport.layer.dialing.Done()) {
		return nil, nil // Raft does not use the future, and sends the new entry next
	}
	if p.transport.held() {
		return nil, ErrHeld
	}
	if p.transport.deposed(req.Term) {
		return nil, ErrDeposed
	}
	return p.AppendPipeline.AppendEntries(req, resp)
}

// Consumer returns the channel of answers, which arrive in the order of the requests.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answers }

// pass copies answers from the library's pipeline to the buffer.
func (p *pipeline) pass() {
	for {
		select {
		case answer := <-p.AppendPipeline.Consumer():
			if resp := answer.Response(); resp.Success && resp.NoRetryBackoff {
				p.known.Store(complete(answer.Request()))
			}
			select {
			case p.answers <- answer:
			case <-p.closed:
				return
			}
		case <-p.closed:
			return
		}
	}
}

// Close closes the pipeline and its connection.
func (p *pipeline) Close() error {
	p.closing.Do(func() { close(p.closed) })
	err := p.AppendPipeline.Close()
	p.passing.Wait()
	return err
}
