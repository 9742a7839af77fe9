package rpc

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/internal/test/errtest"
	peerv1 "github.com/leasehold/leasehold/proto/peer/v1"
)

// TestNodeIsFoundAtItsNewAddress: a node that is known by name stops and comes back at another address. The next call reaches it:
// whoever waits for gRPC's next look at the name, 30 s, has too few nodes when another one stops meanwhile.
func TestNodeIsFoundAtItsNewAddress(t *testing.T) {
	at := nameServer(t)
	at.Store(&[4]byte{127, 0, 0, 1})
	first, stop := start(t, "127.0.0.1:0", &node{}, nil, nil)
	_, port, err := net.SplitHostPort(first)
	errtest.Must(t, err)
	p, ctx, name := newPeers(t), timeout(t), "node.leasehold.test:"+port
	if _, err := p.Describe(ctx, name, false); err != nil {
		t.Fatal(err)
	}
	stop()
	if _, err := p.Describe(ctx, name, false); err == nil {
		t.Fatal("a stopped node answered")
	}
	at.Store(&[4]byte{127, 0, 0, 2})
	start(t, "127.0.0.2:"+port, &node{}, nil, nil)
	conn, err := p.pool.Conn(name)
	errtest.Must(t, err)
	soon, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if _, err := peerv1.NewPeerClient(conn).Describe(soon, &peerv1.DescribeRequest{}, grpc.WaitForReady(true)); err != nil {
		t.Errorf("the node is not found at its new address: %v", err)
	}
}

// nameServer answers every lookup of this process with one address, which may change.
func nameServer(t *testing.T) *atomic.Pointer[[4]byte] {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	errtest.Must(t, err)
	at, ended, before := new(atomic.Pointer[[4]byte]), make(chan struct{}), net.DefaultResolver
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", conn.LocalAddr().String())
	}}
	t.Cleanup(func() {
		net.DefaultResolver = before
		conn.Close()
		<-ended
	})
	go func() {
		defer close(ended)
		for b := make([]byte, 512); ; {
			n, from, err := conn.ReadFrom(b)
			if err != nil {
				return
			}
			end := 12 + bytes.IndexByte(b[12:n], 0) + 5 // of the header and the question: a name, a type and a class
			answer := append([]byte{}, b[:end]...)
			copy(answer[2:], []byte{0x80, 0, 0, 1, 0, 0, 0, 0, 0, 0}) // a response to one question
			if answer[end-3] == 1 {                                   // for an A record
				answer[7] = 1
				answer = append(answer, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4)
				answer = append(answer, at.Load()[:]...)
			}
			if _, err := conn.WriteTo(answer, from); err != nil {
				t.Errorf("name server: %v", err)
			}
		}
	}()
	return at
}
