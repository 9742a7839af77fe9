package survey

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
)

// TermAnswer is a server's answer to the question for its term and clocks.
type TermAnswer struct {
	contract.TermReport
	Server raft.Server
	At     time.Duration // the instant at which the clocks were read
	Err    error         // why there is no answer; the other fields are then zero
}

// Terms asks all servers at once for their terms and clocks. own is this node's answer. The channel delivers one answer for each server, at the
// latest when ctx ends. The caller must call end, which gives up the open questions and waits for them.
func (sv *Survey) Terms(ctx context.Context, servers []raft.Server, own contract.TermReport) (_ <-chan TermAnswer, end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	answers := make(chan TermAnswer, len(servers))
	for _, s := range servers {
		if string(s.ID) == sv.replica.ID() {
			answers <- TermAnswer{TermReport: own, Server: s, At: sv.replica.Instant()}
			continue
		}
		asking.Go(func() { answers <- sv.Term(ctx, s) })
	}
	return answers, func() {
		cancel()
		asking.Wait()
	}
}

// Term asks one node. Its clocks are taken to have been read halfway through the call.
func (sv *Survey) Term(ctx context.Context, s raft.Server) TermAnswer {
	id := string(s.ID)
	addr, err := sv.Address(id)
	if err != nil {
		return TermAnswer{Err: err}
	}
	sent := sv.replica.Instant()
	r, err := sv.peers.Term(ctx, addr, sv.replica.ClusterID())
	if err != nil {
		return TermAnswer{Err: err}
	}
	if r.NodeID != id {
		return TermAnswer{Err: errOtherNode(addr, r.NodeID, id)}
	}
	return TermAnswer{TermReport: r, Server: s, At: (sent + sv.replica.Instant()) / 2}
}
