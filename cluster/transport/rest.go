package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A leader without new entries repeats its commit index every 10 to 20 ms, because a follower may have lowered the index
// (pace.go). These messages would be most of the work of an idle cluster. So a follower marks its answer to an unneeded
// repetition, and the leader then pauses until its log grows. The mark is NoRetryBackoff, which Raft reads only in a refusal.

// RestFor reduces the traffic of an idle leader. If a follower has all entries and knows the commit index, the leader pauses
// replication to that follower and sends only heartbeats. The argument d is the longest pause. Call RestFor before Raft starts. The
// caller must then call Stored whenever entries are appended to the log.
func (t *Transport) RestFor(d time.Duration) { t.rest.limit = d }

// Stored notifies the transport that index is the last index of this node's log. This resumes replication to followers for which it
// was paused; see RestFor.
func (t *Transport) Stored(index uint64) {
	t.rest.mu.Lock()
	defer t.rest.mu.Unlock()
	t.rest.last = index
	if t.rest.grown != nil {
		close(t.rest.grown)
		t.rest.grown = nil
	}
}

// rest lets idle pipelines wait for the next log entry.
type rest struct {
	limit time.Duration // the longest wait; 0: pipelines do not wait

	mu    sync.Mutex
	last  uint64        // index of the log's last entry
	grown chan struct{} // closed at the next entry; nil while no pipeline waits
}

// wait returns true as soon as the log has an entry after the index, and false after the limit or when stop is closed.
func (r *rest) wait(index uint64, stop <-chan struct{}) (grown bool) {
	r.mu.Lock()
	if r.grown == nil {
		r.grown = make(chan struct{})
	}
	signal, last := r.grown, r.last
	r.mu.Unlock()
	if last > index {
		return true
	}
	limit := time.NewTimer(r.limit)
	defer limit.Stop()
	select {
	case <-signal:
		return true
	case <-limit.C:
	case <-stop:
	}
	return false
}

// complete returns the commit index of req if req has no entries and reports the leader's last entry as committed. Otherwise it
// returns 0.
func complete(req *raft.AppendEntriesRequest) uint64 {
	if len(req.Entries) > 0 || req.LeaderCommitIndex != req.PrevLogEntry {
		return 0
	}
	return req.PrevLogEntry
}

// markNeedless wraps rpc so that a successful answer has NoRetryBackoff set, the mark of an unneeded repetition.
func (l *Layer) markNeedless(rpc raft.RPC) raft.RPC {
	return l.beforeAnswer(rpc, func(answer raft.RPCResponse) {
		if resp, ok := answer.Response.(*raft.AppendEntriesResponse); ok && resp.Success {
			resp.NoRetryBackoff = true
		}
	})
}

// beforeAnswer wraps rpc so that f is called with Raft's answer, before the answer is sent.
func (l *Layer) beforeAnswer(rpc raft.RPC, f func(raft.RPCResponse)) raft.RPC {
	to, from := rpc.RespChan, make(chan raft.RPCResponse, 1)
	rpc.RespChan = from
	l.begin(func() {
		select {
		case answer := <-from:
			f(answer)
			to <- answer // does not block: the channel has a buffer of one
		case <-l.done:
		}
	})
	return rpc
}
