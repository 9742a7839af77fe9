package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	foreignFor = 90 * time.Second // how long a node of another cluster is listed after it was last seen
	maxForeign = 256              // the most nodes of other clusters that are listed
)

// errForeign makes memberlist reject a node of another cluster.
var errForeign = errors.New("it belongs to another cluster")

// foreigner is a node of another cluster, with the time when it was last seen.
type foreigner struct {
	Peer
	at time.Time
}

// border decides which nodes may join the gossip once this node is in a cluster: nodes of the same cluster, and nodes without a
// cluster. Without it, two clusters that meet once would share their gossip forever, even after their configuration is corrected,
// because each node remembers all others.
type border directory

// NotifyAlive handles a message that a node is alive, and returns errForeign if the node belongs to another cluster. It is called
// with memberlist's locks held.
func (b *border) NotifyAlive(n *memberlist.Node) error {
	p, err := parseMeta(n.Meta)
	if err != nil {
		return nil // directory.heard logs the error
	}
	p.ID, p.GossipAddress = n.Name, n.Address()
	d := (*directory)(b)
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.isForeign(p) {
		return nil
	}
	d.turnAway(p)
	if len(d.news) < maxForeign {
		d.news = append(d.news, p)
	}
	poke(d.told)
	return errForeign
}

// isForeign reports whether the peer belongs to another cluster. A node never changes its cluster. So if a known foreign node
// appears without a cluster id, that information is outdated, and the node is still foreign.
func (d *directory) isForeign(p Peer) bool {
	if d.cluster == "" || p.ID == d.selfID || p.ClusterID == d.cluster {
		return false
	}
	_, known := d.foreign[p.ID]
	return p.ClusterID != "" || known
}

// turnAway records that a node belongs to another cluster, and removes it from the peers. If the node was admitted before it had
// a cluster, gossip must restart to get rid of it.
func (d *directory) turnAway(p Peer) {
	if p.ClusterID == "" {
		p = d.foreign[p.ID].Peer
	}
	for id, f := range d.foreign {
		if time.Since(f.at) > foreignFor {
			delete(d.foreign, id)
		}
	}
	if _, known := d.foreign[p.ID]; known || len(d.foreign) < maxForeign {
		p.State = Alive
		d.foreign[p.ID] = foreigner{p, time.Now()}
	}
	if d.known[p.ID].State == Alive {
		poke(d.apart)
	}
	delete(d.known, p.ID)
	for id, old := range d.known { // stop looking for former peers at the foreign node's address
		if old.GossipAddress == p.GossipAddress && old.State != Alive {
			delete(d.known, id)
		}
	}
	poke(d.dirty)
}

// join records this node's cluster id, and removes the peers that belong to other clusters.
func (d *directory) join(cluster string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cluster = cluster
	for id, p := range d.known {
		switch {
		case !d.isForeign(p):
		case p.State == Alive:
			d.turnAway(p)
		default: // a remembered peer that is not alive
			delete(d.known, id)
		}
	}
}

// Foreign returns the nodes of other clusters that this node or its peers saw in the gossip in the last 90 seconds. They are
// sorted by cluster id, then by name.
func (g *Gossip) Foreign() []Peer {
	d := g.directory
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []Peer
	for _, f := range d.foreign {
		if time.Since(f.at) <= foreignFor {
			out = append(out, f.Peer)
		}
	}
	slices.SortFunc(out, func(a, b Peer) int {
		return strings.Compare(a.ClusterID+"\x00"+a.Name+"\x00"+a.ID, b.ClusterID+"\x00"+b.Name+"\x00"+b.ID)
	})
	return out
}

// tell reports newly seen nodes of other clusters to all live peers. The peers do not see these nodes themselves, but should show
// them to the operator too.
func (d *directory) tell(list *memberlist.Memberlist) error {
	d.mu.Lock()
	news := d.news
	d.news = nil
	var to []memberlist.Address // not from list.Members, whose nodes change while they are read
	for _, p := range d.known {
		if p.State == Alive {
			to = append(to, memberlist.Address{Addr: p.GossipAddress, Name: p.ID})
		}
	}
	d.mu.Unlock()
	var errs []error
	for _, p := range news {
		b, err := json.Marshal(p)
		if err != nil {
			return fmt.Errorf("encode news of another cluster: %w", err)
		}
		for _, a := range to {
			errs = append(errs, list.SendToAddress(a, b))
		}
	}
	return errors.Join(errs...)
}

// hearOf records a node of another cluster that a peer has reported.
func (d *directory) hearOf(b []byte) {
	p, err := parseMeta(b)
	if err != nil || p.ID == "" || p.ClusterID == "" {
		return // a message of a later version
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isForeign(p) {
		d.turnAway(p)
	}
}

// poke signals on c without blocking. c must have a buffer of one.
func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
