package simtest

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// largestPacket is the most octets that pass a line which drops large packets.
const largestPacket = 1400

// machine is a computer with one address of each family.
type machine struct {
	name       string
	ipv4, ipv6 netip.Addr
	off        bool // guarded by network.mu
}

// process is one run of a program. Goroutines cannot be killed or frozen, so the network cuts such a process off.
type process struct {
	network *network
	machine *machine
	// Guarded by network.mu:
	dead, frozen bool
	vanished     bool // it died with its machine, so its peers got no word
}

// cut is a fault of the lines between two groups of machines.
type cut struct {
	from, to  []*machine
	oneWay    bool
	largeOnly bool
	port      uint16 // 0: all ports

	firstLoss map[*machine]time.Time // with largeOnly: when a node first missed a packet of Raft. Until then nobody can notice the fault
}

// drops reports whether the cut drops a packet of a connection to the port.
func (c *cut) drops(from, to *machine, port uint16, octets int) bool {
	between := func(a, b *machine) bool { return slices.Contains(c.from, a) && slices.Contains(c.to, b) }
	if c.port != 0 && c.port != port || c.largeOnly && octets <= largestPacket {
		return false
	}
	return between(from, to) || !c.oneWay && between(to, from)
}

// network carries TCP, UDP and unix sockets in memory.
type network struct {
	latency time.Duration // the shortest delay between two machines

	mu        sync.Mutex
	machines  map[netip.Addr]*machine
	cuts      map[string]*cut // by the words of the command
	listeners map[string]*listener
	sockets   map[netip.AddrPort]*packetConn
	streams   map[*stream]bool
	lastPort  uint16
}

func newNetwork(latency time.Duration) *network {
	return &network{latency: latency, machines: map[netip.Addr]*machine{}, cuts: map[string]*cut{}, listeners: map[string]*listener{},
		sockets: map[netip.AddrPort]*packetConn{}, streams: map[*stream]bool{}}
}

// addMachine makes the machine with a number below 65,536. Its IPv4 address is of loopback, where nodes need no TLS.
func (n *network) addMachine(name string, number int) *machine {
	high, low := byte(number>>8), byte(number)
	m := &machine{name: name, ipv4: netip.AddrFrom4([4]byte{127, 77, high, low}), ipv6: netip.AddrFrom16([16]byte{0xfd, 14: high, low})}
	n.change(func() { n.machines[m.ipv4], n.machines[m.ipv6] = m, m })
	return m
}

// change calls f, which changes lines or processes, and lets every reader look again.
func (n *network) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	for s := range n.streams {
		s.wakeAt(time.Now())
	}
}

// drops reports whether a packet is lost. n.mu is held.
func (n *network) drops(from, to *machine, port uint16, octets int) bool {
	for _, c := range n.cuts {
		if from != to && c.drops(from, to, port, octets) {
			return true
		}
	}
	return from.off || to.off
}

// connects reports whether TCP between two machines works at the port, for packets of this size. n.mu is held.
func (n *network) connects(a, b *machine, port uint16, octets int) bool {
	return !n.drops(a, b, port, octets) && !n.drops(b, a, port, octets)
}

// isWhole reports whether nothing is wrong with the line between two machines at the port.
func (n *network) isWhole(a, b *machine, port uint16) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.connects(a, b, port, largestPacket+1)
}

// isOpen reports whether at least small packets pass between two machines at the port, in one direction or both.
func (n *network) isOpen(a, b *machine, port uint16) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.drops(a, b, port, 0) || !n.drops(b, a, port, 0)
}

// halfWorks reports whether a line loses some of the packets that nodes and their clients need, but not all packets.
func (n *network) halfWorks(a, b *machine) bool {
	ports := []uint16{raftPort, grpcPort, leasequeryPort}
	return slices.ContainsFunc(ports, func(port uint16) bool { return !n.isWhole(a, b, port) }) &&
		slices.ContainsFunc(ports, func(port uint16) bool { return n.isOpen(a, b, port) })
}

func (n *network) losesLargePackets() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(n.cuts)), func(c *cut) bool { return c.largeOnly })
}

// noteLostEntries is called when a packet of Raft is lost. n.mu is held.
func (n *network) noteLostEntries(from, to *machine, octets int) {
	for _, c := range n.cuts {
		if c.largeOnly && c.drops(from, to, raftPort, octets) && c.firstLoss[to].IsZero() {
			c.firstLoss[to] = time.Now()
		}
	}
}

// beginsToLoseEntries reports whether a cut has dropped its first large packet of Raft to the machine in the last second.
func (n *network) beginsToLoseEntries(to *machine) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(n.cuts)), func(c *cut) bool { return time.Since(c.firstLoss[to]) <= time.Second })
}

func (n *network) hasCut() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.cuts) > 0
}

// isConnected reports whether a process has a TCP connection to a machine.
func (n *network) isConnected(p *process, to *machine) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for s := range n.streams {
		if s.owner == p && s.peer.owner.machine == to {
			return true
		}
	}
	return false
}

// delay returns how long a packet takes that leaves now.
func (n *network) delay(from, to *machine) time.Duration {
	least := n.latency
	if from == to {
		least = 20 * time.Microsecond
	}
	return least + scatter(least)
}

// scatter returns a time of at most limit. It draws no random number, because the order of the callers differs from run to run.
func scatter(limit time.Duration) time.Duration {
	const goldenRatio = 0x9e3779b97f4a7c15
	return time.Duration(uint64(time.Now().UnixNano())*goldenRatio>>32) % (limit + 1)
}

// freePort returns a port for the client's end of a connection. n.mu is held.
func (n *network) freePort() uint16 {
	n.lastPort = (n.lastPort + 1) % 30000
	return 30000 + n.lastPort
}

// startProcess begins a run of a program on a machine.
func (n *network) startProcess(m *machine) *process { return &process{network: n, machine: m} }

// kill ends the process. If its machine has power, the kernel closes its sockets.
func (p *process) kill() {
	n := p.network
	n.change(func() {
		if p.dead {
			return
		}
		p.dead, p.frozen, p.vanished = true, false, p.machine.off
		for s := range n.streams {
			if s.owner == p {
				s.send(nil)
			}
		}
	})
}

func (p *process) setFrozen(frozen bool) { p.network.change(func() { p.frozen = frozen }) }

// dial opens a TCP connection, as requestor.Config.Dial does.
func (p *process) dial(ctx context.Context, address string) (net.Conn, error) {
	return p.connect(ctx, &net.Dialer{Timeout: 5 * time.Second}, "tcp", address)
}

// connect is host.Host.Connect.
func (p *process) connect(ctx context.Context, d *net.Dialer, kind, address string) (net.Conn, error) {
	n := p.network
	fail := func(err error) (net.Conn, error) { return nil, &net.OpError{Op: "dial", Net: kind, Err: err} }
	if kind == "udp" { // a node asks so whether it has a route
		c, _ := net.Pipe()
		return c, nil
	}
	to, _ := netip.ParseAddrPort(address) // a unix socket has a path
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	n.mu.Lock()
	target := n.machines[to.Addr()]
	n.mu.Unlock()
	if kind == "unix" {
		target = p.machine
	}
	if target == nil {
		return fail(syscall.EHOSTUNREACH)
	}
	for wait := 2 * n.delay(p.machine, target); ; wait = time.Second {
		if !pause(ctx, wait) {
			return fail(os.ErrDeadlineExceeded)
		}
		if c, answered := p.sendSYN(target, to, address, patienceOf(d)); c != nil {
			return c, nil
		} else if answered {
			return fail(syscall.ECONNREFUSED)
		}
	}
}

// sendSYN makes one attempt to connect. If there is an answer but no connection, nobody listens.
func (p *process) sendSYN(target *machine, to netip.AddrPort, address string, patience time.Duration) (c *stream, answered bool) {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if p.dead || p.frozen || !n.connects(p.machine, target, to.Port(), 0) {
		return nil, false
	}
	l := n.listeners[address]
	if l == nil || l.owner.dead || len(l.accepted) == cap(l.accepted) {
		return nil, true
	}
	from := netip.AddrPortFrom(p.machine.ipv4, n.freePort())
	c, other := newStream(p, from, to, to.Port(), patience), newStream(l.owner, to, from, to.Port(), patience)
	c.peer, other.peer = other, c
	l.accepted <- other
	return c, true
}

// patienceOf returns after how long the kernel gives up a connection of d whose packets are lost.
func patienceOf(d *net.Dialer) time.Duration {
	if k := d.KeepAliveConfig; k.Enable {
		return k.Idle + time.Duration(k.Count)*k.Interval
	}
	return 20 * time.Second
}

// pause waits for d, and returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
