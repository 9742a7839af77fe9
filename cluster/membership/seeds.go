package membership

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// lookupTimeout is the timeout for resolving a host name in Config.Join.
const lookupTimeout = 2 * time.Second

// Seed is an address from Config.Join, with the nodes that were found at that address.
type Seed struct {
	Address string
	Peers   []string // ids of the other nodes found at the address; empty if none was found
	Self    bool     // whether the address belongs to this node itself
	Hidden  bool     // a node answers but cannot be identified, for example behind a load balancer that forwards no UDP
}

// Seeds returns the result of the last check of each address in Config.Join. The checks stop once this node is in a cluster.
func (g *Gossip) Seeds() []Seed {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.seeds)
}

// findSeeds identifies the nodes at the addresses in Config.Join. These nodes define which cluster to join; gossip may also bring
// in any other node.
func (g *Gossip) findSeeds(ctx context.Context, list *memberlist.Memberlist) {
	if g.inCluster() {
		return
	}
	seeds := make([]Seed, len(g.cfg.Join))
	for i, addr := range g.cfg.Join {
		seeds[i].Address = addr
		for _, place := range lookup(ctx, addr) {
			g.checkOwnName(addr, place)
			switch id, answers := g.directory.whoIsAt(list, place); {
			case id == list.LocalNode().Name:
				seeds[i].Self = true
			case id != "":
				seeds[i].Peers = append(seeds[i].Peers, id)
			case answers:
				seeds[i].Hidden = true
			}
		}
	}
	g.mu.Lock()
	g.seeds = seeds
	g.mu.Unlock()
}

func (g *Gossip) inCluster() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.self.ClusterID != ""
}

// lookup resolves host:port to a list of IP address:port. It returns nil after an error.
func lookup(ctx context.Context, addr string) []string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil // rejoin has already logged this error
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip", host)
	if err != nil {
		return nil
	}
	var out []string
	for _, ip := range ips {
		out = append(out, net.JoinHostPort(ip.String(), port))
	}
	return out
}

// whoIsAt returns the id of the node at place (IP address:port), and whether any node answers there. A node may be reachable at
// an address that it does not advertise, for example behind a NAT. So whoIsAt pings place with each known id: a node answers only
// to its own id.
func (d *directory) whoIsAt(list *memberlist.Memberlist, place string) (id string, answers bool) {
	if id := d.at(place); id != "" {
		return id, true
	}
	to, err := net.ResolveUDPAddr("udp", place)
	if err != nil {
		return "", false
	}
	if n, _ := list.Join([]string{place}); n == 0 {
		return "", false
	}
	for _, m := range list.Members() {
		if _, err := list.Ping(m.Name, to); err == nil {
			return m.Name, true
		}
	}
	return "", true
}

// at returns the id of the live node, possibly this one, that has the gossip address place; empty if there is none.
func (d *directory) at(place string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if place == d.selfAddr {
		return d.selfID
	}
	for id, p := range d.known {
		if p.State == Alive && p.GossipAddress == place {
			return id
		}
	}
	return ""
}

// rejoin periodically contacts the seeds and all known peers that are not alive, until ctx ends.
func (g *Gossip) rejoin(ctx context.Context, list *memberlist.Memberlist) {
	for {
		for _, addr := range g.directory.missing(g.cfg.Join) {
			if ctx.Err() != nil {
				return
			}
			if _, err := list.Join([]string{addr}); err != nil {
				g.cfg.Logger.Debug("cannot reach a peer by gossip; retrying", "address", addr, "error", err)
			}
		}
		g.findSeeds(ctx, list)
		g.mu.Lock()
		g.settled = true
		g.mu.Unlock()
		wait := g.cfg.RejoinInterval
		if list.NumMembers() < 2 || !g.inCluster() {
			wait = min(wait, lonelyInterval)
		}
		t := time.NewTimer(wait)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return
		}
	}
}
