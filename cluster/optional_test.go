package cluster_test

import (
	"github.com/leasehold/leasehold/cluster/internal/roster"
	"github.com/leasehold/leasehold/cluster/rpc"
)

var _ roster.MemberAsker = (*rpc.Peers)(nil)
