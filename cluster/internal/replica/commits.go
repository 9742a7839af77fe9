package replica

import (
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/transport"
)

// NewCommitNotifier returns what tells followers of each commit at once, while this node leads in the term.
func (rep *Replica) NewCommitNotifier(term uint64) (*transport.CommitNotifier, error) {
	addr, _ := rep.raft.Load().LeaderWithID()
	l := transport.Leader{Cluster: rep.cfg.ClusterName, ID: raft.ServerID(rep.ID()), Address: addr, Term: term, TLS: rep.deps.TLS, Names: rep.deps.Names}
	return transport.NewCommitNotifier(l, CommittedIn(rep.raft.Load(), term), rep.deps.Intercept, rep.log, rep.raftLogger())
}

// CommittedIn returns how far the log is committed while Raft is in the term that this node leads, and 0 afterwards. A node that has lost leadership
// may hear of a later term's commits before its work as leader has ended. It must not pass them on as its own: a follower that is still in the old
// term may have another entry at that index, which was never committed, and would apply it.
func CommittedIn(r *raft.Raft, term uint64) func() uint64 {
	return func() uint64 {
		index := r.CommitIndex() // read first: Raft is in a later term before it hears of that term's commits
		if r.CurrentTerm() != term {
			return 0
		}
		return index
	}
}
