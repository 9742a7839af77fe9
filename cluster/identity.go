package cluster

import (
	"github.com/leasehold/leasehold/cluster/internal/storage"
)

// PeersFile is where the last-known peers are kept, in the data directory.
const PeersFile = "peers.json"

// Identity is who a node is, for as long as it keeps its log. It is in identity.json, beside the log. Its fields are NodeID (a UUID, the Raft
// server id), ClusterID (set once the node has been a member) and HasLog (set once the node had a Raft log: it may have voted).
type Identity = storage.Identity

func (n *Node) identity() Identity {
	n.idMu.Lock()
	defer n.idMu.Unlock()
	return n.id
}

// setIdentity changes and saves the identity.
func (n *Node) setIdentity(change func(*Identity)) error {
	n.idMu.Lock()
	defer n.idMu.Unlock()
	id := n.id
	change(&id)
	if id == n.id {
		return nil
	}
	if err := storage.SaveIdentity(n.cfg.DataDir, id); err != nil {
		return err
	}
	n.id = id
	return nil
}
