package access

import (
	"context"
	"net/url"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/leasehold/leasehold/cluster/audit"
	"github.com/leasehold/leasehold/cluster/mtls"
)

// onBehalfKey is the gRPC metadata key that names the original caller of a forwarded call. The value is URL-encoded:
// role=operator&name=alice&from=192.0.2.7:50312.
const onBehalfKey = "leasehold-for"

// DialOptions returns the gRPC options for connections to other nodes. They add the original caller's identity to forwarded
// calls.
func (g *Guard) DialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, next grpc.UnaryInvoker, o ...grpc.CallOption) error {
			return next(g.onBehalf(ctx, method), method, request, reply, conn, o...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn, method string, next grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			return next(g.onBehalf(ctx, method), d, conn, method, o...)
		}),
	}
}

// onBehalf adds the original caller to the metadata of a forwarded call. It adds nothing to calls that the node itself starts.
func (g *Guard) onBehalf(ctx context.Context, method string) context.Context {
	if !g.methods[method].passedOn {
		return ctx
	}
	if _, called := peer.FromContext(ctx); !called {
		return ctx
	}
	c := g.callOf(ctx, method)
	by := c.by(ctx)
	return metadata.AppendToOutgoingContext(ctx, onBehalfKey, url.Values{"role": {by.Role}, "name": {by.Name}, "from": {by.From}}.Encode())
}

// Caller returns the caller of the gRPC call in ctx. For a call that a node has forwarded, it returns the original caller.
func Caller(ctx context.Context) audit.Who {
	c := newCall(ctx, rule{})
	return c.by(ctx)
}

// by returns the original caller if a node has forwarded the call, and otherwise the peer of the connection.
func (c *call) by(ctx context.Context) audit.Who {
	by := c.caller()
	if c.who.Role != mtls.Node {
		return by
	}
	if said := metadata.ValueFromIncomingContext(ctx, onBehalfKey); len(said) == 1 {
		if v, err := url.ParseQuery(said[0]); err == nil {
			return audit.Who{Role: v.Get("role"), Name: v.Get("name"), From: v.Get("from"), Through: c.who.Name}
		}
	}
	return by
}
