package status

import adminv1 "github.com/leasehold/leasehold/proto/admin/v1"

// otherClusterObject is another cluster whose nodes appear in this cluster's gossip.
type otherClusterObject struct {
	ClusterID string      `json:"cluster_id"`
	Nodes     []otherNode `json:"nodes"`
}

type otherNode struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	RaftAddress string `json:"raft_address,omitempty"`
	GRPCAddress string `json:"grpc_address,omitempty"`
}

func otherClustersJSON(clusters []*adminv1.OtherCluster) []otherClusterObject {
	var out []otherClusterObject
	for _, c := range clusters {
		o := otherClusterObject{ClusterID: c.GetClusterId(), Nodes: []otherNode{}}
		for _, m := range c.GetNodes() {
			o.Nodes = append(o.Nodes, otherNode{ID: m.GetId(), Name: m.GetName(), RaftAddress: m.GetRaftAddress(), GRPCAddress: m.GetGrpcAddress()})
		}
		out = append(out, o)
	}
	return out
}
