package rpc

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/leasehold/leasehold/cluster/mtls"
)

// ErrPoolClosed is returned by Pool.Conn after the pool was closed.
var ErrPoolClosed = errors.New("connection pool is closed")

// maxPool limits the number of connections in a pool. When the pool is full, the least recently used connection is closed.
const maxPool = 64

// Pool keeps one gRPC connection for each node address. A connection is made at its first use, and reconnects quickly after the node restarts.
// The caller must close the pool.
type Pool struct {
	options []grpc.DialOption
	mu      sync.Mutex
	conns   map[string]*pooled
	uses    uint64
	closed  bool
}

type pooled struct {
	conn *grpc.ClientConn
	used uint64
}

// NewPool returns an empty pool whose connections use the credentials c and the additional dial options. If c is nil, the connections do not use TLS.
func NewPool(c *mtls.Credentials, more ...grpc.DialOption) *Pool {
	// Without fixed windows, gRPC pings the other node after each answer, to estimate the bandwidth.
	options := append(DialOptions(), grpc.WithStaticStreamWindowSize(streamWindow), grpc.WithStaticConnWindowSize(connWindow))
	if c != nil {
		options = append(options, grpc.WithTransportCredentials(c.Transport()))
	}
	return &Pool{conns: map[string]*pooled{}, options: append(options, more...)}
}

// Conn returns the connection to a node's gRPC address, host:port. The pool owns the connection: the caller must not close it.
func (p *Pool) Conn(addr string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, ErrPoolClosed
	}
	p.uses++
	if c := p.conns[addr]; c != nil {
		c.used = p.uses
		return c.conn, nil
	}
	if len(p.conns) >= maxPool {
		p.evict()
	}
	conn, err := grpc.NewClient(addr, p.options...)
	if err != nil {
		return nil, fmt.Errorf("connect to node %q: %w", addr, err)
	}
	p.conns[addr] = &pooled{conn: conn, used: p.uses}
	return conn, nil
}

func (p *Pool) evict() {
	oldest := ""
	for addr, c := range p.conns {
		if oldest == "" || c.used < p.conns[oldest].used {
			oldest = addr
		}
	}
	p.conns[oldest].conn.Close()
	delete(p.conns, oldest)
}

// Close closes all connections of the pool. Calls in progress on them fail.
func (p *Pool) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	var errs []error
	for addr, c := range p.conns {
		if err := c.conn.Close(); err != nil {
			errs = append(errs, fmt.Errorf("close connection to %q: %w", addr, err))
		}
		delete(p.conns, addr)
	}
	return errors.Join(errs...)
}

// DialOptions returns the gRPC options for a connection from one node to another, without TLS.
func DialOptions() []grpc.DialOption {
	return append(Vigilant(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: 2 * time.Second,
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
	)
}
