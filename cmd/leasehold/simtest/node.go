package simtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	nodeprocess "github.com/leasehold/leasehold/cmd/leasehold/internal/node"
)

// node is a whole `leasehold server`, on a machine of the same name.
type node struct {
	*program
	dataDir  string
	runs     int    // how often it was started
	copies   int    // how often dataDir was copied
	maxLevel uint32 // 0: the newest
	disk     atomic.Pointer[disk]
	witness  witness

	// Guarded by world.mu:
	answers      time.Time              // since when it has answered every DHCPv6 bulk query; zero: it has not answered the last one
	refuses      time.Time              // since when it has answered none, without an excuse
	incomplete   map[string][]time.Time // by the kind of query: the last answers, if none was complete or had an excuse
	lastComplete time.Time              // zero: it has given none from its present data
	silences     [2][]time.Time         // by family: the recent queries over UDP that it should have answered

	running    *cluster.Node // of its newest run
	isNew      bool          // its data directory was emptied, and it has no vote yet
	wasEmptied bool
	upToDate   spell     // see mustBeUpToDate
	unready    spell     // it is not ready, although it must be up to date
	alone      spell     // it hears no other node
	catchingUp time.Time // until then it may lag, because its line has changed
	lastSeen   time.Time // when it was last seen ready
	baseTime   uint32    // cluster time at lastSeen
}

// disk is the state of a node's disk.
type disk struct {
	delay      time.Duration // the longest time of a sync; each takes at least half of it
	hung, full bool
}

// wellDisk is how long a sync of a working disk takes.
const wellDisk = 500 * time.Microsecond

func (n *node) address(port uint16) string { return netip.AddrPortFrom(n.computer.ipv4, port).String() }

func (w *world) addNode(i int) *node {
	name := fmt.Sprint("node", i+1)
	n := &node{dataDir: w.folder(name), maxLevel: w.settings.level, witness: witness{}, incomplete: map[string][]time.Time{}}
	n.disk.Store(&disk{delay: wellDisk})
	n.program = w.addProgram(name, w.addComputer(name), func(p *process) func(context.Context) error { return w.openNode(n, p) })
	n.killed = func() { // the next run gets the files as they are now; the old one goes on writing to its own
		synctest.Wait()
		n.copies++
		old, done := n.dataDir, n.done
		n.dataDir = w.folder(fmt.Sprint(name, ".", n.copies))
		must(os.CopyFS(n.dataDir, os.DirFS(old)))
		w.running.Go(func() {
			<-done
			must(os.RemoveAll(old))
		})
	}
	return n
}

// nodeFile is a node's configuration. It has only what has no default, and turns on subscriptions and DHCPv4.
const nodeFile = `
name: %s
data_dir: %q
cluster: {name: simulated, bootstrap_expect: 3, join: [%q, %q, %q]}
raft: {listen: %q}
gossip: {listen: %q}
grpc: {listen: %q}
http: {listen: %q}
leasequery: {listen_ipv4: %q}
active: {enabled: true, insecure: true}
requestors: [{name: relays, prefixes: [127.77.0.0/17, "fd00::/64"]}]
`

func (w *world) openNode(n *node, p *process) func(context.Context) error {
	text := fmt.Appendf(nil, nodeFile, n.name, n.dataDir, w.nodes[0].address(gossipPort), w.nodes[1].address(gossipPort), w.nodes[2].address(gossipPort),
		n.address(raftPort), n.address(gossipPort), n.address(grpcPort), n.address(httpPort), n.address(ipv4Port))
	keys := slices.Clone(w.settings.node)
	if n.wasEmptied {
		keys = append(keys, "cluster.bootstrap_expect=0")
	}
	cfg, _, err := config.Parse(n.name+".yaml", text, keys)
	must(err)
	h := hostOf(n.computer, p)
	h.Sync = func() error { return n.sync(w.ctx, p) }
	listen := func() (nodeprocess.Listeners, error) {
		return nodeprocess.Listeners{Raft: p.listen(raftPort), GRPC: p.listen(grpcPort), HTTP: p.listen(httpPort), Gossip: p.listenForGossip,
			Leasequery: p.listen(leasequeryPort), UDP: []net.PacketConn{p.listenUDP(p.machine.ipv6, leasequeryPort)},
			TCP4: p.listen(ipv4Port), UDP4: p.listenUDP(p.machine.ipv4, ipv4Port)}, nil
	}
	assembled, err := nodeprocess.Assemble(cfg, nodeprocess.Environment{Version: "simulated", Host: h, Listen: listen, MaxLevel: n.maxLevel},
		w.log.With("at", n.name))
	must(err)
	w.with(func() {
		if n.running = assembled.Node(); n.hasSnapshot() {
			w.countEvent(snapshotRead)
		}
	})
	if n.runs++; n.runs > 1 {
		w.running.Go(func() { w.askAfterStart(n) })
	}
	return func(ctx context.Context) error {
		err := assembled.Run(ctx, nil, func() <-chan os.Signal { return nil })
		if errors.Is(err, syscall.ENOSPC) { // docs/failures.md: a node whose disk is full stops
			return nil
		}
		return err
	}
}

// sync is host.Host.Sync for one run of the node.
func (n *node) sync(ctx context.Context, p *process) error {
	for {
		p.network.mu.Lock()
		dead, frozen := p.dead, p.frozen
		p.network.mu.Unlock()
		switch d := n.disk.Load(); {
		case dead || ctx.Err() != nil:
			return nil
		case d.full:
			return syscall.ENOSPC
		case d.hung || frozen:
			pause(ctx, 100*time.Millisecond)
		default:
			time.Sleep(d.delay - scatter(d.delay/2))
			return nil
		}
	}
}

func (w *world) setDisk(n *node, d disk) {
	w.with(func() {
		n.disk.Store(&d)
		w.troubleNode(n)
		w.noteHealth()
	})
}

func (n *node) hasSnapshot() bool {
	all, _ := os.ReadDir(filepath.Join(n.dataDir, "snapshots")) // a new node has no such folder
	return len(all) > 0
}

// empty deletes the data of a stopped node.
func (n *node) empty() {
	must(os.RemoveAll(n.dataDir))
	must(os.Mkdir(n.dataDir, 0o700))
	n.isNew, n.wasEmptied = true, true
	n.forgetAnswers()
}

// forgetAnswers frees a node from showing what it has shown before.
func (n *node) forgetAnswers() {
	clear(n.witness)
	n.lastComplete = time.Time{}
}
