package contract

import (
	"strings"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/transport"
)

// Place is a member's addresses and name. Raft stores one address string for each server, and that string holds all three parts. So a node can
// ask the leader for a read index even without gossip:
//
//	raft host:port "/" gRPC host:port "/" name
type Place struct {
	Raft, GRPC, Name string
}

// Address encodes the member's addresses and name as the one string that the Raft configuration stores.
func (p Place) Address() raft.ServerAddress {
	return raft.ServerAddress(p.Raft + transport.AddressEnd + p.GRPC + transport.AddressEnd + p.Name)
}

// PlaceOf reads the address that a member has in the Raft configuration.
func PlaceOf(a raft.ServerAddress) Place {
	parts := strings.SplitN(string(a), transport.AddressEnd, 3)
	parts = append(parts, "", "")
	return Place{Raft: parts[0], GRPC: parts[1], Name: parts[2]}
}

// PlaceOfRequest returns the place that a node asks for.
func PlaceOfRequest(r JoinRequest) Place {
	return Place{Raft: r.RaftAddress, GRPC: r.GRPCAddress, Name: r.Name}
}
