package contract

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/cluster/transport"
)

// Member is a node in the cluster's replicated membership (the Raft configuration).
type Member struct {
	ID          string
	Name        string
	RaftAddress string
	GRPCAddress string
	Voter       bool
	Leader      bool
	Gossip      string // the member's state in gossip, only a hint: alive, suspect, dead, left or unknown
	Revoked     bool   // this node refuses the member, because the member's certificate is revoked
}

// SortMembers sorts by name, then by id.
func SortMembers(members []Member) {
	slices.SortFunc(members, func(a, b Member) int {
		return strings.Compare(a.Name+"\x00"+a.ID, b.Name+"\x00"+b.ID)
	})
}

// Lookup finds a member by its id or name. Errors: ErrNoMember, or ErrInvalid if several members have the name.
func Lookup(members []Member, idOrName string) (Member, error) {
	var named []Member
	for _, m := range members {
		switch {
		case m.ID == idOrName:
			return m, nil
		case m.Name == idOrName && m.Name != "":
			named = append(named, m)
		}
	}
	switch len(named) {
	case 0:
		return Member{}, fmt.Errorf("%w: %q", ErrNoMember, idOrName)
	case 1:
		return named[0], nil
	}
	return Member{}, fmt.Errorf("%w: %d members have the name %q: use an id instead, such as %s", ErrInvalid, len(named), idOrName, named[0].ID)
}

// JoinRequest asks the leader to admit a node, or to update a member's addresses, name or voter status.
type JoinRequest struct {
	ID          string
	Name        string
	RaftAddress string // host:port that other nodes dial for Raft
	GRPCAddress string // host:port that other nodes dial for gRPC
	Voter       bool   // whether the node wants to become a voter once it has caught up
	ClusterID   string // the id of the node's cluster; empty if the node was never in one
	MaxLevel    uint32 // the highest format level that the node can read; if 0, the leader asks the node for the level
}

// CheckRequest returns what is wrong with the id, the addresses or the name in a request. The error wraps ErrInvalid.
func CheckRequest(r JoinRequest) error {
	if !storage.ValidID(r.ID) {
		return fmt.Errorf("%w: node id %q is not a UUID", ErrInvalid, r.ID)
	}
	for _, a := range []string{r.RaftAddress, r.GRPCAddress} {
		if host, port, err := net.SplitHostPort(a); err != nil || strings.Contains(a, transport.AddressEnd) || host == "" || port == "" || port == "0" || len(a) > 255 {
			return fmt.Errorf("%w: address %q, want host:port", ErrInvalid, a)
		}
	}
	if len(r.Name) > 64 {
		return fmt.Errorf("%w: name of %d octets, want at most 64", ErrInvalid, len(r.Name))
	}
	return nil
}
