package cluster

import (
	"strings"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/transport"
)

// place is a member's addresses and name. Raft stores one address string for each server, and that string holds all three parts. So a node can
// ask the leader for a read index even without gossip:
//
//	raft host:port "/" gRPC host:port "/" name
type place struct {
	raft, grpc, name string
}

// address encodes the member's addresses and name as the one string that the Raft configuration stores.
func (p place) address() raft.ServerAddress {
	return raft.ServerAddress(p.raft + transport.AddressEnd + p.grpc + transport.AddressEnd + p.name)
}

// placeOf reads the address that a member has in the Raft configuration.
func placeOf(a raft.ServerAddress) place {
	parts := strings.SplitN(string(a), transport.AddressEnd, 3)
	parts = append(parts, "", "")
	return place{raft: parts[0], grpc: parts[1], name: parts[2]}
}

// ownPlace returns this node's addresses, for the other nodes.
func (n *Node) ownPlace() place {
	return place{raft: n.cfg.RaftAddress, grpc: n.cfg.GRPCAddress, name: n.cfg.Name}
}
