package clustertest

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/transport"
)

// wire is Raft's transport of one node with the cluster's faults in it.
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

// send passes, through a test's faults, the request, makes the call and passes the reply.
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

// AppendEntries sends Raft's entries or a heartbeat, through a test's faults.
func (w *wire) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return w.send(id, kindOf(req), func() error { return w.Transport.AppendEntries(id, addr, req, resp) })
}

// RequestVote asks for a vote in Raft's election, through a test's faults.
func (w *wire) RequestVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return w.send(id, RequestVote, func() error { return w.Transport.RequestVote(id, addr, req, resp) })
}

// RequestPreVote asks whether a vote would be given in Raft's election, through a test's faults.
func (w *wire) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return w.send(id, RequestPreVote, func() error {
		return w.Transport.(raft.WithPreVote).RequestPreVote(id, addr, req, resp)
	})
}

// InstallSnapshot sends a Raft snapshot, as a leader would, through a test's faults.
func (w *wire) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return w.send(id, InstallSnapshot, func() error { return w.Transport.InstallSnapshot(id, addr, req, resp, data) })
}

// TimeoutNow asks the node to stand for election at once, as a leader that hands over does. A test's faults count for that,
// too.
func (w *wire) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return w.send(id, TimeoutNow, func() error { return w.Transport.TimeoutNow(id, addr, req, resp) })
}

// AskIndex asks for a read index or a term, through a test's faults.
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

// Probe probes a node, through a test's faults. A probe or an answer that they drop is never answered.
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

// Close closes the test's side of Raft's transport.
func (w *wire) Close() error { return w.Transport.(raft.WithClose).Close() }

// AppendEntriesPipeline opens a pipeline whose requests and replies pass the faults too.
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

// AppendEntries sends Raft's request to append entries, as another node would, through a test's faults.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := p.wire.cluster.faults.pass(Message{From: p.wire.from, To: p.to, Kind: kindOf(req)}); err != nil {
		return nil, err
	}
	return p.AppendPipeline.AppendEntries(req, resp)
}

// Consumer gives Raft the replies. One that a test's faults have dropped is an error.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.out }

// Close ends the pipeline of Raft's appends between a test's nodes.
func (p *pipeline) Close() error {
	close(p.done)
	return p.AppendPipeline.Close()
}

func (p *pipeline) forward() {
	for {
		select {
		case f := <-p.AppendPipeline.Consumer():
			if p.wire.cluster.faults.pass(Message{From: p.to, To: p.wire.from, Kind: kindOf(f.Request()), Reply: true}) != nil {
				*f.Response() = raft.AppendEntriesResponse{} // no success: TCP loses a reply only with its connection, so Raft has to send again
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
