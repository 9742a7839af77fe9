package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A leader without new entries repeats its commit index every 10 to 20 ms, because a follower may not have taken all of it (pace.go).
// That would be most of the work of an idle cluster. So a follower marks its answer to a repetition that it did not need, and the leader
// then rests until its log grows. The mark is NoRetryBackoff, which Raft reads only in a refusal. Older versions neither set nor read it.

// RestFor lets this node, as leader, send nothing but heartbeats for up to d to a follower that knows everything. It is called before
// Raft starts; Stored must then be called for all entries.
func (t *Transport) RestFor(d time.Duration) { t.rest.limit = d }

// Stored reports that this node's log ends with the entry of the index.
func (t *Transport) Stored(index uint64) {
	t.rest.mu.Lock()
	defer t.rest.mu.Unlock()
	if t.rest.last = index; t.rest.grown != nil {
		close(t.rest.grown)
		t.rest.grown = nil
	}
}

// rest is what pipelines wait with.
type rest struct {
	limit time.Duration // 0: they do not rest

	mu    sync.Mutex
	last  uint64        // index of the log's last entry
	grown chan struct{} // closed at the next entry; nil while nobody waits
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

// complete returns the index of the leader's last entry if the message only says that this entry is committed, else 0.
func complete(req *raft.AppendEntriesRequest) uint64 {
	if len(req.Entries) > 0 || req.LeaderCommitIndex != req.PrevLogEntry {
		return 0
	}
	return req.PrevLogEntry
}

// markNeedless returns rpc such that Raft's answer to it gets the mark.
func (l *Layer) markNeedless(rpc raft.RPC) raft.RPC {
	to, from := rpc.RespChan, make(chan raft.RPCResponse, 1)
	rpc.RespChan = from
	l.begin(func() {
		select {
		case answer := <-from:
			if resp, ok := answer.Response.(*raft.AppendEntriesResponse); ok && resp.Success {
				resp.NoRetryBackoff = true
			}
			to <- answer // it has room for one
		case <-l.done:
		}
	})
	return rpc
}
