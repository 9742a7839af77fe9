package roster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cluster/internal/contract"
)

// clustered is a node that is in a cluster, or that has a log and will be.
type clustered struct {
	contract.Member
	cluster string // the id of the node's cluster; empty if the node does not know it yet
	silent  bool   // only gossip reports it; the node itself does not answer
}

// key identifies the node's cluster. A node that does not know its cluster yet has a key of its own.
func (s clustered) key() string { return cmp.Or(s.cluster, s.ID) }

// errUnclear means that a node neither joins nor creates a cluster, because it cannot decide which cluster the operator intends.
var errUnclear = errors.New("it is not clear which cluster to join")

// errNotLooked means that a node must wait, because it has not tried all known addresses of other nodes yet.
var errNotLooked = errors.New("still looking for other nodes")

// meant chooses which cluster to join, and returns the nodes to ask for admission. founded lists the known nodes that are in a cluster. If it
// returns no nodes, this node may create a cluster. It returns an error if the node must wait or an operator must decide.
//
// Gossip may report nodes of any cluster with the same name. So the nodes at the addresses in cluster.join decide the cluster. If cluster.join
// has only this node's own address, the node chooses the cluster that has a member at this address: that member is this node before its disk
// was emptied.
func (ro *Roster) meant(ctx context.Context, founded []clustered) ([]contract.Member, error) {
	if len(founded) == 0 {
		return nil, nil
	}
	if ro.discovery != nil && !ro.discovery.Settled() {
		return nil, errNotLooked
	}
	named, others := ro.named(founded)
	clusters := clustersOf(named)
	switch {
	case len(clusters) > 1:
		return nil, fmt.Errorf("%w: cluster.join leads to nodes of different clusters: %s. Correct cluster.name or cluster.join", errUnclear, describeClusters(named))
	case len(clusters) == 1:
		return answering(founded, clusters[0]), nil
	case len(named) > 0: // their cluster is being created
		return answering(named, ""), nil
	}
	ours, err := ro.claiming(ctx, founded)
	if err != nil {
		return nil, err
	}
	if begun := answering(ours, ""); len(begun) > 0 { // with this node among the founders
		return begun, nil
	}
	if len(ours) == 0 && ro.founds(others) {
		return nil, nil
	}
	if others && len(ours) == 0 {
		return nil, fmt.Errorf("%w: no node at the addresses in cluster.join is in a cluster yet, but others are: %s. To join them, name one of them in cluster.join", errUnclear, describeClusters(founded))
	}
	if others {
		return nil, fmt.Errorf("%w: no node at the addresses in cluster.join is in a cluster, but another cluster has a member at this node's address: %s. "+
			"To join it, name one of its nodes in cluster.join; if you do not want that, remove that member", errUnclear, describeClusters(ours))
	}
	if len(ours) == 0 { // this node never creates a cluster, and other nodes have it in their cluster.join
		ours = founded
	}
	if clusters = clustersOf(ours); len(clusters) > 1 {
		return nil, fmt.Errorf("%w: cluster.join names no other node, and gossip finds nodes of different clusters: %s. Correct cluster.name or cluster.join", errUnclear, describeClusters(ours))
	}
	return answering(ours, strings.Join(clusters, "")), nil
}

// founds reports whether the node may create a cluster although it hears another one. With BootstrapExpect 1 it may not if cluster.join names
// other nodes: they may only be late.
func (ro *Roster) founds(others bool) bool {
	return !ro.cfg.NonVoter && (ro.cfg.BootstrapExpect > 1 || ro.cfg.BootstrapExpect == 1 && !others)
}

// unheard returns the addresses of other nodes in cluster.join at which nobody answers. The disk of this node may have been emptied, and
// those nodes may have its old cluster: after a power cut they perhaps only start later.
func (ro *Roster) unheard() (out []string) {
	if ro.discovery == nil {
		return nil
	}
	for _, seed := range ro.discovery.Seeds() {
		if !seed.Self && !seed.Hidden && len(seed.Peers) == 0 {
			out = append(out, seed.Address)
		}
	}
	return out
}

// named returns those nodes of the list "founded" that are at an address in cluster.join. A node may answer at such an address without being identified,
// for example behind a load balancer. If that happens and no node matches, named returns the whole list. The result "others" is true if cluster.join has
// the address of another node.
func (ro *Roster) named(founded []clustered) (named []clustered, others bool) {
	at, hidden := map[string]bool{}, false
	for _, seed := range ro.discovery.Seeds() {
		hidden = hidden || seed.Hidden
		others = others || !seed.Self || len(seed.Peers) > 0
		for _, id := range seed.Peers {
			at[id] = true
		}
	}
	if named = slices.DeleteFunc(slices.Clone(founded), func(s clustered) bool { return !at[s.ID] }); len(named) == 0 && hidden {
		named = founded
	}
	return named, others
}

// claiming returns those nodes of the list "founded" whose cluster already has a member with this node's Raft address.
func (ro *Roster) claiming(ctx context.Context, founded []clustered) ([]clustered, error) {
	claims, errs := map[string]bool{}, map[string]error{}
	for _, s := range founded {
		if _, known := claims[s.key()]; known {
			continue
		}
		call, cancel := context.WithTimeout(ctx, ro.cfg.RaftStallTimeout)
		members, err := ro.peers.Members(call, s.GRPCAddress)
		cancel()
		if err != nil {
			errs[s.key()] = fmt.Errorf("ask %s (%s) whether its cluster has a member at this node's address: %w", s.Name, s.ID, err)
			continue
		}
		delete(errs, s.key())
		claims[s.key()] = slices.ContainsFunc(members, func(m contract.Member) bool { return m.RaftAddress == ro.cfg.RaftAddress })
	}
	if len(errs) > 0 {
		return nil, errors.Join(slices.Collect(maps.Values(errs))...)
	}
	return slices.DeleteFunc(slices.Clone(founded), func(s clustered) bool { return !claims[s.key()] }), nil
}

// clustersOf returns the sorted ids of the nodes' clusters.
func clustersOf(nodes []clustered) []string {
	var out []string
	for _, s := range nodes {
		if s.cluster != "" {
			out = append(out, s.cluster)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// answering returns the nodes of the given cluster that answer, and so can be asked for admission.
func answering(nodes []clustered, cluster string) []contract.Member {
	var out []contract.Member
	for _, s := range nodes {
		if s.cluster == cluster && !s.silent {
			out = append(out, s.Member)
		}
	}
	return out
}

// describeClusters lists the nodes by cluster, for the error of a new node that cannot decide which cluster to join.
func describeClusters(nodes []clustered) string {
	members := map[string][]contract.Member{}
	for _, s := range nodes {
		members[s.cluster] = append(members[s.cluster], s.Member)
	}
	var out []string
	for _, cluster := range slices.Sorted(maps.Keys(members)) {
		out = append(out, fmt.Sprintf("%s of cluster %s", strings.Join(whereabouts(members[cluster]), " and "), cmp.Or(cluster, "(being created)")))
	}
	return strings.Join(out, ", ")
}
