package cluster_test

import (
	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/rpc"
)

var _ cluster.MemberAsker = (*rpc.Peers)(nil)
