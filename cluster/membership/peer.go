package membership

import (
	"encoding/json"
	"fmt"
)

// The values of Peer.State. They are only hints from gossip, and do not affect Raft membership.
const (
	Alive   = "alive"
	Dead    = "dead"
	Left    = "left"
	Unknown = "unknown" // the peer is known from an earlier run or from Learn, but has not appeared in the gossip since this node started
)

// Peer describes a node: the metadata that it announces by gossip, and its last known state.
type Peer struct {
	ID            string `json:"id"`                // the node's id, which is also its Raft server id
	Name          string `json:"name,omitempty"`    // the node's name, as shown to operators
	RaftAddress   string `json:"raft,omitempty"`    // host:port of the node's Raft listener
	GRPCAddress   string `json:"grpc,omitempty"`    // host:port of the node's gRPC listener
	Expect        int    `json:"expect,omitempty"`  // how many nodes this node expects for creating a cluster; 0: the node only joins
	Voter         bool   `json:"voter,omitempty"`   // whether the node wants to be a voter
	HasState      bool   `json:"state,omitempty"`   // whether the node has a Raft log or a snapshot
	ClusterID     string `json:"cluster,omitempty"` // the id of the node's cluster; empty until it is in a cluster
	Stopping      bool   `json:"stops,omitempty"`   // whether the node is shutting down
	GossipAddress string `json:"gossip,omitempty"`  // host:port of the node's gossip listener; not sent in the metadata
	Heard         int64  `json:"heard,omitempty"`   // when the node was last seen, in Unix seconds by the local clock; not sent in the metadata
	State         string `json:"-"`                 // Alive, Dead, Left or Unknown
}

// maxMeta is the size limit of a node's metadata, in octets (memberlist.MetaMaxSize).
const maxMeta = 512

// meta encodes the peer as gossip metadata.
func (p Peer) meta() ([]byte, error) {
	p.GossipAddress, p.Heard = "", 0
	b, err := json.Marshal(p)
	if err != nil {
		return nil, fmt.Errorf("encode node's gossip: %w", err)
	}
	if len(b) > maxMeta {
		return nil, fmt.Errorf("name and addresses of node %q make %d octets of gossip, want at most %d: shorten them", p.Name, len(b), maxMeta)
	}
	return b, nil
}

// parseMeta decodes the gossip metadata of another node.
func parseMeta(b []byte) (Peer, error) {
	var p Peer
	if err := json.Unmarshal(b, &p); err != nil {
		return Peer{}, fmt.Errorf("decode node's gossip: %w", err)
	}
	return p, nil
}
