package replica

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// commitPatience is how long a leader waits for a commit, at least, before it gives up. That is longer than the transport waits for an answer, so
// a single broken connection costs no election.
const commitPatience = 15 * time.Second

// commitWatch is the place in the log at which a leader waits for a majority.
type commitWatch struct {
	mu           sync.Mutex
	term, commit uint64 // term is 0 while no entry waits
	since        time.Duration
	logged       bool
	yieldsUntil  time.Duration // until when the node leaves elections to the others
}

// isStuck reports whether this node leads, and has committed nothing for a long time although entries wait. That happens behind a line that loses
// large packets. Heartbeats are small, so Raft would keep this leader for ever. Call it at least once a second.
func (rep *Replica) isStuck() bool {
	r := rep.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return false
	}
	w := &rep.commitWatch
	w.mu.Lock()
	defer w.mu.Unlock()
	switch term, commit := r.CurrentTerm(), r.CommitIndex(); {
	case commit >= r.LastIndex():
		w.term = 0
	case term != w.term || commit != w.commit:
		w.term, w.commit, w.since, w.logged = term, commit, rep.Instant(), false
	case rep.Instant()-w.since > max(commitPatience, 10*rep.cfg.ElectionTimeout):
		if !w.logged {
			w.logged = true
			rep.log.Warn("the other nodes answer, but get no entries of the log; giving up leadership. Check whether the network loses large packets (MTU)")
		}
		w.yieldsUntil = rep.Instant() + yieldTimeouts*rep.cfg.ElectionTimeout
		return true
	}
	return false
}

// yieldTimeouts is for how many election timeouts a leader that has given up does not stand.
const yieldTimeouts = 6

// yields reports whether this node has just given up its leadership. It then neither stands nor sends. Raft would go on with heartbeats while an
// entry is stuck on the line, so that no other node stands, and this one would win again.
func (rep *Replica) yields() bool {
	w := &rep.commitWatch
	w.mu.Lock()
	defer w.mu.Unlock()
	return rep.Instant() < w.yieldsUntil
}
