package feed

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
)

// pingCounter counts the PING frames (RFC 9113 6.7) that are written to it, but not answers to such frames.
type pingCounter struct {
	net.Conn
	pings *atomic.Int64
}

func (c pingCounter) Write(b []byte) (int, error) {
	c.pings.Add(int64(bytes.Count(b, []byte{0, 0, 8, 6, 0, 0, 0, 0, 0})))
	return c.Conn.Write(b)
}

// TestAcknowledgementsCauseNoPings guards the node's processors: each ping wakes it once more.
func TestAcknowledgementsCauseNoPings(t *testing.T) {
	var pings atomic.Int64
	config := testConfig(serve(t, &node{cluster: &cluster{}}))
	config.DialOptions = append(config.DialOptions, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		return pingCounter{c, &pings}, err
	}))
	if err := newAgent(t, config, &list{n: 1000}).Run(t.Context()); err != nil || pings.Load() > 0 {
		t.Errorf("%d pings, %v", pings.Load(), err)
	}
}
