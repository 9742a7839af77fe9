package status

import adminv1 "github.com/leasehold/leasehold/proto/admin/v1"

// otherObject is a cluster whose nodes are in the gossip of the one that was asked for its status.
type otherObject struct {
	ClusterID string      `json:"cluster_id"`
	Nodes     []otherNode `json:"nodes"`
}

type otherNode struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	RaftAddress string `json:"raft_address,omitempty"`
	GRPCAddress string `json:"grpc_address,omitempty"`
}

func otherClusters(clusters []*adminv1.OtherCluster) []otherObject {
	var out []otherObject
	for _, c := range clusters {
		o := otherObject{ClusterID: c.GetClusterId(), Nodes: []otherNode{}}
		for _, m := range c.GetNodes() {
			o.Nodes = append(o.Nodes, otherNode{ID: m.GetId(), Name: m.GetName(), RaftAddress: m.GetRaftAddress(), GRPCAddress: m.GetGrpcAddress()})
		}
		out = append(out, o)
	}
	return out
}
