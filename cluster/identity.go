package cluster

import (
	"github.com/leasehold/leasehold/cluster/internal/storage"
)

// PeersFile is the name of the file in the data directory that stores the last known peers.
const PeersFile = "peers.json"

// Identity identifies a node for as long as the node keeps its Raft log. It is stored in identity.json, beside the log. Its fields are NodeID
// (a UUID, the Raft server id), ClusterID (set once the node has been a member) and HasLog. HasLog is set once the node has had a Raft log,
// which means that the node may have voted.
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
