package clustertest

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/transport"
)

// wire wraps the Raft transport of one node, and applies the injected faults to its messages.
type wire struct {
	raft.Transport
	cluster *Cluster
	from    int
}

var (
	_ raft.WithPreVote     = (*wire)(nil)
	_ raft.WithClose       = (*wire)(nil)
	_ transport.IndexAsker = (*wire)(nil)
	_ transport.Prober     = (*wire)(nil)
)

// send applies the faults to the request, makes the call, and applies the faults to the reply.
func (w *wire) send(to raft.ServerID, kind Kind, call func() error) error {
	i := w.cluster.indexOf(string(to))
	if err := w.cluster.faults.pass(Message{From: w.from, To: i, Kind: kind}); err != nil {
		return err
	}
	if err := call(); err != nil {
		return err
	}
	return w.cluster.faults.pass(Message{From: i, To: w.from, Kind: kind, Reply: true})
}

func kindOf(req *raft.AppendEntriesRequest) Kind {
	if len(req.Entries) == 0 {
		return Heartbeat
	}
	return AppendEntries
}

// AppendEntries sends log entries or a heartbeat, subject to the injected faults.
func (w *wire) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return w.send(id, kindOf(req), func() error { return w.Transport.AppendEntries(id, addr, req, resp) })
}

// RequestVote asks a node for its vote, subject to the injected faults.
func (w *wire) RequestVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return w.send(id, RequestVote, func() error { return w.Transport.RequestVote(id, addr, req, resp) })
}

// RequestPreVote asks a node for a pre-vote, subject to the injected faults.
func (w *wire) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return w.send(id, RequestPreVote, func() error {
		return w.Transport.(raft.WithPreVote).RequestPreVote(id, addr, req, resp)
	})
}

// InstallSnapshot sends a Raft snapshot, subject to the injected faults.
func (w *wire) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return w.send(id, InstallSnapshot, func() error { return w.Transport.InstallSnapshot(id, addr, req, resp, data) })
}

// TimeoutNow asks a node to start an election immediately, subject to the injected faults.
func (w *wire) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return w.send(id, TimeoutNow, func() error { return w.Transport.TimeoutNow(id, addr, req, resp) })
}

// AskIndex asks a node for a read index or its term, subject to the injected faults.
func (w *wire) AskIndex(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, r transport.IndexRequest) (a transport.IndexAnswer, err error) {
	kind := ReadIndex
	if r.TermOnly {
		kind = Term
	}
	asker, ok := w.Transport.(transport.IndexAsker)
	if !ok {
		return a, errors.New("this transport asks for no read indexes")
	}
	err = w.send(id, kind, func() (err error) {
		a, err = asker.AskIndex(ctx, id, addr, r)
		return err
	})
	return a, err
}

// Probe probes a node. If the injected faults drop a probe or its answer, answered is not called for that probe.
func (w *wire) Probe(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, interval time.Duration, answered func(transport.Status)) error {
	prober, ok := w.Transport.(transport.Prober)
	if !ok {
		return errors.New("this transport sends no probes")
	}
	return prober.Probe(ctx, id, addr, interval, func(s transport.Status) {
		if w.send(id, Probe, func() error { return nil }) == nil {
			answered(s)
		}
	})
}

// Close closes the wrapped transport.
func (w *wire) Close() error { return w.Transport.(raft.WithClose).Close() }

// AppendEntriesPipeline opens a pipeline whose requests and replies are subject to the injected faults.
func (w *wire) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := w.Transport.AppendEntriesPipeline(id, addr)
	if err != nil {
		return nil, err
	}
	p := &pipeline{AppendPipeline: inner, wire: w, to: w.cluster.indexOf(string(id)), out: make(chan raft.AppendFuture), done: make(chan struct{})}
	go p.forward()
	return p, nil
}

type pipeline struct {
	raft.AppendPipeline
	wire *wire
	to   int
	out  chan raft.AppendFuture
	done chan struct{}
}

// AppendEntries sends a request on the pipeline, subject to the injected faults.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := p.wire.cluster.faults.pass(Message{From: p.wire.from, To: p.to, Kind: kindOf(req)}); err != nil {
		return nil, err
	}
	return p.AppendPipeline.AppendEntries(req, resp)
}

// Consumer returns the channel of replies. A dropped reply is delivered as a refusal, so that Raft sends the entries again.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.out }

// Close closes the pipeline and stops forwarding its replies.
func (p *pipeline) Close() error {
	close(p.done)
	return p.AppendPipeline.Close()
}

func (p *pipeline) forward() {
	for {
		select {
		case f := <-p.AppendPipeline.Consumer():
			if p.wire.cluster.faults.pass(Message{From: p.to, To: p.wire.from, Kind: kindOf(f.Request()), Reply: true}) != nil {
				*f.Response() = raft.AppendEntriesResponse{} // a refusal makes Raft resend, as after a lost connection
			}
			select {
			case p.out <- f:
			case <-p.done:
				return
			}
		case <-p.done:
			return
		}
	}
}
