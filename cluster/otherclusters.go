package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/cluster/internal/storage"
)

// OtherCluster is a cluster that is not this node's, and its nodes that gossip with this one's.
type OtherCluster struct {
	ID    string
	Nodes []Member // by name
}

// OtherClusters is every other cluster whose nodes were lately heard in this one's gossip, sorted by id. There should be none: new nodes may
// not know which is meant.
func (n *Node) OtherClusters() []OtherCluster {
	var out []OtherCluster
	s, ok := n.deps.Discovery.(surroundings)
	if !ok || n.ClusterID() == "" {
		return nil
	}
	for _, p := range s.Foreign() { // by cluster, then by name
		if len(out) == 0 || out[len(out)-1].ID != p.ClusterID {
			out = append(out, OtherCluster{ID: p.ClusterID})
		}
		last := &out[len(out)-1]
		last.Nodes = append(last.Nodes, Member{ID: p.ID, Name: p.Name, RaftAddress: p.RaftAddress, GRPCAddress: p.GRPCAddress, Voter: p.Voter, Gossip: p.State})
	}
	return out
}

// whereabouts is how a node's log names nodes of other clusters: with their addresses, because two clusters may both have a node1.
func whereabouts(nodes []Member) []string {
	out := make([]string, len(nodes))
	for i, m := range nodes {
		out[i] = fmt.Sprintf("%s (%s)", cmp.Or(m.Name, m.ID), m.GRPCAddress)
	}
	return out
}

// otherClustersLog remembers which other clusters the log has, and which nodes they had at the last look.
type otherClustersLog map[string]*otherClusterSeen

type otherClusterSeen struct {
	nodes  []string
	logged bool
}

// look logs each other cluster in this node's gossip once, when no more of its nodes turn up.
func (f otherClustersLog) look(n *Node) {
	for _, c := range n.OtherClusters() {
		seen := f[c.ID]
		if seen == nil {
			seen = &otherClusterSeen{}
			f[c.ID] = seen
		}
		nodes := whereabouts(c.Nodes)
		if !seen.logged && slices.Equal(seen.nodes, nodes) {
			seen.logged = true
			n.log.Warn("nodes of another cluster are in this cluster's gossip; correct cluster.join on the nodes of one of the two (docs/operations.md)",
				"cluster", n.ClusterID(), "other", c.ID, "nodes", nodes)
		}
		seen.nodes = nodes
	}
}

// setUnclear notes why the node joins no cluster, if that is because it is not clear which is meant.
func (n *Node) setUnclear(err error) {
	if !errors.Is(err, errUnclear) {
		n.unclear.Store(nil)
		return
	}
	why := err.Error()
	n.unclear.Store(&why)
}

// successorPasses is how many times JoinInterval lie between two looks for successors, while there is no sign of any.
const successorPasses = 10

// watchSuccessors ends the node when its cluster was recovered without it. The survivors of a lost quorum are servers of new ids
// at the addresses of old ones, which a member that comes back from before still counts as its own. Two such members could
// elect one another and be a second cluster; so each asks, at once and again and again, who is at the others' addresses.
//
// It cannot find out while no survivor is reached. The procedure therefore says: lost members are wiped before they start.
func (n *Node) watchSuccessors(ctx context.Context) {
	for {
		seen, err := n.successor(ctx)
		if err != nil {
			n.fail(err)
			return
		}
		wait := n.cfg.JoinInterval
		if !seen {
			wait *= successorPasses
		}
		if !pause(ctx, wait) {
			return
		}
	}
}

// successor looks for servers of this cluster that are at the address of a member and have another id. seen: there is one. It is
// an error that such a one says that this node is no member.
func (n *Node) successor(ctx context.Context) (seen bool, err error) {
	if n.ClusterID() == "" || n.deps.Peers == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.RaftStallTimeout)
	defer cancel()
	for _, m := range n.Members() {
		if m.ID == n.ID() || m.GRPCAddress == "" {
			continue
		}
		call, cancel := context.WithTimeout(ctx, n.cfg.HeartbeatTimeout)
		d, err := n.deps.Peers.Describe(call, m.GRPCAddress, false)
		cancel()
		if err != nil || d.NodeID == m.ID || d.NodeID == n.ID() || d.ClusterID != n.ClusterID() {
			continue // a wiped node is of no cluster before it is admitted, and is then in the membership
		}
		seen = true
		if _, err := n.deps.Peers.Join(ctx, m.GRPCAddress, n.joinRequest()); errors.Is(err, ErrRemoved) {
			n.removed.Store(true)
			return true, fmt.Errorf("%w: node %s, now at the address of %s (%s), continues the cluster without this node: %s",
				ErrRemoved, d.NodeID, m.Name, m.ID, storage.JoinAgainHint(n.cfg.DataDir))
		}
	}
	return seen, nil
}
