package transport

import "github.com/hashicorp/raft"

// isHeartbeat reports whether a message says nothing about the log.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && len(req.Entries) == 0
}

func hasHeartbeat(rpc raft.RPC) bool {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	return ok && isHeartbeat(req)
}

// answerHeartbeat answers a heartbeat in place of a Raft that waits for a slow disk, and reports whether it did. Otherwise the leader would step
// down whenever a write takes longer than its lease. Unlike the library's fast path, this changes nothing in the follower. At the leader it
// only renews the lease, on which neither commits nor reads depend.
func (p *paced) answerHeartbeat(rpc raft.RPC) bool {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || !isHeartbeat(req) || !p.Writes(req.Term) {
		return false
	}
	rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: localHeader(), Term: req.Term, Success: true}, nil)
	return true
}

// AppendEntries sends entries or a heartbeat. It reports a failure to send entries only when the server answers heartbeats again. Raft doubles
// its pause with each failure, up to 10 s, and a server that is back would lack its entries for that long.
func (p *paced) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := p.Transport.AppendEntries(id, addr, req, resp)
	switch {
	case isHeartbeat(req):
		select {
		case p.pulse(id) <- err == nil:
		default:
		}
	case err != nil && p.Awaits != nil:
		p.awaitServer(id, req.Term)
	}
	return err
}

// awaitServer waits until a server answers a heartbeat, or is no longer awaited. Raft goes on with heartbeats for as long as the caller waits,
// also after its term.
func (p *paced) awaitServer(id raft.ServerID, term uint64) {
	for answered := false; !answered && p.Awaits(id, term); {
		select {
		case answered = <-p.pulse(id):
		case <-p.layer.dialing.Done():
			return
		}
	}
}

// pulse returns the channel that tells a waiting goroutine whether each heartbeat to a server was answered.
func (p *paced) pulse(id raft.ServerID) chan bool {
	c, ok := p.pulses.Load(id)
	if !ok {
		c, _ = p.pulses.LoadOrStore(id, make(chan bool))
	}
	return c.(chan bool)
}
