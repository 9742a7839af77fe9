package membership

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// keepFor is how long a silent peer is remembered.
const keepFor = 72 * time.Hour

// directory holds all other nodes that this node knows.
type directory struct {
	path   string
	logger *slog.Logger
	dirty  chan struct{} // signals that the peers file must be saved
	told   chan struct{} // signals that news has entries to send
	apart  chan struct{} // signals that an admitted node belongs to another cluster

	mu       sync.Mutex
	known    map[string]Peer // by id
	selfID   string
	selfAddr string
	cluster  string               // this node's cluster id; empty until it is in a cluster
	foreign  map[string]foreigner // by id
	news     []Peer               // nodes of other clusters that are not yet reported to the peers
}

func newDirectory(path string, logger *slog.Logger) *directory {
	d := &directory{path: path, logger: logger, known: map[string]Peer{}, foreign: map[string]foreigner{},
		dirty: make(chan struct{}, 1), told: make(chan struct{}, 1), apart: make(chan struct{}, 1)}
	if path == "" {
		return d
	}
	peers, err := readPeers(path)
	if err != nil {
		logger.Warn("cannot read the known peers; starting without them", "error", err)
	}
	oldest := time.Now().Add(-keepFor).Unix()
	for _, p := range peers {
		if p.ID != "" && p.Heard >= oldest {
			p.State = Unknown
			d.known[p.ID] = p
		}
	}
	return d
}

// setSelf records this node's id and address, so that the directory does not list the node as a peer.
func (d *directory) setSelf(id, addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.selfID, d.selfAddr = id, addr
	delete(d.known, id)
}

// begin marks all live peers as Unknown when gossip starts or restarts: they must be found again.
func (d *directory) begin() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, p := range d.known {
		if p.State == Alive {
			p.State = Unknown
			d.known[id] = p
		}
	}
}

func (d *directory) peers() []Peer {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make([]Peer, 0, len(d.known))
	for _, p := range d.known {
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b Peer) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// learn adds peers that were found without gossip. It does not overwrite a peer that gossip reports as alive.
func (d *directory) learn(peers []Peer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range peers {
		old := d.known[p.ID]
		if p.ID == "" || p.ID == d.selfID || old.State == Alive {
			continue
		}
		p.GossipAddress, p.State, p.Heard = old.GossipAddress, Unknown, time.Now().Unix()
		d.put(p)
	}
}

// put stores a peer. It removes other peers that have the same Raft address and are not alive: the new peer has replaced them.
func (d *directory) put(p Peer) {
	for id, old := range d.known {
		if id != p.ID && old.RaftAddress == p.RaftAddress && old.State != Alive {
			delete(d.known, id)
		}
	}
	d.known[p.ID] = p
	poke(d.dirty)
}

// heard records the state and the metadata of a node, as gossip reports them.
func (d *directory) heard(n *memberlist.Node, state string) {
	p, err := parseMeta(n.Meta)
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case n.Name == d.selfID:
		return
	case err != nil:
		d.logger.Warn("cannot read the gossip of a peer; ignoring the peer", "id", n.Name, "address", n.Address(), "error", err)
		return
	}
	if _, is := d.foreign[n.Name]; is {
		return
	}
	if old, ok := d.known[n.Name]; ok && state != Alive { // memberlist may have lost the node's metadata
		p = old
	}
	p.ID, p.State, p.GossipAddress, p.Heard = n.Name, state, n.Address(), time.Now().Unix()
	d.put(p)
}

// missing returns the gossip addresses of the seeds and the known peers, except for this node and live peers.
func (d *directory) missing(seeds []string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	alive := map[string]bool{d.selfAddr: true}
	for _, p := range d.known {
		if p.State == Alive {
			alive[p.GossipAddress] = true
		}
	}
	var out []string
	add := func(addr string) {
		if addr != "" && !alive[addr] {
			alive[addr] = true
			out = append(out, addr)
		}
	}
	for _, s := range seeds {
		add(s)
	}
	for _, p := range d.known {
		add(p.GossipAddress)
	}
	return out
}

func (d *directory) save() error {
	if d.path == "" {
		return nil
	}
	return writePeers(d.path, d.peers())
}

// events handles memberlist's events. Its methods run with memberlist's locks held, so they must not block or call memberlist.
type events directory

// NotifyJoin records that a node is alive.
func (e *events) NotifyJoin(n *memberlist.Node) { (*directory)(e).heard(n, Alive) }

// NotifyUpdate records the changed metadata of a node.
func (e *events) NotifyUpdate(n *memberlist.Node) { (*directory)(e).heard(n, Alive) }

// NotifyLeave records that a node has failed or has left.
func (e *events) NotifyLeave(n *memberlist.Node) {
	state := Dead
	if n.State == memberlist.StateLeft {
		state = Left
	}
	(*directory)(e).heard(n, state)
}
