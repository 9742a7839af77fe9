package transport

import "github.com/hashicorp/raft"

// Raft's leader learns from a follower's answers how far the follower's log reaches. If answers are lost, the follower has more entries
// than the leader knows. It may also have replaced the older ones by a snapshot, and then refuses the entries that the leader sends. The
// leader would go back through its whole log, one entry at a time, and in the end send its own snapshot, which is older than the follower's
// state. That is useless, and dangerous: the follower's Raft would apply entries again while it deletes them, which ends the process. So
// before the leader goes back, this transport sends the follower the entries after the end of the follower's log. If the follower accepts
// them, the two logs are the same.

// KnowLog sets the callback that returns the term of the entry at index in this node's log. The callback's second argument is the term in
// which this node is sending as the leader. The callback must return ok == false if the node is not the leader of that term any more. The
// reason is that a former leader may already hold entries from the next leader. A message that mixes those entries with older ones would
// describe a log that no node ever had.
func (t *Transport) KnowLog(term func(index, leads uint64) (term uint64, ok bool)) {
	t.term.Store(&term)
}

// after sends a server those entries of req that follow the entry at index. If there are none, it only asks whether the server has that
// entry.
func (t *Transport) after(index uint64, id raft.ServerID, addr raft.ServerAddress, req raft.AppendEntriesRequest) (resp raft.AppendEntriesResponse) {
	term, ok := t.term.Load(), false
	if term == nil {
		return resp
	}
	req.PrevLogTerm, ok = (*term)(index, req.Term)
	if !ok {
		return resp
	}
	req.PrevLogEntry = index
	for len(req.Entries) > 0 && req.Entries[0].Index <= index {
		req.Entries = req.Entries[1:]
	}
	if err := t.NetworkTransport.AppendEntries(id, target(id, addr), &req, &resp); err != nil || resp.Term > req.Term {
		return raft.AppendEntriesResponse{}
	}
	return resp
}

// takes reports whether a server that refused entries already has all of them, or accepts the missing ones.
func (t *Transport) takes(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, refused *raft.AppendEntriesResponse) bool {
	return len(req.Entries) > 0 && refused.Term <= req.Term && refused.LastLog > req.PrevLogEntry && t.after(refused.LastLog, id, addr, *req).Success
}

// needless reports whether a server already has all entries that the snapshot in req covers.
func (t *Transport) needless(id raft.ServerID, addr raft.ServerAddress, req *raft.InstallSnapshotRequest) bool {
	ask := raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term}
	resp := t.after(req.LastLogIndex, id, addr, ask)
	return resp.Success || resp.LastLog > req.LastLogIndex && t.after(resp.LastLog, id, addr, ask).Success
}
