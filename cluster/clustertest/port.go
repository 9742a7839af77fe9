package clustertest

import (
	"net"
	"sync"
)

// port reserves a TCP port for the lifetime of a cluster, so that a restarted node finds it free. While no node holds the port,
// incoming connections are closed immediately.
type port struct {
	ln   net.Listener
	done sync.WaitGroup

	mu     sync.Mutex
	holder *held
}

func newPort() (*port, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &port{ln: ln}
	p.done.Go(p.accept)
	return p, nil
}

func (p *port) accept() {
	for {
		c, err := p.ln.Accept()
		if err != nil {
			return
		}
		p.mu.Lock()
		h := p.holder
		p.mu.Unlock()
		if h == nil {
			_ = c.Close()
			continue
		}
		select {
		case h.conns <- c:
		case <-h.done:
			_ = c.Close()
		}
	}
}

func (p *port) close() {
	_ = p.ln.Close()
	p.done.Wait()
}

// take returns a listener on the port. The node holds the port until it closes the listener.
func (p *port) take() net.Listener {
	h := &held{port: p, conns: make(chan net.Conn), done: make(chan struct{})}
	p.mu.Lock()
	p.holder = h
	p.mu.Unlock()
	return h
}

// held is the listener of the node that currently holds a port.
type held struct {
	port  *port
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

// Accept waits for a connection to the node's Raft port.
func (h *held) Accept() (net.Conn, error) {
	select {
	case c := <-h.conns:
		return c, nil
	case <-h.done:
		return nil, net.ErrClosed
	}
}

// Close releases the port for the node's next start. The socket stays open.
func (h *held) Close() error {
	h.once.Do(func() {
		close(h.done)
		h.port.mu.Lock()
		defer h.port.mu.Unlock()
		if h.port.holder == h {
			h.port.holder = nil
		}
	})
	return nil
}

// Addr returns the address of the reserved port.
func (h *held) Addr() net.Addr { return h.port.ln.Addr() }
