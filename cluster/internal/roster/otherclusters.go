package roster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/storage"
)

// OtherCluster describes a different cluster whose nodes appear in this cluster's gossip.
type OtherCluster struct {
	ID    string            // the other cluster's id
	Nodes []contract.Member // the nodes that appear in the gossip, sorted by name
}

// OtherClusters returns the other clusters whose nodes recently appeared in this cluster's gossip, sorted by id. The list should be empty:
// otherwise a new node may be unable to decide which cluster to join.
func (ro *Roster) OtherClusters() []OtherCluster {
	var out []OtherCluster
	if ro.discovery == nil || ro.replica.ClusterID() == "" {
		return nil
	}
	for _, p := range ro.discovery.Foreign() { // sorted by cluster id, then by name
		if len(out) == 0 || out[len(out)-1].ID != p.ClusterID {
			out = append(out, OtherCluster{ID: p.ClusterID})
		}
		last := &out[len(out)-1]
		last.Nodes = append(last.Nodes, contract.Member{ID: p.ID, Name: p.Name, RaftAddress: p.RaftAddress, GRPCAddress: p.GRPCAddress, Voter: p.Voter, Gossip: p.State})
	}
	return out
}

// whereabouts formats nodes of other clusters for the log. It includes their addresses, because two clusters may both have a node1.
func whereabouts(nodes []contract.Member) []string {
	out := make([]string, len(nodes))
	for i, m := range nodes {
		out[i] = fmt.Sprintf("%s (%s)", cmp.Or(m.Name, m.ID), m.GRPCAddress)
	}
	return out
}

// otherClustersLog remembers, by cluster id, whether another cluster was logged, and which nodes it had at the last check.
type otherClustersLog map[string]*otherClusterSeen

type otherClusterSeen struct {
	nodes  []string
	logged bool
}

// look logs each other cluster in this node's gossip once, when no more of its nodes turn up.
func (f otherClustersLog) look(ro *Roster) {
	for _, c := range ro.OtherClusters() {
		seen := f[c.ID]
		if seen == nil {
			seen = &otherClusterSeen{}
			f[c.ID] = seen
		}
		nodes := whereabouts(c.Nodes)
		if !seen.logged && slices.Equal(seen.nodes, nodes) {
			seen.logged = true
			ro.log.Warn("nodes of another cluster are in this cluster's gossip; correct cluster.join on the nodes of one of the two (docs/troubleshooting.md)",
				"cluster", ro.replica.ClusterID(), "other", c.ID, "nodes", nodes)
		}
		seen.nodes = nodes
	}
}

// setUnclear records err for Unclear if it wraps errUnclear, and otherwise clears the record.
func (ro *Roster) setUnclear(err error) {
	if !errors.Is(err, errUnclear) {
		ro.unclear.Store(nil)
		return
	}
	why := err.Error()
	ro.unclear.Store(&why)
}

// successorPasses is the interval between two checks for successors, in units of JoinInterval, while none has been seen.
const successorPasses = 10

// watchSuccessors stops the node if its cluster was recovered without it. After a recovery, the survivors (successors) have new ids at their
// old addresses. A former member that returns still has the old membership, and two such members could elect a leader and form a second
// cluster. So each node asks, at its start and then regularly, which node answers at each member's address.
//
// This check cannot work while no survivor is reachable. That is why the recovery procedure wipes lost members before they start again.
func (ro *Roster) watchSuccessors(ctx context.Context) {
	for {
		seen, err := ro.successor(ctx)
		if err != nil {
			ro.replica.Fail(err)
			return
		}
		wait := ro.cfg.JoinInterval
		if !seen {
			wait *= successorPasses
		}
		if !routine.Pause(ctx, wait) {
			return
		}
	}
}

// successor looks for a node of this cluster that has a member's address but another id. seen reports whether there is one. It returns an
// error if such a node answers that this node is not a member.
func (ro *Roster) successor(ctx context.Context) (seen bool, err error) {
	if ro.replica.ClusterID() == "" || ro.peers == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, ro.cfg.RaftStallTimeout)
	defer cancel()
	for _, m := range ro.replica.Members() {
		if m.ID == ro.replica.ID() || m.GRPCAddress == "" {
			continue
		}
		call, cancel := context.WithTimeout(ctx, ro.cfg.HeartbeatTimeout)
		d, err := ro.peers.Describe(call, m.GRPCAddress, false)
		cancel()
		if err != nil || d.NodeID == m.ID || d.NodeID == ro.replica.ID() || d.ClusterID != ro.replica.ClusterID() {
			continue // a wiped node is of no cluster before it is admitted, and is then in the membership
		}
		seen = true
		if _, err := ro.peers.Join(ctx, m.GRPCAddress, ro.joinRequest()); errors.Is(err, contract.ErrRemoved) {
			ro.replica.MarkRemoved()
			return true, fmt.Errorf("%w: node %s, now at the address of %s (%s), continues the cluster without this node: %s",
				contract.ErrRemoved, d.NodeID, m.Name, m.ID, storage.JoinAgainHint(ro.cfg.DataDir))
		}
	}
	return seen, nil
}
