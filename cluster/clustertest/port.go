package clustertest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
)

// port reserves a TCP port for the lifetime of a cluster, so that a restarted node finds it free. While no node holds the port,
// incoming connections are closed immediately.
type port struct {
	ln   net.Listener
	done sync.WaitGroup

	mu     sync.Mutex
	holder *held
}

// lowPort returns a loopback address whose port is free for TCP and UDP. The port is below the kernel's ephemeral range, so the
// kernel does not assign it to another socket while the node is stopped.
func lowPort() (string, error) {
	alone := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (err error) { // without SO_REUSEADDR, a bound port counts as in use
		if failed := raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 0) }); failed != nil {
			err = failed
		}
		return err
	}}
	var last error
	for range 500 {
		at := fmt.Sprintf("127.0.0.1:%d", 10240+rand.IntN(32768-10240))
		tcp, err := alone.Listen(context.Background(), "tcp", at)
		if err == nil {
			var udp net.PacketConn
			if udp, err = alone.ListenPacket(context.Background(), "udp", at); err == nil {
				err = udp.Close()
			}
			if err = errors.Join(err, tcp.Close()); err == nil {
				return at, nil
			}
		}
		last = err
	}
	return "", last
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
