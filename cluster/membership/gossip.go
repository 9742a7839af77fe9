package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/internal/chore"
)

// Config holds the gossip settings of a node.
type Config struct {
	Cluster        string        // the cluster's name, used as memberlist's label; messages with another label are ignored
	Bind           string        // IP address:port to listen on, for TCP and UDP; port 0 picks a free port
	Advertise      string        // host:port at which other nodes reach this node; empty: the listen address
	Join           []string      // gossip addresses (host:port) of other nodes to contact
	PeersFile      string        // path of the file that stores the last known peers; empty: they are not stored
	RejoinInterval time.Duration // how often to retry peers that are not alive; default 10 s
	ProbeInterval  time.Duration // how often a peer is probed; default 1 s
	Encryption     Encryption    // the initial encryption settings; SetEncryption changes them
	Logger         *slog.Logger

	// Clear is called for each clear-text message that is accepted because of Encryption.TakeClear. It must not block, and may be
	// nil.
	Clear func(from net.Addr)

	// Accepted is called with each accepted TCP connection. To limit the number of connections, the callback may close the new
	// connection or earlier ones. Accepted may be nil.
	Accepted func(net.Conn)

	// Listen, if not nil, opens the sockets in place of memberlist.
	Listen func() memberlist.NodeAwareTransport
}

const (
	rejoinInterval = 10 * time.Second
	lonelyInterval = time.Second // retry interval while no peer is alive, or the node is in no cluster
	tcpTimeout     = time.Second
	reclaimTime    = time.Second // after being dead for this long, a node may return at another address
	updateTimeout  = time.Second
)

// Gossip runs the gossip protocol for one node. It is safe for concurrent use.
type Gossip struct {
	cfg       Config
	directory *directory
	update    chan struct{}
	warned    bool // advertised has logged its warning; only Run uses the field
	misnamed  bool // checkOwnName has logged its warning; only rejoin uses the field
	ring      atomic.Pointer[ring]
	dropped   atomic.Uint64  // see Dropped
	telling   rate.Sometimes // limits the warnings about dropped messages

	mu      sync.Mutex
	meta    []byte
	self    Peer
	settled bool
	addr    string
	seeds   []Seed // see Seeds
}

// New returns a Gossip and loads the last known peers. If the peers file cannot be read, New logs a warning and ignores the file.
// Nothing starts before Run.
func New(cfg Config) (*Gossip, error) {
	if cfg.Logger == nil {
		return nil, errors.New("gossip needs a logger")
	}
	host, _, err := net.SplitHostPort(cfg.Bind)
	if err != nil {
		return nil, fmt.Errorf("gossip address %q: %w", cfg.Bind, err)
	}
	if net.ParseIP(host) == nil {
		return nil, fmt.Errorf("gossip address %q: %q is not an IP address", cfg.Bind, host)
	}
	if cfg.RejoinInterval <= 0 {
		cfg.RejoinInterval = rejoinInterval
	}
	g := &Gossip{cfg: cfg, update: make(chan struct{}, 1), settled: len(cfg.Join) == 0, telling: rate.Sometimes{Interval: time.Minute}}
	if err := g.SetEncryption(cfg.Encryption); err != nil {
		return nil, err
	}
	g.directory = newDirectory(cfg.PeersFile, cfg.Logger)
	return g, nil
}

// Announce sets the metadata that gossip sends to other nodes about this node. It fails if the encoded metadata exceeds 512 octets.
// self.ID must be the same in every call.
func (g *Gossip) Announce(self Peer) error {
	meta, err := self.meta()
	if err != nil {
		return err
	}
	g.mu.Lock()
	g.self, g.meta = self, meta
	g.mu.Unlock()
	g.directory.join(self.ClusterID)
	poke(g.update)
	return nil
}

// Peers returns all other known nodes, sorted by id. Nodes of other clusters are not included; see Foreign.
func (g *Gossip) Peers() []Peer { return g.directory.peers() }

// Learn adds peers that the caller found without gossip. It does not change a peer that gossip reports as alive.
func (g *Gossip) Learn(peers ...Peer) { g.directory.learn(peers) }

// Settled reports whether gossip has tried all known addresses of other nodes once, with or without success.
func (g *Gossip) Settled() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.settled
}

// Addr returns the gossip address at which other nodes reach this node. It is empty until Run has started.
func (g *Gossip) Addr() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.addr
}

const choreGossip = "take part in the gossip"

// partWait is the delay before gossip restarts without the nodes of another cluster. More such nodes may be detected meanwhile.
const partWait = time.Second

// Run runs the gossip protocol until ctx ends. Call Announce first. When Run stops, it does not announce that the node leaves,
// because the node stays a member of the cluster.
func (g *Gossip) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := g.takePart(ctx); err != nil {
			chore.Note(g.cfg.Logger, choreGossip, err)
			return err
		}
	}
	return nil
}

// takePart runs the gossip until ctx ends, or until it must start again without nodes that turned out to be of another cluster.
func (g *Gossip) takePart(ctx context.Context) (err error) {
	conf, err := g.listConfig(ctx)
	if err != nil {
		return err
	}
	g.directory.begin()
	list, err := g.create(conf)
	if err != nil {
		return fmt.Errorf("start gossip on %s: %w", g.cfg.Bind, err)
	}
	g.cfg.Bind = net.JoinHostPort(conf.BindAddr, strconv.Itoa(conf.BindPort)) // keep the port for a restart: other nodes know it
	chore.Note(g.cfg.Logger, choreGossip, nil)
	local := list.LocalNode()
	g.mu.Lock()
	g.addr = local.Address()
	g.mu.Unlock()
	g.directory.setSelf(local.Name, local.Address())
	ctx, cancel := context.WithCancel(ctx)
	var looking sync.WaitGroup
	looking.Go(func() { g.rejoin(ctx, list) })
	defer func() {
		cancel()
		looking.Wait()
		if serr := list.Shutdown(); serr != nil {
			err = errors.Join(err, fmt.Errorf("stop gossip: %w", serr))
		}
		err = errors.Join(err, g.directory.save())
	}()
	var part, saveAgain <-chan time.Time
	save := func() {
		err := g.directory.save()
		if chore.Note(g.cfg.Logger, "save the known peers", err) {
			g.cfg.Logger.Warn("cannot save the known peers; retrying", "error", err)
		}
		if err != nil {
			saveAgain = time.After(g.cfg.RejoinInterval)
		}
	}
	for {
		select {
		case <-g.update:
			g.sendUpdate(list)
		case <-g.directory.dirty:
			save()
		case <-saveAgain:
			save()
		case <-g.directory.told:
			if err := g.directory.tell(list); err != nil {
				g.cfg.Logger.Debug("cannot report another cluster to the other nodes", "error", err)
			}
		case <-g.directory.apart:
			part = time.After(partWait)
		case <-part:
			return nil
		case <-ctx.Done():
			if len(g.update) > 0 { // announce the orderly stop, or other nodes would take it for a failure
				g.sendUpdate(list)
			}
			return nil
		}
	}
}

func (g *Gossip) sendUpdate(list *memberlist.Memberlist) {
	if err := list.UpdateNode(updateTimeout); err != nil {
		g.cfg.Logger.Debug("other nodes have not received this node's changes yet", "error", err)
	}
}

func (g *Gossip) listConfig(ctx context.Context) (*memberlist.Config, error) {
	g.mu.Lock()
	id := g.self.ID
	g.mu.Unlock()
	if id == "" {
		return nil, errors.New("gossip needs the node's id: call Announce before Run")
	}
	g.directory.setSelf(id, "") // memberlist also sends events about this node
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Label = id, g.cfg.Cluster
	conf.Delegate, conf.Events, conf.Conflict = (*delegate)(g), (*events)(g.directory), (*conflicts)(g)
	conf.Alive = (*border)(g.directory)
	conf.Logger = stdLogger(g.cfg.Logger, g.ring.Load().seals)
	conf.EnableCompression = false
	conf.UDPBufferSize -= sealOverhead // the guard adds it
	conf.TCPTimeout, conf.DeadNodeReclaimTime = tcpTimeout, reclaimTime
	conf.MsgpackUseNewTimeFormat = true
	if g.cfg.ProbeInterval > 0 {
		conf.ProbeInterval, conf.ProbeTimeout = g.cfg.ProbeInterval, g.cfg.ProbeInterval/2
	}
	var err error
	conf.BindAddr, conf.BindPort, err = splitHostPort(g.cfg.Bind)
	if err != nil {
		return nil, fmt.Errorf("gossip address: %w", err)
	}
	conf.AdvertisePort = conf.BindPort
	if g.cfg.Advertise == "" {
		return conf, nil
	}
	host, port, err := splitHostPort(g.cfg.Advertise)
	if err != nil {
		return nil, fmt.Errorf("advertised gossip address: %w", err)
	}
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("advertised gossip address: %w", err)
	}
	conf.AdvertiseAddr, conf.AdvertisePort = g.advertised(host, ips), port
	return conf, nil
}

func splitHostPort(s string) (string, int, error) {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("port of %q: %w", s, err)
	}
	return host, int(n), nil
}
