package membership

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// bindTries is how often any free port is looked for, since one may be free for TCP and not for UDP.
const bindTries = 10

// errDropped marks what memberlist is told instead of a message that it must not read.
var errDropped = errors.New("message dropped")

// guard is a transport that seals what memberlist sends, and opens what it receives: memberlist knows nothing of keys, so they change while it
// runs. It keeps from memberlist the messages that would end it, and the whole process with it: v0.6 takes them for well formed. Where the
// gossip is in clear, any program that reaches the port may send one.
type guard struct {
	memberlist.NodeAwareTransport
	gossip  *Gossip
	packets chan *memberlist.Packet
	streams chan net.Conn

	once           sync.Once
	closing, ended chan struct{}
	passing        sync.WaitGroup
}

// newGuard begins to pass on what the transport receives, until Shutdown. The gossip is told of each message that is not.
func newGuard(t memberlist.NodeAwareTransport, gossip *Gossip) *guard {
	g := &guard{NodeAwareTransport: t, gossip: gossip, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
		closing: make(chan struct{}), ended: make(chan struct{})}
	g.passing.Go(g.pass)
	return g
}

// create is memberlist.Create, with a guard.
func (g *Gossip) create(conf *memberlist.Config) (*memberlist.Memberlist, error) {
	tries := 1
	if conf.BindPort == 0 {
		tries = bindTries
	}
	var t *memberlist.NetTransport
	var err error
	for range tries {
		t, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{conf.BindAddr}, BindPort: conf.BindPort, Logger: conf.Logger})
		if err == nil {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	if conf.BindPort == 0 {
		conf.BindPort = t.GetAutoBindPort()
		conf.AdvertisePort = conf.BindPort
	}
	conf.Transport = newGuard(t, g)
	list, err := memberlist.Create(conf)
	if err != nil {
		return nil, errors.Join(err, conf.Transport.Shutdown())
	}
	return list, nil
}

// drop counts a gossip message that was dropped, and tells of it now and then.
func (g *Gossip) drop(from net.Addr, why error) {
	n := g.dropped.Add(1)
	g.telling.Do(func() {
		g.cfg.Logger.Warn("dropped an unreadable gossip message; if this repeats, find out which program sends from that address",
			"from", from.String(), "error", why, "dropped", n)
	})
}

// Dropped is how many gossip messages were dropped since New: they cannot be read, or are not sealed as this node wants
// them.
func (g *Gossip) Dropped() uint64 { return g.dropped.Load() }

// took notes that a gossip message in clear text was taken.
func (g *Gossip) took(from net.Addr, r *ring) {
	if r.counts && g.cfg.Clear != nil {
		g.cfg.Clear(from)
	}
}

// pass passes on what the gossip's transport receives. It never leaves that waiting, also when nobody takes what it has
// received.
func (g *guard) pass() {
	for {
		select {
		case p := <-g.NodeAwareTransport.PacketCh():
			r := g.gossip.ring.Load()
			b, sealed, err := r.readPacket(p.Buf)
			if err != nil {
				g.gossip.drop(p.From, err)
				continue
			}
			if !sealed {
				g.gossip.took(p.From, r)
			}
			p.Buf = b
			select {
			case g.packets <- p:
			case <-g.closing:
			}
		case c := <-g.NodeAwareTransport.StreamCh():
			if g.gossip.cfg.Accepted != nil {
				g.gossip.cfg.Accepted(c)
			}
			select {
			case g.streams <- &stream{Conn: c, gossip: g.gossip}:
			case <-g.closing:
				_ = c.Close()
			}
		case <-g.ended:
			return
		}
	}
}

// PacketCh has the packets that memberlist may read.
func (g *guard) PacketCh() <-chan *memberlist.Packet { return g.packets }

// StreamCh has the gossip connections of other nodes.
func (g *guard) StreamCh() <-chan net.Conn { return g.streams }

// WriteToAddress sends a packet of gossip, sealed if it is to be.
func (g *guard) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if r := g.gossip.ring.Load(); r.seals {
		b = r.sealPacket(b)
	}
	return g.NodeAwareTransport.WriteToAddress(b, to)
}

// WriteTo is WriteToAddress without the node's name: it sends a packet of gossip.
func (g *guard) WriteTo(b []byte, to string) (time.Time, error) {
	return g.WriteToAddress(b, memberlist.Address{Addr: to})
}

// DialAddressTimeout connects to another node's gossip, whose answer is looked at, too.
func (g *guard) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	c, err := g.NodeAwareTransport.DialAddressTimeout(a, timeout)
	if err != nil {
		return nil, err
	}
	return &stream{Conn: c, gossip: g.gossip}, nil
}

// DialTimeout is DialAddressTimeout without the node's name.
func (g *guard) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return g.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// Shutdown ends the gossip's transport. It may be called again.
func (g *guard) Shutdown() (err error) {
	g.once.Do(func() {
		close(g.closing)
		err = g.NodeAwareTransport.Shutdown()
		close(g.ended)
		g.passing.Wait()
	})
	return err
}
