package transport

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// unread is how many answers a pipeline keeps that nobody takes. Raft sends on for as long as it happens not to see that its
// reader has ended, which gets half as likely with each request.
const unread = 64

// AppendEntriesPipeline opens a pipeline of AppendEntries to the server with the id. Raft does that once it has caught up.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	t.loops.entries(id)
	t.loops.needless(id)
	inner, err := t.NetworkTransport.AppendEntriesPipeline(id, target(id, addr))
	if err != nil {
		return nil, err
	}
	p := &pipeline{AppendPipeline: inner, transport: t, answers: make(chan raft.AppendFuture, unread), closed: make(chan struct{})}
	p.passing.Go(p.pass)
	return p, nil
}

// pipeline is a pipeline whose messages can be held, and that keeps the answers that Raft does not take.
//
// Raft's reader of answers ends at the first that says no, or that is of a later term. The pipeline that is wrapped then waits for
// somebody to take the next answer, and Raft's writer, if it is sending just then, waits for the pipeline: forever. A leader
// in whom that happens sends the server only heartbeats and no entries, and cannot be shut down.
type pipeline struct {
	raft.AppendPipeline
	transport *Transport
	answers   chan raft.AppendFuture
	closed    chan struct{}
	closing   sync.Once
	passing   sync.WaitGroup
	known     atomic.Uint64 // the commit index that the follower needs no more: see rest.go
}

// AppendEntries sends a request without waiting for the answer to the one before.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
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

// Consumer is where the answers to Raft's requests can be taken from, in the order of the requests.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answers }

// pass takes answers from the pipeline of Raft's library that is wrapped.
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

// Close ends the pipeline of Raft's requests and its connection.
func (p *pipeline) Close() error {
	p.closing.Do(func() { close(p.closed) })
	err := p.AppendPipeline.Close()
	p.passing.Wait()
	return err
}
