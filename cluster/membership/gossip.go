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
)

// Config says how a node gossips.
type Config struct {
	Cluster        string        // label: nodes of another are not heard
	Bind           string        // IP address:port, TCP and UDP; port 0: any
	Advertise      string        // host:port that others use; empty: as bound
	Join           []string      // host:port of other nodes' gossip
	PeersFile      string        // where the last-known peers are kept; empty: nowhere
	RejoinInterval time.Duration // how often peers that are not alive are looked for; 0: 10 s
	ProbeInterval  time.Duration // how often a peer is probed; 0: 1 s
	Encryption     Encryption    // how gossip is sealed at first; see SetEncryption
	Logger         *slog.Logger

	// Clear is called for each message in clear text that is taken because of Encryption.TakeClear; nil: nobody counts. It must not block.
	Clear func(from net.Addr)

	// SecretKey seals all gossip where Encryption has no keys.
	//
	// Deprecated: use Encryption.
	SecretKey []byte

	// Accepted is called with each TCP connection that was accepted, and may close it or earlier ones to limit their number; it may be nil.
	Accepted func(net.Conn)
}

const (
	rejoinInterval = 10 * time.Second
	lonelyInterval = time.Second // between attempts while nobody else is alive, or the node is in no cluster
	tcpTimeout     = time.Second
	reclaimTime    = time.Second // a node that is dead for so long may come back at another address
	updateTimeout  = time.Second
)

// Gossip is a node's part in the gossip. Its methods may be called from any goroutine.
type Gossip struct {
	cfg       Config
	directory *directory
	update    chan struct{}
	warned    bool // that the advertised name is a loopback address; Run's
	misnamed  bool // that this node's name in Join is a loopback address, and it was said; rejoin's
	ring      atomic.Pointer[ring]
	dropped   atomic.Uint64  // see Dropped
	telling   rate.Sometimes // of what is dropped

	mu      sync.Mutex
	meta    []byte
	self    Peer
	settled bool
	addr    string
	seeds   []Seed // see Seeds
}

// New makes a node's part in the gossip and reads the last-known peers. A peers file that cannot be read is reported in the
// log and ignored. It starts nothing; Run does.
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
	if len(cfg.Encryption.Keys) == 0 && len(cfg.SecretKey) > 0 {
		cfg.Encryption = Encryption{Keys: [][]byte{cfg.SecretKey}, Seal: true}
	}
	if err := g.SetEncryption(cfg.Encryption); err != nil {
		return nil, err
	}
	g.directory = newDirectory(cfg.PeersFile, cfg.Logger)
	return g, nil
}

// Announce sets what gossip tells the other nodes about this one. It fails if that does not fit into a gossip message. The id must not
// change.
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

// Peers is every other node that is known, by id, without those of other clusters: see Foreign.
func (g *Gossip) Peers() []Peer { return g.directory.peers() }

// Learn adds what was learned elsewhere of nodes that gossip does not hear.
func (g *Gossip) Learn(peers ...Peer) { g.directory.learn(peers) }

// Settled reports whether gossip has tried all known addresses of other nodes once, with or without success.
func (g *Gossip) Settled() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.settled
}

// Addr is the address that others reach this node's gossip at; empty before Run has begun.
func (g *Gossip) Addr() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.addr
}

// partWait is how long more nodes may turn out to be of another cluster before the gossip starts again without them.
const partWait = time.Second

// Run takes part in the gossip until ctx ends. Announce comes first. A stop is no goodbye: the node stays a member.
func (g *Gossip) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		if err := g.takePart(ctx); err != nil {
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
	g.cfg.Bind = net.JoinHostPort(conf.BindAddr, strconv.Itoa(conf.BindPort)) // the others know the port now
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
	var part <-chan time.Time
	for {
		select {
		case <-g.update:
			g.sendUpdate(list)
		case <-g.directory.dirty:
			if err := g.directory.save(); err != nil {
				g.cfg.Logger.Warn("cannot save the known peers; retrying when they change", "error", err)
			}
		case <-g.directory.told:
			if err := g.directory.tell(list); err != nil {
				g.cfg.Logger.Debug("cannot report another cluster to the other nodes", "error", err)
			}
		case <-g.directory.apart:
			part = time.After(partWait)
		case <-part:
			return nil
		case <-ctx.Done():
			if len(g.update) > 0 { // that the node stops in order; without it, the others take it for a failure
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
	g.directory.setSelf(id, "") // memberlist tells of this node too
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
	if conf.BindAddr, conf.BindPort, err = splitHostPort(g.cfg.Bind); err != nil {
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
