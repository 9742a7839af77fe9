package membership

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// bindTries is the number of attempts to find a free port. A port may be free for TCP and in use for UDP.
const bindTries = 10

// errDropped is returned to memberlist in place of a message that the guard has dropped.
var errDropped = errors.New("message dropped")

// guard is a memberlist transport that encrypts outgoing messages and decrypts incoming ones. memberlist never sees the keys, so
// they can change at run time. The guard also drops malformed messages that would crash memberlist v0.6, and so the process.
// Without encryption, any program that reaches the port could send such a message.
type guard struct {
	memberlist.NodeAwareTransport
	gossip  *Gossip
	packets chan *memberlist.Packet
	streams chan net.Conn

	once           sync.Once
	closing, ended chan struct{}
	passing        sync.WaitGroup
}

// newGuard starts to forward the messages that t receives, until Shutdown. It reports each dropped message to gossip.
func newGuard(t memberlist.NodeAwareTransport, gossip *Gossip) *guard {
	g := &guard{NodeAwareTransport: t, gossip: gossip, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
		closing: make(chan struct{}), ended: make(chan struct{})}
	g.passing.Go(g.pass)
	return g
}

// create is memberlist.Create, with a guard.
func (g *Gossip) create(conf *memberlist.Config) (*memberlist.Memberlist, error) {
	t, err := g.listen(conf)
	if err != nil {
		return nil, err
	}
	conf.Transport = newGuard(t, g)
	list, err := memberlist.Create(conf)
	if err != nil {
		return nil, errors.Join(err, conf.Transport.Shutdown())
	}
	return list, nil
}

// listen opens the sockets of gossip. If conf has no port, it gets the one that the system has chosen.
func (g *Gossip) listen(conf *memberlist.Config) (memberlist.NodeAwareTransport, error) {
	if g.cfg.Listen != nil {
		return g.cfg.Listen(), nil
	}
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
	return t, nil
}

// drop counts a dropped gossip message, and logs at most one warning a minute.
func (g *Gossip) drop(from net.Addr, why error) {
	n := g.dropped.Add(1)
	g.telling.Do(func() {
		g.cfg.Logger.Warn("dropped an unreadable gossip message; if this repeats, find out which program sends from that address",
			"from", from.String(), "error", why, "dropped", n)
	})
}

// Dropped returns the number of gossip messages that were dropped since New was called. A message is dropped if it is malformed or
// does not match this node's encryption settings.
func (g *Gossip) Dropped() uint64 { return g.dropped.Load() }

// took reports an accepted clear-text message to Config.Clear.
func (g *Gossip) took(from net.Addr, r *ring) {
	if r.counts && g.cfg.Clear != nil {
		g.cfg.Clear(from)
	}
}

// pass forwards incoming packets and connections to memberlist. During shutdown it discards them, so that the underlying
// transport does not block.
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

// PacketCh returns the channel of incoming packets, decrypted and validated.
func (g *guard) PacketCh() <-chan *memberlist.Packet { return g.packets }

// StreamCh returns the channel of incoming gossip connections.
func (g *guard) StreamCh() <-chan net.Conn { return g.streams }

// WriteToAddress sends a gossip packet, encrypted if Encryption.Seal is set.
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

// DialAddressTimeout connects to another node's gossip port. The reply is decrypted and validated like any incoming message.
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

// Shutdown stops the transport. Further calls do nothing.
func (g *guard) Shutdown() (err error) {
	g.once.Do(func() {
		close(g.closing)
		err = g.NodeAwareTransport.Shutdown()
		close(g.ended)
		g.passing.Wait()
	})
	return err
}
