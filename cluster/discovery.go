package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cluster/membership"
)

// surroundings is what a Discovery may know besides: *membership.Gossip does.
type surroundings interface {
	// Seeds is who is at the addresses that the node is configured to join.
	Seeds() []membership.Seed
	// Foreign is every node of another cluster that gossips with this one's.
	Foreign() []membership.Peer
}

// settled is a node that is in a cluster, or that has a log and will be.
type settled struct {
	Member
	cluster string // empty: it does not know it yet
	silent  bool   // only gossip reports it; the node itself does not answer
}

// key is the same for all nodes of one cluster that a new node has found. Of those that do not know their cluster yet each counts alone.
func (s settled) key() string { return cmp.Or(s.cluster, s.ID) }

// errUnclear says that a node joins no cluster and founds none, because it is not clear which is meant.
var errUnclear = errors.New("it is not clear which cluster to join")

// errNotLooked says that a node has to wait: it does not know yet who is there.
var errNotLooked = errors.New("still looking for other nodes")

// meant is whom to ask for a place, out of the nodes that were heard of and are in a cluster; none: a cluster may be founded. It is an
// error when the node has to wait, or an operator has to decide.
//
// Gossip may bring nodes of any cluster that has the same name and hears this one's. So those count that are found at the addresses that the
// node is configured to join, and then all others of their cluster. Where it is configured with no address but its own, a cluster is meant
// that has a member at this node's address, whose disk was emptied then.
func (n *Node) meant(ctx context.Context, founded []settled) ([]Member, error) {
	if len(founded) == 0 {
		return nil, nil
	}
	if n.deps.Discovery != nil && !n.deps.Discovery.Settled() {
		return nil, errNotLooked
	}
	named, others := n.named(founded)
	clusters := clustersOf(named)
	switch {
	case len(clusters) > 1:
		return nil, fmt.Errorf("%w: cluster.join leads to nodes of different clusters: %s. Correct cluster.name or cluster.join", errUnclear, describeClusters(named))
	case len(clusters) == 1:
		return answering(founded, clusters[0]), nil
	case len(named) > 0: // it is being founded
		return answering(named, ""), nil
	}
	ours, err := n.claiming(ctx, founded)
	if err != nil {
		return nil, err
	}
	if begun := answering(ours, ""); len(begun) > 0 { // with this node among the founders
		return begun, nil
	}
	if len(ours) == 0 && n.founds(others) {
		return nil, nil
	}
	if others && len(ours) == 0 {
		return nil, fmt.Errorf("%w: no node at the addresses in cluster.join is in a cluster yet, but others are: %s. To join them, name one of them in cluster.join", errUnclear, describeClusters(founded))
	}
	if others {
		return nil, fmt.Errorf("%w: no node at the addresses in cluster.join is in a cluster, but another cluster has a member at this node's address: %s. "+
			"To join it, name one of its nodes in cluster.join; if you do not want that, remove that member", errUnclear, describeClusters(ours))
	}
	if len(ours) == 0 { // it only joins, and others have named it
		ours = founded
	}
	if clusters = clustersOf(ours); len(clusters) > 1 {
		return nil, fmt.Errorf("%w: cluster.join names no other node, and gossip finds nodes of different clusters: %s. Correct cluster.name or cluster.join", errUnclear, describeClusters(ours))
	}
	return answering(ours, strings.Join(clusters, "")), nil
}

// founds reports whether the node may found a cluster though it hears another one. One that founds alone does not, while it is configured with
// others: they may only be late.
func (n *Node) founds(others bool) bool {
	return !n.cfg.NonVoter && (n.cfg.BootstrapExpect > 1 || n.cfg.BootstrapExpect == 1 && !others)
}

// unheard returns the addresses of other nodes in cluster.join at which nobody answers. The disk of this node may have been emptied, and
// those nodes may have its old cluster: after a power cut they perhaps only start later.
func (n *Node) unheard() (out []string) {
	s, ok := n.deps.Discovery.(surroundings)
	if !ok {
		return nil
	}
	for _, seed := range s.Seeds() {
		if !seed.Self && !seed.Hidden && len(seed.Peers) == 0 {
			out = append(out, seed.Address)
		}
	}
	return out
}

// named is which of the nodes are at the addresses that this one is configured to join; others: one of the addresses is not its own. A
// Discovery that does not know it has only such nodes, and where somebody answers at an address who cannot be identified, it may be any.
func (n *Node) named(founded []settled) (named []settled, others bool) {
	s, ok := n.deps.Discovery.(surroundings)
	if !ok {
		return founded, true
	}
	at, hidden := map[string]bool{}, false
	for _, seed := range s.Seeds() {
		hidden = hidden || seed.Hidden
		others = others || !seed.Self || len(seed.Peers) > 0
		for _, id := range seed.Peers {
			at[id] = true
		}
	}
	if named = slices.DeleteFunc(slices.Clone(founded), func(s settled) bool { return !at[s.ID] }); len(named) == 0 && hidden {
		named = founded
	}
	return named, others
}

// claiming is which of the nodes are of a cluster that has a member at this node's address. A cluster of which nobody says it may have one.
func (n *Node) claiming(ctx context.Context, founded []settled) ([]settled, error) {
	asker, ok := n.deps.Peers.(interface {
		Members(ctx context.Context, addr string) ([]Member, error)
	})
	if !ok {
		return founded, nil
	}
	claims, errs := map[string]bool{}, map[string]error{}
	for _, s := range founded {
		if _, known := claims[s.key()]; known {
			continue
		}
		call, cancel := context.WithTimeout(ctx, n.cfg.RaftStallTimeout)
		members, err := asker.Members(call, s.GRPCAddress)
		cancel()
		if err != nil {
			errs[s.key()] = fmt.Errorf("ask %s (%s) whether its cluster has a member at this node's address: %w", s.Name, s.ID, err)
			continue
		}
		delete(errs, s.key())
		claims[s.key()] = slices.ContainsFunc(members, func(m Member) bool { return m.RaftAddress == n.cfg.RaftAddress })
	}
	if len(errs) > 0 {
		return nil, errors.Join(slices.Collect(maps.Values(errs))...)
	}
	return slices.DeleteFunc(slices.Clone(founded), func(s settled) bool { return !claims[s.key()] }), nil
}

// clustersOf is the ids of the clusters of the nodes that a new node has found, sorted.
func clustersOf(nodes []settled) []string {
	var out []string
	for _, s := range nodes {
		if s.cluster != "" {
			out = append(out, s.cluster)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// answering is, of the nodes that a new node has found, those of one cluster that answer: it can ask them to let it join.
func answering(nodes []settled, cluster string) []Member {
	var out []Member
	for _, s := range nodes {
		if s.cluster == cluster && !s.silent {
			out = append(out, s.Member)
		}
	}
	return out
}

// describeClusters says which node is of which cluster, for the error of a new node that cannot decide which cluster it is to join.
func describeClusters(nodes []settled) string {
	members := map[string][]Member{}
	for _, s := range nodes {
		members[s.cluster] = append(members[s.cluster], s.Member)
	}
	var out []string
	for _, cluster := range slices.Sorted(maps.Keys(members)) {
		out = append(out, fmt.Sprintf("%s of cluster %s", strings.Join(whereabouts(members[cluster]), " and "), cmp.Or(cluster, "(being created)")))
	}
	return strings.Join(out, ", ")
}
